//! Reports the workload scheduler's demand for a pool, and its view of the pool's nodes.

use navarch_fleet::{FleetState, LogTime, Pool, shell_command};
use navarch_proto::{api::Finding, fleet::PoolSpec};

use super::{
    conditions::not_ready,
    lines::{finding, when},
};
use crate::durations::relative;

/// The maximum number of nodes or jobs that a pool's explanation lists under one topic.
const MAX_LISTED: usize = 10;

/// Reports the scheduler's current demand for nodes, and the waiting jobs that are excluded from
/// it.
pub(super) fn demand(pool: &Pool, now: LogTime) -> Vec<Finding> {
    let Some(demand) = &pool.demand else { return Vec::new() };
    let changed = when(LogTime::from_ms(demand.since_ms), now);
    let mut findings =
        vec![finding("demand", format!("{} (last changed {changed})", demand.summary))];
    findings.extend(demand.not_counted.iter().map(|text| finding("not counted", text)));
    findings.extend(backoffs(pool, now));
    findings
}

/// Reports when the work that the pool has backed off from counts again.
fn backoffs(pool: &Pool, now: LogTime) -> Vec<Finding> {
    let waste = pool.backoffs.waste.map(|one| {
        (
            format!("the machines of {} attempts in a row were released unused", one.count),
            one.until_ms,
        )
    });
    let jobs = pool.backoffs.jobs.iter();
    let jobs = jobs.map(|(job, one)| (format!("{job} did not start on idle nodes"), one.until_ms));
    let active = waste.into_iter().chain(jobs).filter(|(_, until_ms)| now.as_ms() < *until_ms);
    let retry = shell_command("pool retry", pool.name.as_str());
    let describe = |(what, until_ms): (String, u64)| {
        let next = relative(LogTime::from_ms(until_ms), now);
        finding("backoff", format!("{what}; the next attempt is {next}, or after `{retry}`"))
    };
    active.take(MAX_LISTED).map(describe).collect()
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
    not_ready.take(MAX_LISTED).chain(drains.take(MAX_LISTED)).collect()
}
