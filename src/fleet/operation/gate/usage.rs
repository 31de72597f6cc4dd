use std::collections::BTreeSet;

use crate::{
    instance::state::InstanceState,
    node::model::Node,
    operation::model::{Cause, Operation, OperationState, Step},
    pool::model::Pool,
    state::FleetState,
    time::{HOUR_MS, LogTime},
};

/// Default percentage of a pool's target that may be out of service concurrently.
const AT_ONCE_PERCENT: u32 = 20;
/// Default percentage of a pool's target that may be replaced per hour.
pub(crate) const PER_HOUR_PERCENT: u32 = 10;

/// What is left of a pool's disruption budget. Each limit is at least one machine.
#[derive(Clone, Copy, Debug)]
pub(super) struct Usage {
    pub(super) at_once: usize,
    /// How many more lost machines may be handled concurrently. They are already down, so only
    /// other lost machines count against this limit.
    pub(super) lost_at_once: usize,
    /// A repair in progress counts, because no limit stops it from becoming a replacement.
    pub(super) per_hour: usize,
    /// How many more machines may be waiting for their owner. Hand-overs are counted apart from
    /// repairs, so that a slow owner does not stop those.
    pub(super) with_owner: usize,
    /// How many more machines may be handed over within the hour.
    pub(super) hand_overs: usize,
    /// The number of nodes that rollouts are working on. Rollouts use only the disruption budget
    /// that repairs leave over, so that they never delay a repair.
    pub(super) planned: usize,
    /// The number of machines by which the pool exceeds its target. See `Gate::surplus`.
    pub(super) surplus: i64,
    /// The number of the pool's nodes that have a fault and are not in maintenance.
    pub(super) faulty: usize,
    /// The number of the pool's nodes that are not terminated.
    pub(super) nodes: usize,
}

impl Usage {
    pub(super) fn of(fleet: &FleetState, pool: &Pool, now: LogTime) -> Self {
        let (name, wanted) = (pool.name.as_str(), fleet.wanted_size(pool));
        // Machines that the cost budget forbids would otherwise block repairs until the month ends.
        let is_held = pool.grown_to < wanted && fleet.is_held_by_applied_cost(name, now);
        let target = if is_held { pool.grown_to } else { wanted };
        let (spec, counts) = (fleet.pool_spec(name), fleet.pool_counts(name));
        let is_member =
            |node: &Node| node.pool.as_ref() == Some(&pool.name) && !fleet.is_leaving(node);
        let standalone = if let Some(members) = fleet.present_members(name) {
            members as usize
        } else if counts.records() as usize >= fleet.node_count_in_pool(name) {
            0
        } else {
            fleet.nodes_in_pool(name).filter(|one| one.instance_id.is_none()).count()
        };
        let part = |percent: Option<u32>, default| {
            let percent = percent.filter(|percent| *percent > 0).unwrap_or(default);
            ((target as usize + standalone) * percent as usize / 100).max(1)
        };
        // A machine that is terminating before its replacement runs also leaves the pool below its
        // target. Taking the larger of the two counts, not their sum, counts the machine once.
        let missing = counts.provisioning
            + counts.pending_registration
            + target.saturating_sub(counts.size());
        // A job can delay a termination for weeks, in which its replacement serves.
        let pending = [InstanceState::Terminating, InstanceState::Failed].into_iter();
        let delayed = pending
            .filter(|_| fleet.records_machines())
            .flat_map(|one| fleet.instances_in_state(one))
            .filter(|one| {
                one.pool == pool.name
                    && fleet
                        .node_of_instance(one.id.as_str())
                        .is_some_and(|node| node.delays_termination())
            });
        let delayed = u32::try_from(delayed.count()).unwrap_or(u32::MAX);
        let going = (counts.terminating + counts.failed_with_machine).saturating_sub(delayed);
        let planned = || fleet.members_in_progress(Some(&pool.name));
        let out = (missing.saturating_sub(counts.being_replaced).max(going) as usize)
            .saturating_sub(planned().filter(|(id, _)| fleet.has_left(id)).count());
        let at_once = part(spec.map(|one| one.replace_at_once_percent), AT_ONCE_PERCENT);
        let per_hour = part(spec.map(|one| one.replace_per_hour_percent), PER_HOUR_PERCENT);
        let replaced = pool.replaced_at.iter().filter(|at| at.plus_ms(HOUR_MS) > now).count();
        let mut usage = Self {
            at_once: at_once.saturating_sub(out),
            lost_at_once: at_once.saturating_sub(out),
            per_hour: per_hour.saturating_sub(fleet.external_pool(name).map_or(replaced, |_| 0)),
            with_owner: at_once,
            hand_overs: per_hour.saturating_sub(replaced),
            planned: planned().count(),
            surplus: i64::from(counts.size()) - i64::from(wanted),
            faulty: 0,
            nodes: counts.running as usize + standalone,
        };
        // A machine can wait at its vendor for weeks.
        let acknowledged: BTreeSet<_> = fleet.acknowledged_nodes(now).collect();
        let is_set_aside = |node: &Node| {
            acknowledged.contains(node.id.as_str())
                && node.operation().is_none_or(|one| one.step() == Some(Step::AwaitOwner))
        };
        for node in fleet.tracked_nodes().filter(|node| is_member(node) && !is_set_aside(node)) {
            usage.add(fleet, node, now);
        }
        usage
    }

    fn add(&mut self, fleet: &FleetState, node: &Node, now: LogTime) {
        self.faulty += usize::from(fleet.counted_fault_since(node, now).is_some());
        let Some(operation) = node.operation() else { return };
        self.surplus -= i64::from(fleet.leaves_unreplaced(node));
        if operation.hand_over.is_some() {
            let is_uncounted = operation.step() == Some(Step::HandOver);
            self.with_owner = self.with_owner.saturating_sub(1);
            self.hand_overs = self.hand_overs.saturating_sub(usize::from(is_uncounted));
        } else if uses_budget(fleet, node, operation, now) {
            self.charge(operation.cause);
        }
    }

    pub(super) fn charge(&mut self, cause: Cause) {
        self.at_once = self.at_once.saturating_sub(1);
        self.per_hour = self.per_hour.saturating_sub(1);
        self.lost_at_once =
            self.lost_at_once.saturating_sub(usize::from(cause == Cause::Unreachable));
    }
}

/// Returns whether an operation counts against its pool's disruption budget. Operations that may
/// wait for days do not count, so that they do not block others.
fn uses_budget(fleet: &FleetState, node: &Node, operation: &Operation, now: LogTime) -> bool {
    let is_long_repair = operation.step() == Some(Step::RepairHost)
        && operation.started_at.is_some_and(|at| at.plus_ms(HOUR_MS) <= now);
    let is_counted = match operation.cause {
        Cause::Fault => node.faults().next().is_some() || operation.has_done(Step::Drain),
        Cause::Unreachable | Cause::Operator => true,
        Cause::Interruption => operation.step() == Some(Step::LaunchReplacement),
        Cause::ScaleDown
        | Cause::Orphan
        | Cause::Preflight
        | Cause::NotJoined
        | Cause::Planned
        | Cause::Check => false,
    };
    let is_stalled = operation.state == OperationState::Blocked
        || operation.step() == Some(Step::HandOver)
        || (operation.cause != Cause::Operator && fleet.is_protected(node, now));
    is_counted && !is_long_repair && !is_stalled && fleet.has_begun(node, operation)
}

impl FleetState {
    /// Returns whether an operation other than a scale-down will terminate the node's machine, and
    /// no replacement has been launched for it.
    pub fn leaves_unreplaced(&self, node: &Node) -> bool {
        let is_unreplaced = self.instance_of(node).is_some_and(|instance| {
            instance.state == InstanceState::Running && !instance.is_being_replaced()
        });
        is_unreplaced
            && node.operation().is_some_and(|operation| {
                operation.goal == Step::Terminate
                    && operation.cause != Cause::ScaleDown
                    && operation.step() != Some(Step::LaunchReplacement)
            })
    }

    /// Returns whether an operation has disrupted its node or launched a machine. Its remaining
    /// steps are then exempt from the disruption budget.
    pub fn has_begun(&self, node: &Node, operation: &Operation) -> bool {
        operation.is_disrupting()
            || operation.has_tried_repair()
            || self.instance_of(node).is_some_and(|instance| instance.is_being_replaced())
    }
}
