//! Reports the workload scheduler's demand for a pool, and its view of the pool's nodes.

use navarch_fleet::{FleetState, LogTime, Pool};
use navarch_proto::{api::Finding, fleet::PoolSpec};

use super::{
    conditions::not_ready,
    lines::{finding, when},
};

/// The maximum number of nodes that a pool's explanation lists as unusable, or as still draining.
const MAX_NODES: usize = 10;

/// Reports the scheduler's current demand for nodes, and the waiting jobs that are excluded from
/// it.
pub(super) fn demand(pool: &Pool, now: LogTime) -> Vec<Finding> {
    let Some(demand) = &pool.demand else { return Vec::new() };
    let changed = when(LogTime::from_ms(demand.since_ms), now);
    let mut findings =
        vec![finding("demand", format!("{} (last changed {changed})", demand.summary))];
    findings.extend(demand.not_counted.iter().map(|text| finding("not counted", text)));
    findings
}

/// Reports nodes that the scheduler cannot use, and draining nodes that still have work.
pub(super) fn nodes(fleet: &FleetState, spec: &PoolSpec, now: LogTime) -> Vec<Finding> {
    let nodes = || fleet.nodes_in_pool(&spec.name);
    let not_ready = nodes().filter_map(|node| {
        Some(finding("scheduler", format!("{} is {}", node.id, not_ready(fleet, node, now)?)))
    });
    let drains = nodes().filter_map(|node| {
        let status = node.scheduler.as_ref().filter(|status| !status.waits_for.is_empty())?;
        Some(finding("drain", format!("{} waits for {}", node.id, status.waits_for)))
    });
    not_ready.take(MAX_NODES).chain(drains.take(MAX_NODES)).collect()
}
