//! Finds the followers that the leader reaches, but that do not reach each other. They could not
//! elect a new leader among themselves.

use super::ReplicaState;
use crate::{context::Context, replica_id::ReplicaId, status::GroupStatus};

/// For how many rounds of checks a link must fail. The reports lag behind a replica's restart.
const ROUNDS: u32 = 5;

/// Counts a round for each live follower that another one does not reach.
pub(super) fn sample_links(context: &Context, status: &GroupStatus) {
    let live = status
        .replicas
        .iter()
        .filter(|replica| replica.state == ReplicaState::Live && Some(replica.id) != status.leader);
    let live: Vec<u64> = live.map(|replica| replica.id.0).collect();
    let now = context.clock.now();
    for (id, record) in context.health.peers().iter_mut() {
        let report = record.current_report(now).filter(|_| live.contains(id));
        let is_unreached =
            |other: &&u64| *other != id && report.is_some_and(|one| !one.reachable.contains(other));
        let rounds = |other| record.unreached.get(other).map_or(1, |count| count.saturating_add(1));
        record.unreached =
            live.iter().filter(is_unreached).map(|one| (*one, rounds(one))).collect();
    }
}

/// Returns the live followers that follower `id` cannot reach. Only the leader knows them.
pub(crate) fn unreached_by(context: &Context, id: ReplicaId) -> Vec<ReplicaId> {
    let unreached = context.health.record(id.0).unreached.into_iter();
    unreached.filter(|(_, rounds)| *rounds >= ROUNDS).map(|(other, _)| ReplicaId(other)).collect()
}
