//! Determines the resources of a pool's nodes, and counts its busy, idle and unusable machines.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{
    ConditionSource, FleetState, Instance, LogTime, Node, Occupancy, scales_by_demand,
};
use navarch_proto::fleet::{LearnedShapes, PoolSpec, not_ready::Verdict};
use navarch_provider::{catalogue::abstract_type, drift::Drift};
use navarch_scheduler::{SchedulerNode, learn};

use super::{occupation::Occupation, schedulers::Schedulers, view::SchedulerView};

/// Maximum launch locations per pool for which a node shape (resources, labels, taints) is stored.
const MAX_SHAPES: usize = 16;

/// Returns the Slurm partition of a pool, or an empty string if its scheduler has none.
pub(super) fn partition<'a>(fleet: &FleetState, spec: &'a PoolSpec) -> &'a str {
    let notifier = fleet.pool(&spec.name).and_then(|pool| fleet.notifier_of(Some(&pool.name)));
    match spec.workload.as_ref().map_or("", |workload| workload.partition.as_str()) {
        "" if let Some(one) = spec.external.as_ref().filter(|one| !one.partition.is_empty()) => {
            &one.partition
        }
        "" if notifier.is_some_and(|notifier| notifier.slurm.is_some()) => &spec.name,
        named => named,
    }
}

/// Returns the pool's live instances that have not drifted from its current configuration.
pub(super) fn current_instances<'a>(
    fleet: &'a FleetState,
    pool: &'a str,
) -> Vec<&'a Arc<Instance>> {
    let drift = Drift::current(fleet, pool);
    let is_current =
        |one: &Instance| drift.as_ref().is_none_or(|drift| drift.difference(one).is_none());
    fleet.instances_in_pool(pool).filter(|one| one.is_live() && is_current(one)).collect()
}

/// Returns the GPU count of a pool's machines according to their agents, the provider or the
/// instance type catalog, or 0 if it is unknown.
pub(super) fn gpus_per_node(
    fleet: &FleetState,
    spec: &PoolSpec,
    current: &[&Arc<Instance>],
) -> u32 {
    let gpus = |one: &&Arc<Instance>| {
        fleet
            .node_of_instance(one.id.as_str())
            .map_or(one.gpu_count, |node| fleet.expected_gpus(node))
    };
    let of_type = || abstract_type(&spec.instance_type).map(|known| known.gpu_count);
    current.iter().map(gpus).max().filter(|gpus| *gpus > 0).or_else(of_type).unwrap_or(0)
}

/// Counts of a pool's machines by how they are used, excluding spares.
#[derive(Default)]
pub(super) struct Usage<'a> {
    pub(super) busy: u32,
    /// Idle nodes that are cordoned by an operator, broken with no repair planned, or both
    /// unavailable and protected from scale-down.
    pub(super) held: u32,
    /// Idle nodes that the scheduler has stopped using, with no replacement planned.
    pub(super) unusable: u32,
    /// Other idle nodes that the scheduler protects from scale-down.
    pub(super) protected: u32,
    /// Idle machines in a reservation that a released launch group keeps.
    pub(super) prepaid: u32,
    /// New machines that have registered, and that the scheduler cannot use yet.
    pub(super) joining: u32,
    /// The nodes on which the scheduler could start work now.
    pub(super) idle: Vec<&'a SchedulerNode>,
    /// The machines that are idle, or will be available for work.
    pub(super) present: u32,
}

impl SchedulerView {
    /// Updates a pool's node shapes (resources, labels and taints) from its ready nodes.
    pub(super) fn learn_shapes(
        &self,
        fleet: &FleetState,
        current: &[&Arc<Instance>],
        shapes: &mut LearnedShapes,
    ) {
        let mut by_location = BTreeMap::<_, Vec<_>>::new();
        for instance in current {
            let Some(node) = fleet.node_of_instance(instance.id.as_str()) else { continue };
            let seen = self.node(node.id.as_str()).filter(|seen| self.is_ready(node, seen));
            let Some(shape) = seen.and_then(|seen| seen.shape.as_ref()) else { continue };
            let joined_ms = seen.and_then(|seen| seen.joined_ms).unwrap_or(0);
            let since_ms = joined_ms.min(self.at_ms).max(node.registered_at.as_ms());
            let is_settled = since_ms.saturating_add(fleet.settings().min_ready_ms) <= self.at_ms;
            by_location
                .entry(instance.launch_place().to_string())
                .or_default()
                .push((shape, is_settled));
        }
        for (location, nodes) in by_location {
            let known = shapes.by_location.get(&location);
            let has_room = known.is_some() || shapes.by_location.len() < MAX_SHAPES;
            let shape = learn(known, nodes).filter(|_| has_room);
            shapes.by_location.extend(shape.map(|shape| (location, shape)));
        }
    }

    /// Notes the nodes without a job that another witness finds busy, in the pools that follow their demand.
    pub(super) fn note_occupied(&mut self, fleet: &FleetState, schedulers: &Schedulers) {
        if self.snapshot.waiting.is_empty() {
            return;
        }
        let now = LogTime::from_ms(self.at_ms);
        let occupied = self.matched(fleet).filter(|(node, seen)| {
            seen.work.is_empty()
                && node
                    .pool
                    .as_ref()
                    .and_then(|pool| fleet.pool_spec(pool.as_str()))
                    .is_some_and(scales_by_demand)
                && matches!(schedulers.observe(fleet, node, now).occupancy, Occupancy::Busy(_))
        });
        self.occupied = occupied.map(|(_, seen)| seen.name.clone()).collect();
    }

    fn is_ready(&self, node: &Node, seen: &SchedulerNode) -> bool {
        seen.not_ready.is_none() && !self.not_ready.contains_key(node.id.as_str())
    }

    pub(super) fn usage(&self, fleet: &FleetState, spec: &PoolSpec) -> Usage<'_> {
        let (mut usage, mut spares) = (Usage::default(), 0);
        let stays = |node: &&Arc<Node>| {
            !node.is_gone() && fleet.instance_of(node).is_none_or(|one| one.is_live())
        };
        for node in fleet.nodes_in_pool(&spec.name).filter(stays) {
            if node.spare_since.is_some() {
                spares += 1;
                continue;
            }
            let (seen, not_ready) =
                (self.node(node.id.as_str()), self.not_ready.get(node.id.as_str()));
            let is_cordoned = seen.is_some_and(|seen| {
                seen.cordoned_by_others.is_some()
                    && !(seen.is_cordoned_automatically && not_ready.is_some())
            });
            // A broken node that will be neither repaired nor replaced counts as unavailable for
            // jobs, so that pending jobs get another machine.
            let is_repaired = node.operation().is_some_and(|operation| operation.is_repair());
            let is_stuck = !spec.auto_replace && !is_repaired;
            let is_broken = node.health.latched
                && !node.is_only_held()
                && node.conditions().iter().all(|one| one.source != ConditionSource::Scheduler);
            match (seen, not_ready) {
                (Some(seen), _) if !seen.work.is_empty() => usage.busy += 1,
                _ if is_cordoned || node.operator_hold().is_some() || (is_broken && is_stuck) => {
                    usage.held += 1;
                }
                // A node that failed to join the scheduler still counts as joining, because it is
                // replaced only after its instance is marked as failed, with a backoff.
                (_, Some(one)) if one.is_joining || one.verdict() == Verdict::FailedLaunch => {
                    usage.joining += 1;
                }
                // Nodes that are protected from scale-down count toward demand. Otherwise the
                // target would drop, and a busy node would be removed instead.
                (Some(seen), _) if seen.protection.is_some() => {
                    match not_ready.is_some() || node.wants_attention() {
                        true => {
                            usage.held +=
                                u32::from(!node.awaits_preflight && !node.is_being_checked())
                        }
                        false => usage.protected += 1,
                    }
                }
                (_, Some(_)) => usage.unusable += u32::from(node.operation().is_none()),
                (Some(seen), None) if seen.cordoned_by_us.is_none() && seen.not_ready.is_none() => {
                    usage.idle.push(seen);
                }
                (_, None) => {}
            }
        }
        let pool = fleet.pool(&spec.name);
        for instance in fleet.instances_in_pool(&spec.name) {
            let is_prepaid = pool.is_some_and(|pool| pool.keeps_prepaid(instance));
            usage.prepaid +=
                u32::from(is_prepaid && self.occupation(fleet, instance) < Occupation::Busy);
            usage.busy += u32::from(self.busy_without_agent(fleet, instance).is_some());
        }
        let others = spares + usage.busy + usage.held + usage.unusable + usage.protected;
        usage.present = fleet.pool_counts(&spec.name).size().saturating_sub(others);
        usage
    }
}
