//! A typed client for the replicated state: proposes changes and reads views.
//!
//! | file | contents |
//! |---|---|
//! | `lib` | [`FleetStore`]: proposals and reads |
//! | `consensus` | [`Consensus`]: the operations that the store needs from a `cluster` replica |
//! | `author` | [`Author`]: a proposal's actor, fencing session and request ID |
//! | `error` | [`ProposeError`] and [`ReadError`] |
//! | `group_problems` | the problems of the replica group that raise alerts |
//! | `level` | [`NextLevel`]: the preconditions for raising the group's feature level |
//! | `level_controller` | raises the feature level once every replica supports it |
//! | `local` | [`LocalGroup`]: in-process consensus without Raft |
//! | `machine` | implements `cluster`'s state machine trait and publishes a view after each batch |
//! | `raise` | saves a backup and raises the feature level |
//! | `replicas` | the members of the replica group |
//! | `snapshot_file` | reads and converts snapshot files for restores |
//! | `throttled_views` | [`ThrottledViews`]: a rate-limited stream of views |
//! | `session_clock` | the replicated clock within a leader session |
//! | `leadership_state` | [`LeadershipState`]: whether this replica may act as leader |
//!
//! `cluster` replicates opaque bytes and `fleet` defines the state transitions. Only this module
//! depends on both.

mod author;
#[doc(hidden)]
pub mod backup;
mod consensus;
mod error;
mod follow_up;
mod group_problems;
mod heartbeat_timing;
#[doc(hidden)]
pub mod held_orphans;
pub mod leader;
mod leadership_state;
mod level;
mod level_controller;
pub mod liveness;
mod local;
mod machine;
mod raise;
#[doc(hidden)]
pub mod refused_agents;
#[doc(hidden)]
pub mod refused_connections;
#[doc(hidden)]
pub mod replicas;
#[doc(hidden)]
pub mod session_clock;
mod silence;
mod snapshot_file;
#[cfg(any(test, feature = "testing"))]
#[allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]
pub mod testing;
mod throttled_views;
#[doc(hidden)]
pub mod witnesses;

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use bytes::Bytes;
use navarch_fleet::{FleetState, LogTime, Now};
use navarch_host::{Clock, Instant};
use navarch_proto::fleet::{Accepted, Envelope, Outcome, Proposal, outcome, proposal};
use prost::Message as _;
use tokio::sync::watch;

pub use self::{
    author::Author,
    consensus::Consensus,
    error::{ProposeError, ReadError},
    leadership_state::LeadershipState,
    level::{NextLevel, OPERATING_LEVEL},
    local::{LocalFault, LocalGroup},
    machine::{FleetMachine, View},
    session_clock::SessionClock,
    snapshot_file::{RestoredFleet, SnapshotFileError, read_saved},
    throttled_views::ThrottledViews,
};
#[doc(hidden)]
pub use self::{author::Caller, level_controller::LevelController, raise::BackupTarget};

/// Upper bound on how long a proposal stays valid. A proposal expires at its caller's deadline or
/// after this long, so that a delayed retry cannot be applied after its idempotency record is gone.
const MAX_NOT_AFTER: Duration = Duration::from_secs(30);

/// The fleet's time serves as the calendar unless the wall clocks differ from it by this much.
const MIN_CLOCK_CORRECTION_MS: u64 = 10_000;

/// A proposal that was committed and accepted by the state machine.
#[derive(Clone, Debug)]
pub struct Committed {
    /// The index of the proposal's log entry.
    pub index: u64,
    /// The state machine's response to the proposal.
    pub accepted: Accepted,
}

/// Proposes changes to the replicated log and reads the resulting fleet state. Cheap to clone.
#[derive(Clone)]
pub struct FleetStore {
    consensus: Arc<dyn Consensus>,
    views: watch::Receiver<View>,
    leadership_state: Arc<watch::Sender<LeadershipState>>,
    session_clock: Arc<SessionClock>,
    backup_target: Arc<OnceLock<BackupTarget>>,
    clock: Clock,
}

impl FleetStore {
    /// Creates a store from a replica and the views that its state machine publishes.
    pub fn new(consensus: Arc<dyn Consensus>, views: watch::Receiver<View>, clock: Clock) -> Self {
        let (leadership_state, _) = watch::channel(LeadershipState::Following);
        let session_clock = Arc::new(SessionClock::new(clock.clone()));
        Self {
            consensus,
            views,
            leadership_state: Arc::new(leadership_state),
            session_clock,
            backup_target: Arc::default(),
            clock,
        }
    }

    /// Appends `kind` to the log and waits for the outcome. Succeeds only on the leader. See
    /// [`ProposeError`] for which failures are safe to retry.
    pub async fn propose(
        &self,
        kind: proposal::Kind,
        author: &Author,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        self.propose_for(Caller::default(), kind, author, deadline).await
    }

    /// Proposes on behalf of an API caller, recording the caller's token and address in the entry.
    /// The operations of the nodes that the entry has changed are planned before this returns.
    #[doc(hidden)]
    pub async fn propose_for(
        &self,
        caller: Caller<'_>,
        kind: proposal::Kind,
        author: &Author,
        deadline: Instant,
    ) -> Result<Committed, ProposeError> {
        let mut committed = self.commit(caller, kind, author, deadline).await?;
        let changed = std::mem::take(&mut committed.accepted.changed_nodes);
        if !changed.is_empty() {
            Box::pin(self.follow_up(changed, caller, author, deadline, &mut committed)).await;
        }
        Ok(committed)
    }

    async fn commit(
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
        let envelope = Envelope {
            format: navarch_fleet::ENVELOPE_FORMAT,
            log_time_ms: now_ms,
            actor: author.actor.clone(),
            session: author.session,
            request: author.request.clone(),
            not_after_ms: entry_log_time_ms(&kind, now_ms).saturating_add(millis(wait)),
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
            None => Err(ProposeError::Unknown {
                reason: "the write was applied, but returned no result".to_owned(),
            }),
        }
    }

    /// Returns the latest state applied on this replica, which may lag behind the leader.
    pub fn view(&self) -> View {
        self.views.borrow().clone()
    }

    /// Returns a state that includes every write acknowledged before this call.
    pub async fn linearizable_view(&self, deadline: Instant) -> Result<View, ReadError> {
        self.consensus.read_index(deadline).await?;
        Ok(self.view())
    }

    /// Returns a receiver that is notified of every new version of the fleet state.
    pub fn views(&self) -> watch::Receiver<View> {
        self.views.clone()
    }

    /// Returns a stream of fleet state updates that are at least `interval` apart.
    pub fn paced_views(&self, interval: Duration) -> ThrottledViews {
        ThrottledViews::new(self.views.clone(), self.clock.clone(), interval)
    }

    /// Returns whether this replica may act as leader.
    pub fn leadership_state(&self) -> LeadershipState {
        *self.leadership_state.borrow()
    }

    /// Returns a receiver that is notified of every change of [`FleetStore::leadership_state`].
    pub fn leadership_states(&self) -> watch::Receiver<LeadershipState> {
        self.leadership_state.subscribe()
    }

    /// Records that this replica is opening, has opened or has closed a leader session.
    pub fn set_leadership_state(&self, leadership_state: LeadershipState) {
        self.leadership_state.send_replace(leadership_state);
    }

    /// Returns the clock that timestamps proposals while this replica is the leader.
    pub fn session_clock(&self) -> &SessionClock {
        &self.session_clock
    }

    /// Returns the current time on the replicated clock, in milliseconds since the Unix epoch. The
    /// leader reads its session clock; other replicas return the time of the last applied entry.
    pub fn log_time_ms(&self) -> u64 {
        let applied = self.views.borrow().fleet.log_time_ms();
        match self.leadership_state() {
            LeadershipState::Leading { .. } => self.session_clock.now_ms().max(applied),
            LeadershipState::Following | LeadershipState::Opening => applied,
        }
    }

    /// Returns [`Self::log_time_ms`] as a [`LogTime`].
    pub fn log_time(&self) -> LogTime {
        LogTime::from_ms(self.log_time_ms())
    }

    /// Returns the fleet's time, and the time on the calendar. The latter follows the clocks of a
    /// majority of the replicas at once, while the fleet's time approaches them gradually.
    #[doc(hidden)]
    pub fn now(&self) -> Now {
        let fleet_ms = self.log_time_ms();
        let median = self.consensus.median_wall_clock();
        let wall_ms = median.map(|median| fleet_ms.clamp(*median.start(), *median.end()));
        let calendar_ms = wall_ms.filter(|ms| ms.abs_diff(fleet_ms) >= MIN_CLOCK_CORRECTION_MS);
        Now {
            fleet: LogTime::from_ms(fleet_ms),
            calendar: LogTime::from_ms(calendar_ms.unwrap_or(fleet_ms)),
        }
    }

    /// Returns an explanation if a restored group has replaced this one, as a machine's label or a
    /// replica of that group has shown.
    #[doc(hidden)]
    pub fn superseded(&self) -> Option<String> {
        let reported = self
            .consensus
            .superseded()
            .map(|reason| format!("this replica is unhealthy: {reason}"));
        self.views.borrow().fleet.superseded().or(reported)
    }

    /// Returns the underlying consensus layer, which reports leadership and quorum status.
    pub fn consensus(&self) -> &dyn Consensus {
        &*self.consensus
    }

    /// Returns the clock used for deadlines and timers.
    pub fn clock(&self) -> &Clock {
        &self.clock
    }
}

impl View {
    /// Returns a reference to the fleet state.
    pub fn state(&self) -> &FleetState {
        &self.fleet
    }
}

/// Returns the time on the replicated clock from which an entry's deadline is measured. Opening a
/// leader session advances the replicated clock to the wall-clock time of a majority of replicas.
/// After an idle period, a deadline based on the earlier time would already have passed.
fn entry_log_time_ms(kind: &proposal::Kind, now_ms: u64) -> u64 {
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
