use std::{sync::atomic::Ordering, time::Duration};

use navarch_proto::peer;

use crate::context::Context;

/// A replica whose disk takes longer than this for a sync is unhealthy.
pub(super) const LONGEST_SYNC: Duration = Duration::from_secs(3);

/// Returns the most serious problem that this replica has detected in itself.
pub(crate) fn own_problem(context: &Context) -> Option<String> {
    let lasting = context.health.superseded.get().or(context.withdrawal());
    let outer = || context.health.outer_problem.lock().clone();
    lasting.map(str::to_owned).or_else(outer).or_else(|| {
        (context.syncs.latest(context.clock.now()) > LONGEST_SYNC)
            .then(|| format!("its disk takes more than {LONGEST_SYNC:?} to sync a write"))
    })
}

/// Returns what this replica reports to its peers.
pub(crate) fn own_report(context: &Context) -> peer::HealthReport {
    let sync = context.syncs.latest(context.clock.now());
    let (state_hash_index, state_hash) = context.state_check.latest().unwrap_or_default();
    let leader = context.leadership.borrow().leader.map(|id| id.0);
    let problem = own_problem(context).unwrap_or_default();
    let peers = context.health.peers();
    let is_uncallable = |id: &u64| peers.get(id).is_some_and(|record| record.is_one_way());
    peer::HealthReport {
        problem,
        sync_us: sync.as_micros().try_into().unwrap_or(u64::MAX),
        reachable: peers.iter().filter(|(_, one)| one.has_answered).map(|(id, _)| *id).collect(),
        uncallable_leader: leader.filter(is_uncallable).unwrap_or(0),
        refusals: context.health.refusals.load(Ordering::Relaxed),
        snapshot_bytes: context.health.snapshot_bytes.load(Ordering::Relaxed),
        state_hash,
        state_hash_index,
        superseded: context.health.superseded.get().unwrap_or_default().to_owned(),
    }
}
