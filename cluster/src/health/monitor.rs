use std::{sync::Arc, time::Duration};

use futures::future::join;

use super::{
    ReplicaState, check_all,
    links::sample_links,
    log::HealthLog,
    restores::announce,
    verdict::{sample_progress, successor},
};
use crate::{
    context::Context,
    hand_over::transfer_leadership,
    leader_watch::quorum_acknowledged_within,
    log_store::LogStore,
    proposer::Proposer,
    state_check::{self, Schedule},
    status::{GroupStatus, status},
};

/// The pause between two rounds of health checks.
const INTERVAL: Duration = Duration::from_secs(1);
/// The disk is tested once the log has been idle for this long.
const DISK_PROBE_AFTER: Duration = Duration::from_secs(2);
/// How long a leader that has resigned leaves elections to the others.
const ABSTENTION: Duration = Duration::from_secs(5);

/// Checks the health of this replica and its peers, and acts on it, until the replica stops.
pub(crate) async fn monitor(context: Arc<Context>, log: LogStore, proposer: Arc<Proposer>) {
    let (mut lines, mut schedule) = (HealthLog::default(), Schedule::default());
    let rounds = async {
        loop {
            if context.syncs.is_idle_for(DISK_PROBE_AFTER, context.clock.now()) {
                log.probe();
            }
            schedule.advance(&context, &status(&context));
            check_all(&context).await;
            state_check::compare(&context);
            let status = status(&context);
            sample_progress(&context, &status);
            sample_links(&context, &status);
            lines.write(&context, &status);
            resign_if_unhealthy(&context, &proposer, &status).await;
            context.clock.sleep(INTERVAL).await;
        }
    };
    context.stop.run_until_cancelled(join(rounds, announce(&context))).await;
}

/// Transfers leadership if this replica is an unhealthy leader and another replica would do better.
async fn resign_if_unhealthy(context: &Context, proposer: &Proposer, status: &GroupStatus) {
    let leads =
        context.running().is_some_and(|own| quorum_acknowledged_within(own, context.lease()));
    let own = status.replicas.iter().find(|replica| Some(replica.id) == status.local);
    let Some(own) = own.filter(|own| leads && own.state == ReplicaState::Unhealthy) else { return };
    let target = successor(context, status);
    let has_other_voters = status.replicas.iter().any(|other| other.voter && other.id != own.id);
    // A leader that has withdrawn serves nothing, so any other leader is better.
    let must_resign = context.withdrawal().is_some() && has_other_voters;
    if !must_resign && (target.is_none() || status.superseded.is_some()) {
        return;
    }
    tracing::warn!(
        problem = own.problem,
        "transferring leadership, because this replica is unhealthy"
    );
    let now = context.clock.now();
    context.elections.abstain(now + ABSTENTION);
    let deadline = now + context.config.timings.hand_over;
    // A leader that cannot be reached does not learn that the transfer has succeeded.
    if let Err(error) = transfer_leadership(context, proposer, target, deadline).await {
        tracing::debug!(%error, "no replica has confirmed the transfer of leadership");
    }
}
