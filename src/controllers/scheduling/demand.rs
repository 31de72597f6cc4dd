use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, Instance, needs_demand};
use navarch_proto::fleet::{Demand, PoolSpec};
use navarch_provider::catalogue::abstract_type;
use navarch_scheduler::{PoolWork, demands};

use super::{drain_reasons::is_by_hand, schedulers::SchedulerView};

/// Maximum number of reasons for pending jobs, other than a lack of machines, that the demand
/// summary lists.
const NAMED: usize = 3;

/// The node labels of a pool without a `workload` section.
static NO_LABELS: BTreeMap<String, String> = BTreeMap::new();

/// The GPU count assumed for an unknown instance type until its first machine reports one. Too low
/// a value would launch unneeded machines.
const USUAL_GPUS: u32 = 8;

/// Returns the partition, labels and capacity that determine which work can run on a pool.
pub(super) fn pool_work<'a>(fleet: &FleetState, spec: &'a PoolSpec) -> PoolWork<'a> {
    let workload = spec.workload.as_ref();
    let named = workload.map_or("", |workload| workload.partition.as_str());
    let has_partitions = fleet
        .pool(&spec.name)
        .and_then(|pool| fleet.notifier_of(Some(&pool.name)))
        .is_some_and(|notifier| notifier.slurm.is_some());
    let partition = match named {
        "" if has_partitions => spec.name.as_str(),
        named => named,
    };
    let machines = fleet.instances_in_pool(&spec.name).map(|one: &Arc<Instance>| one.gpu_count);
    let known = machines.max().filter(|gpus| *gpus > 0);
    let of_type = || abstract_type(&spec.instance_type).map(|known| known.gpu_count);
    PoolWork {
        partition,
        node_labels: workload.map_or(&NO_LABELS, |workload| &workload.node_labels),
        gpus_per_node: known.or_else(of_type).unwrap_or(USUAL_GPUS),
        max_nodes: spec.max_nodes,
        free_nodes: spec.max_nodes,
    }
}

/// The number of nodes that a pool must keep, by reason.
struct Occupied {
    busy: u32,
    /// Idle nodes that are cordoned by an operator, or broken with no repair planned.
    held: u32,
    /// Other idle nodes that the scheduler protects from scale-down.
    protected: u32,
}

fn occupied(fleet: &FleetState, pool: &str, view: &SchedulerView) -> Occupied {
    let (mut busy, mut held, mut protected) = (0, 0, 0);
    for node in fleet.nodes_in_pool(pool) {
        let Some(seen) = view.node(node.id.as_str()) else { continue };
        if node.spare_since.is_some() {
            continue;
        }
        // A broken node that will be neither repaired nor replaced counts as unavailable for jobs,
        // so that pending jobs get another machine.
        let stays_broken = node.health.latched
            && fleet.pool_spec(pool).is_some_and(|spec| !spec.auto_replace)
            && fleet.repair(node).is_none();
        if !seen.work.is_empty() {
            busy += 1;
        } else if seen.cordoned_by_others.is_some() || is_by_hand(fleet, node) || stays_broken {
            held += 1;
        } else if seen.protection.is_some() && !node.wants_attention() {
            protected += 1;
        }
    }
    Occupied { busy, held, protected }
}

/// Returns the pending work assigned to this pool. Each job is assigned to only one of the pools
/// that share a scheduler.
fn waiting(fleet: &FleetState, spec: &PoolSpec, view: &SchedulerView) -> navarch_scheduler::Demand {
    let notifier =
        |pool: &PoolSpec| fleet.notifier_of(fleet.pool(&pool.name).map(|pool| &pool.name));
    let follows = |pool: &&PoolSpec| {
        let by_demand = !pool.retiring && pool.autoscaling.as_ref().is_some_and(needs_demand);
        pool.name == spec.name || by_demand && notifier(pool) == notifier(spec)
    };
    let pools: Vec<&PoolSpec> =
        fleet.spec().map_or(&[][..], |spec| &spec.pools).iter().filter(follows).collect();
    let works = pools.iter().map(|pool| {
        let Occupied { busy, held, .. } = occupied(fleet, &pool.name, view);
        let work = pool_work(fleet, pool);
        PoolWork { free_nodes: work.max_nodes.saturating_sub(busy + held), ..work }
    });
    let mut found = demands(&view.snapshot, &works.collect::<Vec<_>>());
    let index = pools.iter().position(|pool| pool.name == spec.name);
    index.map(|index| found.swap_remove(index)).unwrap_or_default()
}

/// Returns how many machines a pool needs: its busy nodes, its idle nodes that cannot accept jobs,
/// and the nodes that pending jobs request. Protected idle nodes are kept, and count toward those
/// requests.
pub(crate) fn demand_of(fleet: &FleetState, spec: &PoolSpec, view: &SchedulerView) -> Demand {
    let waiting = waiting(fleet, spec, view);
    let Occupied { busy, held, protected } = occupied(fleet, &spec.name, view);
    let nodes =
        |count: u32| if count == 1 { "1 node".to_owned() } else { format!("{count} nodes") };
    let mut summary = format!("{}: {} busy", view.name, nodes(busy));
    if held > 0 {
        summary += &format!(", {held} unavailable");
    }
    if protected > 0 {
        summary += &format!(", {protected} idle but protected from scale-down");
    }
    summary += &match waiting.jobs {
        0 => ", no jobs are waiting for machines".to_owned(),
        1 => format!(", 1 job is waiting for {}", nodes(waiting.nodes)),
        jobs => format!(", {jobs} jobs are waiting for {}", nodes(waiting.nodes)),
    };
    let others = waiting.others.iter().take(NAMED);
    let others: Vec<String> = others.map(|(why, count)| format!("{count} for {why}")).collect();
    if !others.is_empty() {
        summary += &format!(" (jobs waiting for other reasons: {})", others.join(", "));
    }
    if waiting.jobs == 0 {
        summary.extend(unserved(fleet, view));
    }
    let nodes = busy.saturating_add(held).saturating_add(waiting.nodes.max(protected));
    Demand { nodes: Some(nodes), figures: summary }
}

/// Describes a pending job that fits no pool. A wrong partition or label would otherwise look like
/// an empty queue.
fn unserved(fleet: &FleetState, view: &SchedulerView) -> Option<String> {
    let mut waiting =
        view.snapshot.waiting.iter().filter(|work| work.not_for_machines.is_none()).peekable();
    waiting.peek()?;
    let pools: Vec<_> = fleet.spec()?.pools.iter().map(|pool| pool_work(fleet, pool)).collect();
    let work = waiting.find(|work| !pools.iter().any(|pool| pool.fits(work)))?;
    let labels: Vec<_> =
        work.node_labels.iter().map(|(name, value)| format!("{name}={value}")).collect();
    Some(match labels.is_empty() {
        true => format!(
            " ({} is waiting in partition {}, but no pool serves that partition: see \
             workload.partition)",
            work.id, work.partition
        ),
        false => format!(
            " ({} requires the node labels {}, but no pool has them: see workload.node_labels)",
            work.id,
            labels.join(",")
        ),
    })
}
