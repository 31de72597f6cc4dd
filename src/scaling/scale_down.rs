//! Plans a pool's scale-down. The controller executes this plan, and the API reports it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_analysis::incident_text;
use navarch_fleet::{
    Cause, Condition, ConditionClass, FleetState, Instance, InstanceState, LogTime, Node, Pool,
    Presence,
};
use navarch_proto::fleet::listing::State;
use navarch_store::liveness::Liveness;
use navarch_util::plural;

use crate::{
    spare_choice::spread_spares,
    surplus::{removal_order, surplus},
};

/// What a scale-down may remove, according to the replicated state and the heartbeats. A scheduler
/// can still reorder or protect the candidates.
#[derive(Default)]
pub struct ScaleDownPlan<'a> {
    /// The machines that may be removed, in order of preference.
    pub candidates: Vec<&'a Instance>,
    /// The machines that keep serving, in the same order. Their GPUs are in use, and no workload
    /// system would keep new work away, so their drains might never end.
    pub serving: Vec<&'a Instance>,
    /// How many of the candidates the pool does not need.
    pub count: usize,
    /// How many surplus machines are already being removed for a reason other than scale-down.
    pub leaving: usize,
    /// Whether any machine was excluded from the candidates because it is under maintenance.
    pub has_protected: bool,
    /// A node from a restored snapshot that has neither sent a heartbeat since nor been marked as
    /// lost. Its machine may be gone, and its replacement would then look like a surplus, so nothing
    /// may be removed yet.
    pub awaited: Option<&'a Node>,
    /// The instances whose nodes have sent no heartbeat since a restore, or are about to be lost.
    silent: BTreeSet<&'a str>,
    /// The instances that are draining because their cloud is about to take them away.
    reclaimed: BTreeSet<&'a str>,
    /// The instances that are drained for a fault anyway.
    broken: BTreeSet<&'a str>,
    /// The instances that are paid for in advance, and so go last.
    prepaid: BTreeSet<&'a str>,
    /// The instances that have GPU processes, and whether those were active recently.
    processes: BTreeMap<&'a str, bool>,
}

impl<'a> ScaleDownPlan<'a> {
    /// Plans the scale-down of a pool to its current target.
    pub fn of(fleet: &'a FleetState, liveness: &Liveness, pool: &Pool, now: LogTime) -> Self {
        let is_protected = |node: &Node| fleet.is_protected_from_scale_down(node, now);
        Self::new(fleet, liveness, pool.name.as_str(), pool.target, now, is_protected)
    }

    /// Plans the scale-down to a `target` size that an operator requests. If the request lowers the
    /// pool's target, even nodes in maintenance may be removed.
    pub fn requested(fleet: &'a FleetState, liveness: &Liveness, pool: &str, target: u32) -> Self {
        let is_lower = fleet.pool(pool).is_some_and(|pool| target < pool.target);
        let is_protected =
            |node: &Node| !is_lower && fleet.is_protected_from_scale_down(node, fleet.log_time());
        Self::new(fleet, liveness, pool, target, fleet.log_time(), is_protected)
    }

    fn new(
        fleet: &'a FleetState,
        liveness: &Liveness,
        pool: &str,
        target: u32,
        now: LogTime,
        is_protected: impl Fn(&Node) -> bool,
    ) -> Self {
        let (mut plan, mut surplus) = (Self::default(), surplus(fleet, pool, target));
        if surplus == 0 {
            return plan;
        }
        for (instance, node) in unconfirmed(fleet, liveness, pool) {
            plan.silent.insert(instance.id.as_str());
            if !node.is_lost() {
                plan.awaited.get_or_insert(node);
            } else if is_protected(node) && !is_listed_since_restore(fleet, instance) {
                // A lost node in maintenance cannot be removed, but its machine is probably gone.
                // Count it as removed, so that scale-down does not remove a working machine
                // instead.
                surplus = surplus.saturating_sub(1);
            }
        }
        plan.count = fleet.gate(fleet.log_time()).removable(pool, surplus);
        plan.leaving = surplus - plan.count;
        let last_seen = |node: &Node| liveness.last_seen(fleet, node.number);
        let machines = removal_order(fleet, pool, target, last_seen);
        for instance in without_future_spares(fleet, pool, target, machines) {
            let is_active = has_active_processes(fleet, liveness, instance);
            if let Some(is_active) = is_active {
                plan.processes.insert(instance.id.as_str(), is_active);
            }
            let node = fleet.node_of_instance(instance.id.as_str());
            if node.is_some_and(|node| may_be_gone(fleet, liveness, node, now)) {
                plan.silent.insert(instance.id.as_str());
            }
            if node.is_some_and(|node| is_being_reclaimed(node)) {
                plan.reclaimed.insert(instance.id.as_str());
            }
            if node.is_some_and(|node| is_broken(fleet, node, now)) {
                plan.broken.insert(instance.id.as_str());
            }
            if fleet.pool(pool).is_some_and(|pool| pool.keeps_prepaid(instance)) {
                plan.prepaid.insert(instance.id.as_str());
            }
            match node {
                Some(node) if fleet.leaves_unreplaced(node) => {}
                Some(node) if fleet.is_in_outage(node) && !fleet.is_retiring(pool) => {}
                Some(node) if is_protected(node) => plan.has_protected = true,
                Some(node) if is_active == Some(true) && keeps_serving(fleet, node) => {
                    plan.serving.push(instance);
                }
                _ => plan.candidates.push(instance),
            }
        }
        plan
    }

    /// Returns whether the instance's silence has not been explained yet. Such machines are removed
    /// first.
    pub fn may_be_gone(&self, instance: &Instance) -> bool {
        self.silent.contains(instance.id.as_str())
    }

    /// Returns the key that orders candidates before their work does: first the machines that the
    /// cloud is taking, then those that may be gone, then the broken ones, and last the busy and the
    /// prepaid ones.
    pub fn precedence(&self, instance: &Instance, is_busy: bool) -> [bool; 4] {
        let id = instance.id.as_str();
        let is_there = is_busy || !self.may_be_gone(instance);
        let is_wanted = is_busy || self.prepaid.contains(id);
        [!self.reclaimed.contains(id), is_there, !self.broken.contains(id), is_wanted]
    }

    /// Returns whether a candidate's GPU processes were active recently, or `None` if it has none.
    pub fn has_active_processes(&self, instance: &Instance) -> Option<bool> {
        self.processes.get(instance.id.as_str()).copied()
    }

    /// Says how many surplus machines keep serving, what they cost, and which key removes them.
    pub fn why_kept(&self, fleet: &FleetState) -> Option<String> {
        let count = self.count.saturating_sub(self.candidates.len()).min(self.serving.len());
        let kept = Some(&self.serving[..count]).filter(|kept| !kept.is_empty())?;
        let prices: Option<Vec<_>> = kept.iter().map(|one| fleet.price_of(one)).collect();
        let cost = prices.map_or("an unknown cost".to_owned(), |prices| {
            let bound = if prices.iter().any(|one| one.is_upper_bound) { "up to " } else { "" };
            let dollars = prices.iter().map(|one| one.per_hour).sum();
            format!("a cost of {bound}{} per hour", incident_text::cost(Some(dollars)))
        });
        Some(format!(
            "{count} surplus {} serving at {cost}, until {} GPUs have been idle for 10 minutes; \
             `scheduler.ignore_gpu_processes: true` removes machines despite their work",
            plural(count, "machine keeps", "machines keep"),
            plural(count, "its", "their"),
        ))
    }

    /// Returns the machines that are removed unless a workload system objects.
    pub fn removals(&self) -> Vec<&'a Instance> {
        let mut removals = self.candidates.clone();
        removals.sort_by_key(|one| {
            let is_active = self.has_active_processes(one);
            (self.precedence(one, is_active == Some(true)), is_active)
        });
        removals.truncate(self.count);
        removals
    }
}

/// Leaves out the machines that become the spares which the pool lacks at `target`.
fn without_future_spares<'a>(
    fleet: &'a FleetState,
    pool: &str,
    target: u32,
    mut machines: Vec<&'a Arc<Instance>>,
) -> Vec<&'a Arc<Instance>> {
    let wanted = fleet.wanted_spares(pool, target) as usize;
    let lacking = wanted.saturating_sub(fleet.ready_spares(pool).count());
    if lacking == 0 {
        return machines;
    }
    let mut preferred = machines.clone();
    spread_spares(fleet, pool, &mut preferred);
    let nodes = preferred.iter().filter_map(|one| fleet.node_of_instance(one.id.as_str()));
    let serving: Vec<_> =
        nodes.filter(|node| fleet.is_serving(node) && !node.wants_attention()).collect();
    let count = lacking.min(serving.len().saturating_sub(target as usize));
    let may_become_spare = fleet.may_become_spare(pool);
    let spares = serving.into_iter().filter(|node| may_become_spare(node)).take(count);
    let spares: BTreeSet<_> = spares.filter_map(|node| node.instance_id.as_ref()).collect();
    machines.retain(|one| !spares.contains(&one.id));
    machines
}

/// Returns whether a machine's GPU processes were active recently, or `None` if none count as work.
fn has_active_processes(fleet: &FleetState, liveness: &Liveness, one: &Instance) -> Option<bool> {
    let node = fleet.node_of_instance(one.id.as_str()).filter(|node| !node.is_lost())?;
    let is_work = fleet.counts_gpu_processes(node) || fleet.is_judged_by_utilization(node);
    let Some((report, _)) = liveness.gpu_use(fleet, node) else {
        // A new leader has no report yet.
        return (is_work && fleet.last_seen(node.number)?.utilization? > 0).then_some(true);
    };
    (report.in_use && is_work).then(|| !fleet.are_processes_idle(node, &report))
}

/// Returns whether a surplus machine stays in service while it has work.
fn keeps_serving(fleet: &FleetState, node: &Node) -> bool {
    !fleet.has_workload_system(node)
        && !node.health.latched
        && node.operator_hold().is_none()
        && !node.pool.as_ref().is_some_and(|pool| fleet.is_retiring(pool.as_str()))
}

/// Returns whether a node has a fault for which it is drained anyway.
fn is_broken(fleet: &FleetState, node: &Node, now: LogTime) -> bool {
    node.health.latched
        && node.operation().is_some()
        && node.maintenance_since().is_none()
        && fleet.stopped_by(node, now).is_none()
}

/// Returns whether a node is draining because its cloud is about to take its machine away.
fn is_being_reclaimed(node: &Node) -> bool {
    let is_final = |one: &Condition| one.class == ConditionClass::Interruption && !one.is_reboot;
    node.operation().is_some_and(|one| one.cause == Cause::Interruption && one.drain.is_some())
        && node.conditions().iter().any(is_final)
}

/// Returns whether a node's machine is missing, or is silent and nothing has been done about that yet.
fn may_be_gone(fleet: &FleetState, liveness: &Liveness, node: &Node, now: LogTime) -> bool {
    let is_overdue = liveness.last_seen(fleet, node.number).is_some()
        && liveness.has_timed_out(fleet, node, now.as_ms());
    match fleet.presence(node, is_overdue) {
        Presence::Up => false,
        Presence::Silent | Presence::Off => {
            is_overdue && !node.is_lost() && node.operation().is_none()
        }
        Presence::Gone => true,
    }
}

/// Returns whether the provider has shown that the machine of a silent node still exists.
fn is_listed_since_restore(fleet: &FleetState, instance: &Instance) -> bool {
    instance
        .listing
        .is_some_and(|one| one.state() != State::Missing && fleet.restored_ms() <= one.at_ms)
}

/// Returns a pool's running instances whose nodes have sent no heartbeat since a restore.
fn unconfirmed<'a>(
    fleet: &'a FleetState,
    liveness: &Liveness,
    pool: &str,
) -> Vec<(&'a Instance, &'a Node)> {
    if fleet.restored_ms() == 0 {
        return Vec::new();
    }
    let running = fleet.instances_in_pool(pool).filter(|one| one.state == InstanceState::Running);
    let with_nodes =
        running.filter_map(|one| Some((&**one, &**fleet.node_of_instance(one.id.as_str())?)));
    let is_silent = |node: &Node| {
        liveness.last_seen_ms(fleet, node.number).max(node.registered_at.as_ms())
            < fleet.restored_ms()
    };
    with_nodes.filter(|(_, node)| is_silent(node)).collect()
}
