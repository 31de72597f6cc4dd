//! Builds a pool's API message. The replicated state counts a node with overdue heartbeats as
//! healthy, or as a ready spare, until it is marked as lost, so those counts are corrected using
//! heartbeat times.

use navarch_analysis::{pool_info, spares_info};
use navarch_fleet::{FleetState, LogTime, NodeState, Pool};
use navarch_proto::api::{PoolInfo, SparesInfo};
use navarch_provider::drift::Drift;
use navarch_scaling::Autoscalers;
use navarch_store::liveness::Liveness;

use crate::{durations::relative, node_counts::NodeCounts};

/// The age in milliseconds from which the metrics in a scaling decision no longer count as current.
const CURRENT_FOR_MS: u64 = 60_000;

/// Converts a pool to its API message. Adds the number of instances that differ from the pool's
/// configuration, and the name of the autoscaler that made the last scaling decision, which may be
/// a custom one.
pub(crate) fn info(fleet: &FleetState, liveness: &Liveness, pool: &Pool, now: LogTime) -> PoolInfo {
    let (name, info) = (pool.name.as_str(), pool_info(fleet, pool));
    let drifted = Drift::current(fleet, name).map_or(0, |drift| drift.instances().len());
    let author = pool.decision.as_ref().and_then(|last| Autoscalers::author(&last.reason));
    let nodes = NodeCounts::of(fleet, liveness, fleet.nodes_in_pool(name), now);
    PoolInfo {
        in_service: Some(nodes.count(NodeState::is_in_service)),
        out_of_service: Some(nodes.count(NodeState::is_out_of_service)),
        healthy_nodes: liveness.healthy_nodes(fleet, name, now),
        drifted: u32::try_from(drifted).unwrap_or(u32::MAX),
        autoscaler: author.map_or(info.autoscaler, str::to_owned),
        reason: target_reason(pool, now),
        spares: spares(fleet, liveness, pool, now),
        ..info
    }
}

/// Returns the reason for a pool's target size. If the reason quotes old metrics, their age is
/// added, because an unchanged scaling decision is not recorded again.
pub(crate) fn target_reason(pool: &Pool, now: LogTime) -> String {
    if let Some(last) = pool.decision.as_ref().filter(|last| *last.reason == *pool.reason)
        && let Some(inputs) = &last.inputs
        && (inputs.utilization.is_some() || inputs.queue_depth.or(inputs.pending_jobs).is_some())
        && now.as_ms().saturating_sub(last.at_ms) >= CURRENT_FOR_MS
    {
        return format!("as of {}: {}", relative(LogTime::from_ms(last.at_ms), now), pool.reason);
    }
    pool.reason.to_string()
}

/// Returns the number of a pool's ready spares whose heartbeat is not overdue.
pub(crate) fn ready_spares(
    fleet: &FleetState,
    liveness: &Liveness,
    pool: &str,
    now: LogTime,
) -> u32 {
    count(
        fleet
            .ready_spares(pool)
            .filter(|node| liveness.node_state(fleet, node, now) == NodeState::Spare),
    )
}

/// Returns the API form of a pool's spares, or `None` if the pool never had any.
pub(crate) fn spares(
    fleet: &FleetState,
    liveness: &Liveness,
    pool: &Pool,
    now: LogTime,
) -> Option<SparesInfo> {
    let info = spares_info(fleet, pool, now)?;
    Some(SparesInfo { ready: ready_spares(fleet, liveness, pool.name.as_str(), now), ..info })
}

fn count(items: impl Iterator) -> u32 {
    u32::try_from(items.count()).unwrap_or(u32::MAX)
}
