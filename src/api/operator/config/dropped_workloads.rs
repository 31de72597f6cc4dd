//! Detects configuration changes after which drains would no longer ask the workload system that
//! runs a node's jobs. Such a drain completes at once, and the busy machine is terminated.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Node, NodeId, some_of};
use navarch_proto::fleet::{FleetSpec, NotifierSpec, PoolSpec};
use tonic::Status;

/// How many nodes of a pool a message names.
const NAMED_NODES: usize = 10;

/// The nodes of one pool, or without a pool, that lose their workload system.
struct Loss<'a> {
    system: &'a str,
    /// Whether Navarch may be about to choose any of the pool's machines for termination.
    is_unsettled: bool,
    /// The nodes that Navarch is draining, or may be about to drain.
    at_risk: Vec<&'a NodeId>,
    /// The nodes that Navarch has cordoned in the scheduler.
    cordoned: Vec<&'a NodeId>,
    /// Whether an operation would return one of those nodes to service.
    has_operation: bool,
}

/// Returns a warning for each pool that loses its workload system.
///
/// # Errors
///
/// Refuses a change that could end running jobs or strand a node in repair, unless it is forced or
/// only previewed.
pub(crate) fn check(
    fleet: &FleetState,
    wanted: &FleetSpec,
    force: bool,
    dry_run: bool,
) -> Result<Vec<String>, Status> {
    let (mut warnings, mut dangers) = (Vec::new(), Vec::new());
    for (pool, loss) in find(fleet, wanted) {
        let whose = pool.map_or("nodes without a pool".to_owned(), |name| format!("pool {name}"));
        let change = format!(
            "drains of {whose} will no longer ask the current {} notifier for running jobs",
            loss.system
        );
        match list(&loss.at_risk) {
            None => warnings.push(change),
            Some(victims) => dangers.push(format!("{change}, which may end the jobs on {victims}")),
        }
        let messages = if loss.has_operation { &mut dangers } else { &mut warnings };
        messages.extend(list(&loss.cordoned).map(|nodes| {
            format!(
                "Navarch can no longer undo its cordon and other changes on {nodes} through the \
                 current {} notifier",
                loss.system
            )
        }));
    }
    if !force && !dry_run && !dangers.is_empty() {
        return Err(Status::failed_precondition(format!(
            "{}; change the notifier alone, once `navarch operation list` and `navarch rollout list` \
             show nothing and no node is draining, or apply with --force",
            dangers.join(". Also, ")
        )));
    }
    let note = if force { "" } else { " (needs --force)" };
    warnings.extend(dangers.into_iter().map(|danger| danger + note));
    Ok(warnings)
}

/// Names the first of these nodes, if there are any.
fn list(nodes: &[&NodeId]) -> Option<String> {
    (!nodes.is_empty()).then(|| some_of(nodes, NAMED_NODES))
}

fn find<'a>(fleet: &'a FleetState, wanted: &FleetSpec) -> BTreeMap<Option<&'a str>, Loss<'a>> {
    let pools: BTreeMap<_, _> = wanted.pools.iter().map(|spec| (&*spec.name, spec)).collect();
    let of_fleet = wanted.settings.as_ref().and_then(|settings| settings.notifier.as_ref());
    let mut losses = BTreeMap::new();
    for node in fleet.nodes().filter(|node| !node.is_gone()) {
        let before = fleet.notifier_of(node.pool.as_ref()).filter(|one| one.reports_work());
        let Some(before) = before else { continue };
        let pool = node.pool.as_ref().map(|pool| pool.as_str());
        let (old, new) = (
            pool.and_then(|name| fleet.pool_spec(name)),
            pool.and_then(|name| pools.get(name).copied()),
        );
        let after = match (old, new) {
            // A pool that is being removed keeps its own notifier, and the fleet's if the new one
            // has another type.
            (Some(old), None)
                if old.external.is_some() || fleet.pool_counts(&old.name).occupancy() > 0 =>
            {
                let of_same_type = of_fleet.filter(|one| one.r#type == before.r#type);
                old.notifier.as_ref().or(of_same_type).or(Some(before))
            }
            _ => new.and_then(|spec| spec.notifier.as_ref()).or(of_fleet),
        };
        if is_same_system(before, after) {
            continue;
        }
        let loss = losses.entry(pool).or_insert_with(|| Loss {
            system: &before.r#type,
            is_unsettled: old.is_some_and(|old| is_unsettled(fleet, wanted, old, new)),
            at_risk: Vec::new(),
            cordoned: Vec::new(),
            has_operation: false,
        });
        if node.scheduler.as_ref().is_some_and(|status| status.cordoned_by_us) {
            loss.cordoned.push(&node.id);
            loss.has_operation |= node.operation().is_some();
        }
        if (loss.is_unsettled && node.instance_id.is_some()) || is_at_risk(fleet, node) {
            loss.at_risk.push(&node.id);
        }
    }
    losses
}

/// Returns whether a pool has too many machines, or the same change also alters the pool or its
/// providers. Many such alterations remove machines: fewer nodes or spares, or an image that drifts.
fn is_unsettled(
    fleet: &FleetState,
    wanted: &FleetSpec,
    old: &PoolSpec,
    new: Option<&PoolSpec>,
) -> bool {
    let rest = |spec: &PoolSpec| PoolSpec { notifier: None, workload: None, ..spec.clone() };
    let is_altered = |name: &str| {
        fleet.provider_spec(name) != wanted.providers.iter().find(|one| one.name == name)
    };
    let size = fleet.pool_counts(&old.name).size();
    new.is_none_or(|new| rest(new) != rest(old))
        || old.providers.iter().any(|entry| is_altered(&entry.name))
        || fleet.pool(&old.name).is_some_and(|pool| size > fleet.wanted_size(pool))
}

/// Returns whether a drain waits for the node's jobs, or is going to.
fn is_at_risk(fleet: &FleetState, node: &Node) -> bool {
    node.scheduling_state.unfinished_drain().is_some()
        || node.operation().is_some_and(|operation| !operation.has_acted())
        || fleet.rollouts().any(|rollout| rollout.is_open() && rollout.claims(node.id.as_str()))
}

/// Returns whether `after` knows the same jobs as `before`. Another cluster would report that it has
/// no such node, which completes a drain. A webhook at another address is simply asked again.
fn is_same_system(before: &NotifierSpec, after: Option<&NotifierSpec>) -> bool {
    let slurm_url = |notifier: &NotifierSpec| notifier.slurm.as_ref().map(|one| one.url.clone());
    let cluster = |notifier: &NotifierSpec| {
        let spec = notifier.kubernetes.clone().unwrap_or_default();
        (spec.kubeconfig, spec.context)
    };
    after.is_some_and(|after| {
        after.reports_work()
            && after.r#type == before.r#type
            && cluster(after) == cluster(before)
            && slurm_url(after) == slurm_url(before)
    })
}

#[cfg(test)]
#[path = "dropped_workloads_test.rs"]
mod tests;
