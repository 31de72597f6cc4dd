//! Typed client of the replicated state: propose changes, read views.
//!
//! | file | holds |
//! |---|---|
//! | `mod` | [`FleetStore`]: propose, read, view |
//! | `consensus` | [`Consensus`]: what is needed of `cluster`, which a replica gives |
//! | `author` | [`Author`]: who proposes, and under which fence and request |
//! | `deprecated` | names of earlier releases |
//! | `error` | [`ProposeError`], [`ReadError`]: applied, rejected and unknown are three things |
//! | `level` | [`NextLevel`]: what the group's next level waits for |
//! | `local` | [`LocalGroup`]: agreement within one process, without Raft |
//! | `machine` | the fleet state behind `cluster`'s state machine trait, published after each batch |
//! | `saved` | fleet states from snapshots that people keep, and back |
//! | `paced_views` | [`PacedViews`]: the views for those who look for something rare |
//! | `session_clock` | LogTime within a session |
//! | `leadership_state` | [`LeadershipState`]: whether this replica may act as leader |
//!
//! `cluster` knows bytes, `fleet` knows rules; this module is the only one that knows both.

mod author;
#[doc(hidden)]
pub mod backup;
mod consensus;
mod deprecated;
mod error;
pub mod leader;
mod leadership_state;
mod level;
pub mod liveness;
mod local;
mod machine;
mod paced_views;
mod saved;
mod session_clock;
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
pub mod testing;

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use navarch_fleet::FleetState;
use navarch_host::{Clock, Instant};
use navarch_proto::fleet::{Accepted, Envelope, Outcome, Proposal, outcome, proposal};
use prost::Message as _;
use tokio::sync::watch;

#[doc(hidden)]
pub use self::author::Caller;
#[allow(deprecated, reason = "programs that use the old names go on working")]
pub use self::deprecated::{Agreement, Ledger, Standing};
pub use self::{
    author::Author,
    consensus::Consensus,
    error::{ProposeError, ReadError},
    leadership_state::LeadershipState,
    level::NextLevel,
    local::{LocalFault, LocalGroup},
    machine::{FleetMachine, View},
    paced_views::PacedViews,
    saved::{Adopting, SavedError, read_saved},
    session_clock::SessionClock,
};

/// A proposal is refused once its caller has certainly stopped waiting, and never waits longer than this
/// for its turn, so that an old retry cannot take effect behind the request table's back.
const MAX_NOT_AFTER: Duration = Duration::from_secs(30);

/// An accepted proposal.
#[derive(Clone, Debug)]
pub struct Committed {
    /// Index of its log entry.
    pub index: u64,
    /// What the verb tells its proposer.
    pub accepted: Accepted,
}

/// Proposes to the log and reads the state that it makes. Cheap to clone.
#[derive(Clone)]
pub struct FleetStore {
    consensus: Arc<dyn Consensus>,
    views: watch::Receiver<View>,
    leadership_state: Arc<watch::Sender<LeadershipState>>,
    session_clock: Arc<SessionClock>,
    clock: Clock,
}

impl FleetStore {
    /// Joins a replica and the views that its state machine publishes.
    pub fn new(consensus: Arc<dyn Consensus>, views: watch::Receiver<View>, clock: Clock) -> Self {
        let (leadership_state, _) = watch::channel(LeadershipState::Following);
        let session_clock = Arc::new(SessionClock::new(clock.clone()));
        Self {
            consensus,
            views,
            leadership_state: Arc::new(leadership_state),
            session_clock,
            clock,
        }
    }

    /// Puts `kind` into the log and waits for its outcome. Only the leader can; see [`ProposeError`] for
    /// what may be concluded from a failure.
    pub async fn propose(
        &self,
        kind: proposal::Kind,
        author: &Author,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        self.propose_for(Caller::default(), kind, author, deadline).await
    }

    /// The same for a caller from outside.
    #[doc(hidden)]
    pub async fn propose_for(
        &self,
        caller: Caller<'_>,
        kind: proposal::Kind,
        author: &Author,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        self.check_level(&kind).await?;
        let now_ms = self.log_time_ms();
        let wait = deadline.since(self.clock.now()).min(MAX_NOT_AFTER);
        if wait.is_zero() {
            let reason = "the caller's deadline has passed".to_owned();
            return Err(ProposeError::NotProposed { reason });
        }
        // An earlier release would drop what it does not know of the caller.
        let caller = Some(caller).filter(|_| self.view().fleet.level() > 0).unwrap_or_default();
        let envelope = Envelope {
            format: navarch_fleet::ENVELOPE_FORMAT,
            log_time_ms: now_ms,
            actor: author.actor.clone(),
            session: author.session,
            request: author.request.clone(),
            not_after_ms: brings_ms(&kind, now_ms).saturating_add(millis(wait)),
            proposal: Some(Proposal { kind: Some(kind) }),
            token_id: caller.token_id.to_owned(),
            origin: caller.origin.map(|address| address.to_string()).unwrap_or_default(),
        };
        let payload = Bytes::from(envelope.encode_to_vec());
        let applied = self.consensus.propose(payload, deadline).await?;
        let outcome = Outcome::decode(applied.answer)
            .map_err(|error| ProposeError::Unknown { reason: error.to_string() })?;
        match outcome.result {
            Some(outcome::Result::Accepted(accepted)) => {
                Ok(Committed { index: applied.index, accepted })
            }
            Some(outcome::Result::Rejection(rejection)) => {
                Err(ProposeError::Rejected { index: applied.index, rejection })
            }
            None => Err(ProposeError::Unknown { reason: "the outcome is empty".to_owned() }),
        }
    }

    /// The newest state that this replica has applied; it may lag behind the leader.
    pub fn view(&self) -> View {
        self.views.borrow().clone()
    }

    /// A state that holds everything acknowledged anywhere before this call.
    pub async fn linearizable_view(&self, deadline: Instant) -> Result<View, ReadError> {
        self.consensus.read_index(deadline).await?;
        Ok(self.view())
    }

    /// Told of every published view.
    pub fn views(&self) -> watch::Receiver<View> {
        self.views.clone()
    }

    /// The views, with at least `rest` between two of them.
    pub fn paced_views(&self, rest: Duration) -> PacedViews {
        PacedViews::new(self.views.clone(), self.clock.clone(), rest)
    }

    /// Whether this replica may act as leader.
    pub fn leadership_state(&self) -> LeadershipState {
        *self.leadership_state.borrow()
    }

    /// Told of every change of [`FleetStore::leadership_state`].
    pub fn leadership_states(&self) -> watch::Receiver<LeadershipState> {
        self.leadership_state.subscribe()
    }

    /// Records that the leader module opened, or gave up, its session.
    pub fn set_leadership_state(&self, leadership_state: LeadershipState) {
        self.leadership_state.send_replace(leadership_state);
    }

    /// The clock that stamps this replica's proposals while it leads.
    pub fn session_clock(&self) -> &SessionClock {
        &self.session_clock
    }

    /// LogTime now, in milliseconds since the Unix epoch: of the session while this replica leads, else the
    /// newest that it has applied.
    pub fn log_time_ms(&self) -> u64 {
        let applied = self.views.borrow().fleet.log_time_ms();
        match self.leadership_state() {
            LeadershipState::Leading { .. } => self.session_clock.now_ms().max(applied),
            LeadershipState::Following | LeadershipState::Opening => applied,
        }
    }

    /// The agreement underneath: who leads, and whether a quorum still answers.
    pub fn consensus(&self) -> &dyn Consensus {
        &*self.consensus
    }

    /// The clock that everything here waits on.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }
}

impl View {
    /// The state, by reference.
    pub fn state(&self) -> &FleetState {
        &self.fleet
    }
}

/// The LogTime that an entry brings. The opening of a session moves it to a majority's clocks, so that its
/// deadline must count from there: after a quiet minute it would have passed by the entry's own doing.
fn brings_ms(kind: &proposal::Kind, now_ms: u64) -> u64 {
    match kind {
        proposal::Kind::OpenSession(open) => open.wall_clock_ms.max(now_ms),
        _ => now_ms,
    }
}

fn millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
#[path = "store_test.rs"]
mod tests;
