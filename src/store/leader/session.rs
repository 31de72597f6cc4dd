use std::{sync::Arc, time::Duration};

use navarch_cluster::Leadership;
use navarch_host::Spawner;
use navarch_proto::fleet::{OpenSession, proposal::Kind};
use navarch_util::doubled;
use tokio_util::sync::CancellationToken;

use super::{Controller, LeaderSession, Reports, runner::ControllerRunner};
use crate::{
    Author, FleetStore, LeadershipState, OPERATING_LEVEL, ProposeError, View, liveness::Liveness,
};

/// Timeout for the first attempt to open a leader session. Each further attempt gets twice as long,
/// because an attempt may need two syncs of slow disks.
const OPEN_TIMEOUT: Duration = Duration::from_secs(2);
/// Number of failed attempts to open a leader session after which the replica transfers leadership.
const OPEN_ATTEMPTS: u32 = 3;
/// Maximum age of a reading of the replicas' wall clocks that may still be used as the start time
/// of a leader session.
const MAX_CLOCK_AGE: Duration = Duration::from_millis(100);
/// Delay between attempts to open a leader session.
const OPEN_PAUSE: Duration = Duration::from_millis(200);
/// Further delay after a failed raise of the feature level, whose cause usually needs an operator.
const RAISE_PAUSE: Duration = Duration::from_millis(800);
/// Minimum interval between checks for a newer leader session. Fencing rejects the old session's
/// proposals in the meantime.
const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Creates the controllers for a new leader session. Their in-memory state is discarded when the
/// session closes.
pub type ControllerSet = Arc<dyn Fn() -> Vec<Box<dyn Controller>> + Send + Sync>;

/// The dependencies of a [`Leader`].
pub struct LeaderParts {
    /// The store for the replicated log and fleet state.
    pub store: FleetStore,
    /// The last heartbeat time of each node. Reset when a leader session opens.
    pub liveness: Arc<Liveness>,
    /// The controllers to run.
    pub controllers: ControllerSet,
    /// Receives the result of each controller's latest run.
    pub reports: Reports,
    /// Spawns controller tasks. Use a dedicated spawner, because a controller's planning can block
    /// other tasks on the same spawner.
    pub spawner: Arc<dyn Spawner>,
    /// This replica's name, as recorded in the event log.
    pub name: String,
    /// Half of the Raft lease: the maximum age of a quorum acknowledgement that still permits an
    /// external side effect.
    pub half_lease: Duration,
}

/// Opens a leader session and runs the controllers whenever this replica is the Raft leader.
pub struct Leader {
    parts: LeaderParts,
    boot_id: String,
}

impl Leader {
    /// Creates the leader task. `boot_id` distinguishes restarts of the same replica.
    pub fn new(parts: LeaderParts, boot_id: String) -> Self {
        Self { parts, boot_id }
    }

    /// Opens a session when this replica gains leadership and closes it when leadership is lost.
    /// Runs until `stop` is cancelled.
    pub async fn run(self, stop: CancellationToken) {
        while let Some(Some(term)) = stop.run_until_cancelled(self.wait_until_elected()).await {
            let leader = tokio::select! {
                leader = self.open() => leader,
                () = self.wait_until_deposed(term) => None,
                () = stop.cancelled() => None,
            };
            match leader {
                Some(leader) => self.serve(&leader, term, &stop).await,
                None => self.parts.store.set_leadership_state(LeadershipState::Following),
            }
        }
    }

    /// Waits until this replica is elected and returns the term, or `None` if the replica has shut
    /// down. Does not wait for quorum confirmation, so that session setup can overlap with it.
    async fn wait_until_elected(&self) -> Option<u64> {
        let mut leadership = self.parts.store.consensus().leadership();
        let wait_until_elected = leadership.wait_for(Leadership::is_elected).await;
        wait_until_elected.ok().map(|leadership| leadership.term)
    }

    /// Waits until a quorum has confirmed this replica as the leader.
    async fn confirmed(&self) {
        let mut leadership = self.parts.store.consensus().leadership();
        // An error means that the replica has shut down, which the next operation reports.
        let _ = leadership.wait_for(|leadership| leadership.local).await;
    }

    /// Waits until this replica is no longer the elected leader of `term`, confirmed or not, or has
    /// shut down.
    async fn wait_until_deposed(&self, term: u64) {
        let mut leadership = self.parts.store.consensus().leadership();
        let _ = leadership.wait_for(|now| !now.is_elected() || now.term != term).await;
    }

    /// Waits until this replica is no longer the confirmed leader of `term`, or has shut down.
    /// Comparing terms detects another leader whose term began and ended between two checks.
    async fn lost(&self, term: u64) {
        let mut leadership = self.parts.store.consensus().leadership();
        // An error means that the replica has shut down, which also ends its leadership.
        let _ = leadership.wait_for(|now| !now.local || now.term != term).await;
    }

    /// Waits until a newer session replaces `session`. Checking the term is not enough, because one
    /// term can have two consecutive leaders.
    async fn superseded(&self, session: u64) {
        let mut views = self.parts.store.paced_views(POLL_INTERVAL);
        let is_current = |view: View| view.fleet.session().id.0 == session;
        let mut lasts = is_current(views.newest());
        while lasts {
            // `None` means that the replica has shut down.
            lasts = views.next().await.is_some_and(is_current);
        }
    }

    /// Runs the session's controllers until leadership is lost.
    async fn serve(&self, leader: &LeaderSession, term: u64, stop: &CancellationToken) {
        let session = leader.session();
        tracing::info!(session, "leader session opened");
        let passes = self.parts.reports.passes();
        let start_up = passes.begin("start-up");
        let controllers = (self.parts.controllers)();
        drop(start_up);
        let runner =
            ControllerRunner::start(controllers, leader, &self.parts.reports, &self.parts.spawner);
        tokio::select! {
            () = self.lost(term) => {}
            () = self.superseded(session) => {}
            () = passes.restart.notified() => tracing::warn!("restarting the controllers"),
            () = stop.cancelled() => {}
        }
        // The controllers are cancelled first, so that none starts a side effect after this point.
        leader.end();
        self.parts.store.set_leadership_state(LeadershipState::Following);
        runner.join().await;
        self.parts.reports.clear();
        tracing::info!(session, "leader session ended");
    }

    /// Commits the Raft log entry that opens the leader session. The entry is also a barrier: once
    /// this replica has applied the entry, the replica has applied every write acknowledged by
    /// earlier leaders.
    async fn open(&self) -> Option<LeaderSession> {
        let store = &self.parts.store;
        store.set_leadership_state(LeadershipState::Opening);
        let mut prefetched_ms = self.prefetch_wall_clock().await;
        for attempt in 1..=OPEN_ATTEMPTS {
            match self.try_open(prefetched_ms.take(), doubled(OPEN_TIMEOUT, attempt - 1)).await {
                Ok(leader) => return Some(leader),
                Err(error) => tracing::warn!(attempt, %error, "cannot open a leader session"),
            }
            store.clock().sleep(OPEN_PAUSE).await;
        }
        let deadline = store.clock().now() + OPEN_TIMEOUT;
        if let Err(error) = store.consensus().hand_over(deadline).await {
            tracing::warn!(%error, "cannot open a leader session or transfer leadership");
        }
        None
    }

    /// Reads the wall-clock time of a majority of replicas while waiting for a quorum to confirm
    /// leadership. Returns `None` if the read failed or the value is too old to use.
    async fn prefetch_wall_clock(&self) -> Option<u64> {
        let clock = self.parts.store.clock();
        let begun = clock.now();
        let clock_read = self.parts.store.consensus().majority_wall_clock(begun + OPEN_TIMEOUT);
        let (prefetched_ms, ()) = futures::join!(clock_read, self.confirmed());
        prefetched_ms.ok().filter(|_| clock.now().since(begun) <= MAX_CLOCK_AGE)
    }

    /// Opens a leader session that starts at `prefetched_ms`, the wall-clock time of a majority of
    /// replicas. Reads that time first if none is given. An older group is raised before it is served.
    async fn try_open(
        &self,
        prefetched_ms: Option<u64>,
        timeout: Duration,
    ) -> Result<LeaderSession, ProposeError> {
        let store = &self.parts.store;
        let deadline = store.clock().now() + timeout;
        let wall_clock_ms = match prefetched_ms {
            Some(prefetched_ms) => prefetched_ms,
            None => store.consensus().majority_wall_clock(deadline).await.map_err(|error| {
                ProposeError::NotProposed {
                    reason: format!("cannot read the clocks of a majority of replicas: {error}"),
                }
            })?,
        };
        let open = OpenSession {
            replica: self.parts.name.clone(),
            boot_id: self.boot_id.clone(),
            wall_clock_ms,
        };
        let author = Author::caller(format!("replica:{}", self.parts.name));
        let committed = store.propose(Kind::OpenSession(open), &author, deadline).await?;
        let session = committed.accepted.session;
        let mut opened_ms = committed.accepted.log_time_ms;
        store.session_clock().open_beside(opened_ms, wall_clock_ms);
        if store.view().fleet.level() < OPERATING_LEVEL {
            if let Err(error) = Box::pin(store.raise_to_operating_level(session)).await {
                store.clock().sleep(RAISE_PAUSE).await;
                let reason = format!("cannot raise the feature level: {error}");
                return Err(ProposeError::NotProposed { reason });
            }
            // No heartbeat was accepted during the backup.
            opened_ms = store.session_clock().now_ms();
        }
        self.parts.liveness.open_session(opened_ms);
        store.set_leadership_state(LeadershipState::Leading { session });
        Ok(LeaderSession::new(session, store.clone(), self.parts.half_lease))
    }
}

#[cfg(test)]
#[path = "session_test.rs"]
mod tests;
