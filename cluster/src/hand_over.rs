use std::time::Duration;

use navarch_host::Instant;
use openraft::{Instant as _, async_runtime::watch::WatchReceiver as _};

use crate::{
    context::{Context, Running},
    proposer::Proposer,
    replica_error::MembershipError,
    replica_id::ReplicaId,
};

/// How long a leadership transfer waits for in-flight proposals. This covers several appends.
const DRAIN: Duration = Duration::from_millis(100);

/// Transfers leadership to `to`, or to the most up-to-date other voter, and returns the new leader.
///
/// New proposals are rejected and in-flight proposals finish first, so that no response is lost. If
/// the target does not take over, the group holds a normal election.
pub(crate) async fn transfer_leadership(
    context: &Context,
    proposer: &Proposer,
    to: Option<ReplicaId>,
    deadline: Instant,
) -> Result<ReplicaId, MembershipError> {
    let running = context.running().ok_or(MembershipError::Stopping)?;
    let own_id = ReplicaId(running.identity.replica_id);
    if to == Some(own_id) {
        return Ok(own_id);
    }
    let target = choose_target(context, running, to)?;
    let handing_over = TransferGuard::begin(context);
    let taken_over = async {
        // Leadership is transferred even if the wait for in-flight proposals times out, because
        // those proposals are stalled anyway.
        let _ = context.clock.timeout(DRAIN, proposer.drained()).await;
        let triggered = running.raft.trigger().transfer_leader(target.0).await;
        triggered.map_err(|_| MembershipError::Stopping)?;
        let mut metrics = running.raft.server_metrics();
        let other = |leader: Option<u64>| leader.filter(|&id| id != own_id.0);
        let taken = metrics.wait_until(|metrics| other(metrics.current_leader).is_some());
        let taken = taken.await.map_err(|_| MembershipError::Stopping)?;
        // Wait until the leader watch task has published the loss of leadership. Until then, a
        // caller that retries would still treat this replica as the leader.
        let mut published = context.leadership.subscribe();
        let _ = published.wait_for(|leadership| !leadership.local).await;
        Ok(other(taken.current_leader).map_or(target, ReplicaId))
    };
    let limit = deadline.min(context.clock.now() + context.config.timings.hand_over);
    let result = match context.clock.timeout_at(limit, taken_over).await {
        Ok(result) => result,
        Err(_) => Err(MembershipError::BadTarget {
            id: target,
            reason: "the replica did not take over leadership in time; the group will hold an \
                 election"
                .to_owned(),
        }),
    };
    drop(handing_over);
    result
}

/// Sets the leadership transfer flag and clears it on drop, even if the caller cancels.
struct TransferGuard<'a>(&'a Context);

impl<'a> TransferGuard<'a> {
    fn begin(context: &'a Context) -> Self {
        context.handing_over.send_replace(true);
        Self(context)
    }
}

impl Drop for TransferGuard<'_> {
    fn drop(&mut self) {
        self.0.handing_over.send_replace(false);
    }
}

fn choose_target(
    context: &Context,
    running: &Running,
    to: Option<ReplicaId>,
) -> Result<ReplicaId, MembershipError> {
    let (lease, now) = (context.lease(), context.clock.now());
    let problem = |id: u64| {
        let reported = context.health.report(id, now).map(|report| report.problem);
        reported.filter(|problem| !problem.is_empty())
    };
    let metrics = running.raft.metrics();
    let metrics = metrics.borrow_watched();
    let own_id = running.identity.replica_id;
    let matched = |id: u64| {
        let replication = metrics.replication.as_ref();
        replication.and_then(|matched| matched.get(&id).copied().flatten())
    };
    let reachable = |id: u64| {
        let heartbeat = metrics.heartbeat.as_ref();
        let last = heartbeat.and_then(|reachable| reachable.get(&id).copied().flatten());
        last.is_some_and(|last| last.elapsed() <= lease)
    };
    let bad = |id: u64, reason: &str| MembershipError::BadTarget {
        id: ReplicaId(id),
        reason: reason.to_owned(),
    };
    let mut voters = metrics.membership_config.voter_ids().filter(|&id| id != own_id);
    match to {
        None => voters
            .filter(|&id| reachable(id))
            .max_by_key(|&id| (problem(id).is_none(), matched(id)))
            .map(ReplicaId)
            .ok_or_else(|| bad(own_id, "no other voter is reachable")),
        Some(to) if !voters.any(|id| id == to.0) => {
            Err(bad(to.0, "the target replica is not a voter"))
        }
        Some(to) => match problem(to.0) {
            Some(problem) => Err(bad(to.0, &format!("the target replica is unhealthy: {problem}"))),
            None if !reachable(to.0) => Err(bad(to.0, "the target replica is unreachable")),
            None => Ok(to),
        },
    }
}
