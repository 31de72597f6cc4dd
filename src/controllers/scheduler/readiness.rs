//! Finds the nodes that their scheduler cannot use, and decides whether each counts as a failed
//! launch or as faulty.

use std::collections::{BTreeMap, BTreeSet};

use navarch_agent_protocol::machine_checks::JOIN_SCRIPT;
use navarch_fleet::{
    Cause, ConditionSource, FleetState, INSTANCE_LABEL, LogTime, Node, Presence, Step,
};
use navarch_proto::fleet::{NotReady, NotifierSpec, not_ready::Verdict};
use navarch_scheduler::SchedulerNode;

use super::{
    automatic_cordons::is_obsolete,
    view::{PluginState, SchedulerView},
};
use crate::reasons::truncate_reason;

/// How long the leader must continuously see a node as not ready before it acts, unless the join
/// timeout is shorter. This is a grace period after a scheduler outage, a reboot or maintenance.
const OBSERVED_MS: u64 = 300_000;

/// The time since which the leader has continuously seen each node as not ready, by node ID.
pub(super) type Observed = BTreeMap<String, u64>;

/// The IDs of the nodes that have joined the scheduler, unless the fleet state records that.
pub(super) type Joined = BTreeSet<String>;

/// Returns whether the node's machine was launched for an instance, but belongs to none.
fn is_orphan(node: &Node) -> bool {
    node.instance_id.is_none()
        && node.inventory().metadata.is_some_and(|one| one.labels.contains_key(INSTANCE_LABEL))
}

impl SchedulerView {
    /// Updates `self.joined` with the nodes that the scheduler can use, and their replacements.
    pub(super) fn note_joined(&mut self, fleet: &FleetState, earlier: &Joined) {
        let is_usable = |node: &Node| {
            self.fault(fleet, node).or_else(|| self.odd_taint(node)).is_none()
                || self.was_in_use(node)
        };
        let listed = self.indexes.keys().filter_map(|id| fleet.node(id));
        let known = earlier.iter().filter_map(|id| fleet.node(id));
        let new = listed.filter(|node| !node.has_joined_scheduler() && is_usable(node));
        let unrecorded = known.filter(|node| !node.has_joined_scheduler()).chain(new);
        let mut joined: Joined = unrecorded.map(|node| node.id.to_string()).collect();
        // The state machine passes a recorded join on to a replacement by itself.
        if !joined.is_empty() {
            let is_known = |node: &Node| joined.contains(node.id.as_str());
            let others =
                fleet.nodes().filter(|node| !node.has_joined_scheduler() && !is_known(node));
            let heirs: Vec<_> =
                others.filter(|node| fleet.predecessors(node).any(|old| is_known(old))).collect();
            joined.extend(heirs.into_iter().map(|node| node.id.to_string()));
        }
        self.joined = joined;
    }

    /// Returns whether the scheduler evidently used the node before Navarch first saw it broken.
    fn was_in_use(&self, node: &Node) -> bool {
        let is_repaired = node.operation().is_some_and(|one| one.goal.repair().is_some());
        // An orphan has no instance either, but may never have joined.
        let is_foreign = || node.instance_id.is_none() && !is_orphan(node);
        self.node(node.id.as_str())
            .is_some_and(|seen| seen.is_cordoned_automatically || seen.gpu_clients.withheld > 0)
            && (is_repaired || is_foreign())
    }

    /// Returns whether the scheduler is expected to use the node.
    fn expects(&self, fleet: &FleetState, node: &Node) -> bool {
        let is_running = match fleet.instance_of(node) {
            Some(instance) => instance.is_live(),
            None => !node.is_gone(),
        };
        let belongs = match node.pool.is_none() && is_orphan(node) {
            // A verification that waits for the scheduler would keep an orphan from being removed.
            true => !node.is_being_verified(),
            false => {
                fleet.join_timeout_ms(node).is_some()
                    || node.has_joined_scheduler()
                    || node.unusable().is_some()
                    || self.joined.contains(node.id.as_str())
            }
        };
        is_running && belongs
    }

    /// Records which nodes the scheduler `spec` cannot use, why, and since when.
    pub(super) fn assess_readiness(
        &mut self,
        fleet: &FleetState,
        spec: &NotifierSpec,
        observed: &mut Observed,
    ) {
        let before = std::mem::take(observed);
        let nodes =
            fleet.nodes().filter(|node| fleet.notifier_of(node.pool.as_ref()) == Some(spec));
        for node in nodes {
            let (id, known) = (node.id.as_str(), node.unusable());
            if !self.expects(fleet, node) {
                // The verdict still holds if the termination is withdrawn.
                let may_return = fleet.instance_of(node).is_some_and(|one| one.is_revocable);
                if let Some(known) = known.filter(|_| may_return && !node.is_gone()) {
                    self.not_ready.insert(id.to_owned(), known.clone());
                }
                continue;
            }
            // This poll began before the node registered or its machine was changed.
            if let Some(known) = known.filter(|known| known.since_ms > self.at_ms) {
                self.not_ready.insert(id.to_owned(), known.clone());
                continue;
            }
            let timeout_ms = fleet.scheduler_wait_ms(node);
            let fault = self.fault(fleet, node);
            let is_fault = fault.is_some();
            // A team's taint says nothing about the result of a repair.
            let taint =
                || self.odd_taint(node).filter(|_| !node.is_being_verified() || node.is_joining());
            let Some(reason) = fault.or_else(taint) else { continue };
            let is_busy = self.node(id).is_some_and(|seen| !seen.work.is_empty());
            let mut not_ready = NotReady {
                reason: truncate_reason(with_join_failure(node, reason)),
                since_ms: known.map_or(self.at_ms, |known| known.since_ms),
                is_joining: !is_busy && known.is_some_and(|known| known.is_joining),
                ..NotReady::default()
            };
            not_ready.is_set_aside = !is_fault && !not_ready.is_joining && fleet.records_machines();
            let is_reserved = self.node(id).is_some_and(|seen| seen.maintenance.is_some());
            if is_reserved || is_outage_expected(fleet, node) {
                if known.is_none() {
                    continue;
                }
                // A node stays marked as faulty during maintenance or another expected outage.
                let verdict = known.map(NotReady::verdict).filter(|one| *one == Verdict::Fault);
                not_ready.set_verdict(verdict.unwrap_or_default());
            } else if self.plugins.contains_key(id) {
                // The machine is not judged before its device plugin has had a fresh start.
                not_ready.set_verdict(known.map(NotReady::verdict).unwrap_or_default());
            } else if !is_busy && is_fault {
                let observed_ms = before.get(id).copied().unwrap_or(self.at_ms);
                observed.insert(id.to_owned(), observed_ms);
                let due_ms = not_ready.since_ms.saturating_add(timeout_ms);
                let due_ms = due_ms.max(observed_ms.saturating_add(OBSERVED_MS.min(timeout_ms)));
                let is_due = due_ms <= self.at_ms
                    || known.is_some_and(|one| one.verdict() != Verdict::Unspecified);
                let verdict = self.verdict(fleet, node, &not_ready, is_due);
                not_ready.set_verdict(verdict);
            }
            self.not_ready.insert(id.to_owned(), not_ready);
        }
    }

    /// Describes a taint that keeps the jobs of the node's pool off it.
    fn odd_taint(&self, node: &Node) -> Option<String> {
        let id = node.id.as_str();
        let (key, name) = (self.odd_taints.get(id)?, &self.node(id)?.name);
        Some(format!(
            "node {name} has the taint {key}, which most nodes of its pool lack and no job tolerates"
        ))
    }

    /// Returns why the scheduler cannot use a node, if the machine may be the cause, so that a repair
    /// could help.
    fn fault(&self, fleet: &FleetState, node: &Node) -> Option<String> {
        let scheduler = self.name;
        let Some(seen) = self.node(node.id.as_str()) else {
            let alias = self
                .alias(fleet, node)
                .map(|seen| format!(", unless it is the busy node {}", seen.name));
            let alias = alias.unwrap_or_default();
            return Some(format!("{scheduler} has no node that matches the machine{alias}"));
        };
        let (name, expected) = (&seen.name, fleet.expected_gpus(node));
        let (plugin, clients) = (self.plugins.get(node.id.as_str()), &seen.gpu_clients);
        match (&seen.not_ready, seen.gpus) {
            (Some(why), _) => Some(format!("{scheduler} cannot use node {name}: {why}")),
            _ if plugin == Some(&PluginState::KeptOut) => None,
            (None, Some(gpus)) if gpus < expected => {
                Some(format!("{scheduler} offers {gpus} of the {expected} GPUs of node {name}"))
            }
            _ if clients.withheld > 0
                && (clients.plugin.is_some() || node.unusable().is_some()) =>
            {
                Some(format!("{scheduler} does not offer all GPU shares of node {name}"))
            }
            (None, _) => {
                plugin.map(|_| format!("the device plugin of node {name} has not started"))
            }
        }
    }

    /// Decides whether an idle node that is not ready counts as a failed launch, as faulty, or as
    /// neither. `is_due` is whether its timeout for becoming ready has expired.
    fn verdict(
        &self,
        fleet: &FleetState,
        node: &Node,
        not_ready: &NotReady,
        is_due: bool,
    ) -> Verdict {
        if fleet.enforced_join_timeout_ms(node).is_none() {
            // Such a node is never repaired or terminated for this. A verdict only ends the wait
            // of a rollout.
            let is_verified = node.operation().is_some_and(|operation| {
                operation.cause == Cause::Planned && operation.step() == Some(Step::Verify)
            });
            return if is_due && is_verified { Verdict::Fault } else { Verdict::Unspecified };
        }
        let ready_at =
            fleet.instance_of(node).filter(|one| !one.adopted).and_then(|one| one.ready_at);
        let new_until_ms =
            ready_at.zip(fleet.join_timeout_ms(node)).map(|(at, ms)| at.plus_ms(ms).as_ms());
        let is_new = not_ready.is_joining || new_until_ms.is_some_and(|ms| not_ready.since_ms < ms);
        // A new node that Slurm has drained fails at once, because Slurm never resumes it unaided.
        // A health check may, and a repair of the fault that it has found does.
        let is_rejected = |seen: &SchedulerNode| {
            seen.is_cordoned_automatically
                && seen.is_responding
                && !seen.liftable.is_some_and(|one| one.is_from_check || node.is_being_verified())
                && !is_obsolete(fleet, node, seen, LogTime::from_ms(self.at_ms))
        };
        match self.node(node.id.as_str()) {
            Some(seen) if is_new && is_rejected(seen) => Verdict::FailedLaunch,
            _ if !is_due => Verdict::Unspecified,
            Some(_) if not_ready.is_joining => Verdict::FailedLaunch,
            Some(_) => Verdict::Fault,
            None if not_ready.is_joining && self.alias(fleet, node).is_none() => {
                Verdict::FailedLaunch
            }
            None => Verdict::Unspecified,
        }
    }

    /// Returns a busy scheduler node that may be this machine under a name that Navarch does not
    /// recognize. Nodes that lack the expected GPUs or have another pool's labels are excluded.
    fn alias(&self, fleet: &FleetState, node: &Node) -> Option<&SchedulerNode> {
        let spec = fleet.pool_spec(node.pool.as_ref()?.as_str())?;
        let labels = || spec.workload.iter().flat_map(|workload| &workload.node_labels);
        let is_other = |seen: &SchedulerNode| {
            (seen.gpus == Some(0) && fleet.expected_gpus(node) > 0)
                || labels()
                    .any(|(name, value)| seen.labels.get(name).is_some_and(|own| own != value))
        };
        let of_pool = self.unmatched_busy_node(fleet, node);
        of_pool.or_else(|| self.possible_aliases(fleet, node).find(|seen| !is_other(seen)))
    }
}

/// Adds the failure of the node's join script to `reason`, which outlives the machine.
fn with_join_failure(node: &Node, reason: String) -> String {
    match node.conditions().iter().find(|one| &*one.rule == JOIN_SCRIPT) {
        Some(failure) => format!("{reason} ({})", failure.message),
        None => reason,
    }
}

/// Returns whether the node is expected to be not ready, because it is silent, in maintenance, or in
/// an operation that is unrelated to its readiness and has not reached its verification.
fn is_outage_expected(fleet: &FleetState, node: &Node) -> bool {
    let is_own = |cause| match cause {
        Cause::NotJoined | Cause::ScaleDown => true,
        Cause::Fault => node.faults().any(|one| one.source == ConditionSource::Scheduler),
        _ => false,
    };
    // An operator's repair, and its verification, also run during maintenance.
    let is_verified = node.is_being_verified();
    fleet.presence(node, false) != Presence::Up
        || (node.maintenance_since().is_some() && !is_verified)
        || node.operation().is_some_and(|one| !is_own(one.cause) && !is_verified)
}
