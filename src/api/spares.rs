//! Reports a pool's spares. The replicated state counts a silent spare as ready until it is marked
//! as lost, which an open breaker can delay indefinitely.

use navarch_fleet::{FleetState, LogTime, Pool};
use navarch_proto::api::SparesInfo;
use navarch_store::liveness::Liveness;

use crate::call::is_silent;

/// Returns the number of a pool's ready spares whose heartbeat is not overdue.
pub(crate) fn ready(fleet: &FleetState, liveness: &Liveness, pool: &str, now: LogTime) -> u32 {
    let reachable = fleet.ready_spares(pool).filter(|node| {
        let seen = liveness.last_seen(fleet, node.number);
        !seen.is_some_and(|seen| is_silent(fleet, node, seen.at, now))
    });
    u32::try_from(reachable.count()).unwrap_or(u32::MAX)
}

/// Returns the API form of a pool's spares, or `None` if the pool never had any.
pub(crate) fn info(
    fleet: &FleetState,
    liveness: &Liveness,
    pool: &Pool,
    now: LogTime,
) -> Option<SparesInfo> {
    let info = fleet.spares_info(pool, now)?;
    Some(SparesInfo { ready: ready(fleet, liveness, pool.name.as_str(), now), ..info })
}
