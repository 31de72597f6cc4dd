//! Detects configuration changes that remove machines from a pool whatever its load: a lower
//! `max_nodes`, fewer spares, or a schedule that allows fewer machines now.

use std::collections::BTreeSet;

use navarch_fleet::{FleetState, Instance, Now, Pool, some_of};
use navarch_proto::{api::ApplyFleetRequest, fleet::PoolSpec};
use navarch_scaling::{Limits, PoolView, ScaleDownPlan, decide};
use tonic::Status;

use crate::call::Api;

/// How many nodes of a pool a message names.
const NAMED_NODES: usize = 10;

/// Returns a note for each pool that must shrink. `next` is the fleet with the new configuration.
///
/// # Errors
///
/// Refuses a change that removes a machine that may have work, unless it is forced or only previewed.
pub(super) fn check(
    api: &Api,
    fleet: &FleetState,
    next: &FleetState,
    request: &ApplyFleetRequest,
) -> Result<Vec<String>, Status> {
    let (mut notes, mut dangers, now) = (Vec::new(), Vec::new(), api.store.now());
    for pool in fleet.pools() {
        let name = pool.name.as_str();
        let Some((old, new)) = fleet.pool_spec(name).zip(next.pool_spec(name)) else { continue };
        if old == new || [old, new].iter().any(|spec| spec.retiring || spec.external.is_some()) {
            continue;
        }
        let (before, after) = (settled(api, old, pool, now), settled(api, new, pool, now));
        let plan = ScaleDownPlan::of(next, &api.liveness, &after, now.fleet);
        let earlier = ScaleDownPlan::of(fleet, &api.liveness, &before, now.fleet);
        if plan.count <= earlier.count {
            notes.extend(end_of_serving(name, &earlier, &plan));
            continue;
        }
        let (size, left) = (fleet.pool_counts(name).size(), next.wanted_size(&after));
        let change = format!("pool {name} must scale down from {size} to {left}");
        let busy = busy_removals(api, next, pool, &plan, now);
        if busy.is_empty() {
            notes.push(change);
        } else {
            let nodes = some_of(busy, NAMED_NODES);
            dangers.push(format!("{change}, which removes nodes that may have work: {nodes}"));
        }
    }
    if !request.force && !request.dry_run && !dangers.is_empty() {
        return Err(Status::failed_precondition(format!(
            "{}; apply with --force, or wait until enough nodes are idle",
            dangers.join(". Also, ")
        )));
    }
    let note = if request.force { "" } else { " (needs --force)" };
    notes.extend(dangers.into_iter().map(|danger| format!("warning: {danger}{note}")));
    Ok(notes)
}

/// Warns if machines that have kept serving above the pool's target are now removed with their work.
fn end_of_serving(
    pool: &str,
    earlier: &ScaleDownPlan<'_>,
    plan: &ScaleDownPlan<'_>,
) -> Option<String> {
    let serving: BTreeSet<_> = earlier.serving.iter().map(|one| &one.id).collect();
    let removed = plan.removals().into_iter().filter(|one| serving.contains(&one.id));
    let nodes: Vec<_> = removed.filter_map(|one| one.node_id.as_ref()).collect();
    (!nodes.is_empty()).then(|| {
        let nodes = some_of(nodes, NAMED_NODES);
        format!("warning: pool {pool} now removes surplus nodes whose GPUs are in use: {nodes}")
    })
}

/// Returns the pool with the target that `spec` gives it now without any metrics.
fn settled(api: &Api, spec: &PoolSpec, pool: &Pool, now: Now) -> Pool {
    let limits = Limits { min: spec.min_nodes, max: spec.max_nodes };
    let (target, now_ms) = (limits.clamp(pool.target), now.calendar.as_ms());
    let view =
        PoolView { target, size: target, healthy: target, limits, now_ms, ..PoolView::default() };
    let is_built_in = api.autoscalers.custom_name(&spec.name).is_none();
    let strategy = spec.autoscaling.as_ref().filter(|_| is_built_in);
    let mut pool = pool.clone();
    pool.target = strategy.map_or(target, |strategy| limits.clamp(decide(strategy, &view).target));
    pool
}

/// Returns the nodes that the scale-down removes, and that are not known to be idle.
fn busy_removals<'a>(
    api: &Api,
    fleet: &'a FleetState,
    pool: &Pool,
    plan: &ScaleDownPlan<'a>,
    now: Now,
) -> Vec<&'a str> {
    let busy_node = |instance: &Instance| {
        let node = fleet.node_of_instance(instance.id.as_str())?;
        let is_idle = api.liveness.is_busy(fleet, node, now.fleet.as_ms()) == Some(false)
            && plan.has_active_processes(instance).is_none();
        (!is_idle).then_some(node.id.as_str())
    };
    let mut removals = plan.removals();
    // With a scheduler, the machines without jobs go first.
    if fleet.notifier_of(Some(&pool.name)).is_some_and(|notifier| notifier.is_scheduler()) {
        removals.clone_from(&plan.candidates);
        removals.sort_by_cached_key(|instance| busy_node(instance).is_some());
        removals.truncate(plan.count);
    }
    // Machines that keep serving follow once they are idle, and nodes in maintenance after that.
    removals.extend(plan.serving.iter().take(plan.count - removals.len()));
    let nodes = fleet.nodes_in_pool(pool.name.as_str());
    let protected = nodes.filter(|node| fleet.is_protected_from_scale_down(node, now.fleet));
    let later = protected.filter_map(|node| fleet.instance_of(node));
    let later = later.take(plan.count - removals.len()).filter_map(|instance| busy_node(instance));
    removals.into_iter().filter_map(busy_node).chain(later).collect()
}

#[cfg(test)]
#[path = "shrinking_pools_test.rs"]
mod tests;
