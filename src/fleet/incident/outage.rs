//! Decides whether a node is out of service, and why.

use navarch_agent_protocol::machine_checks::{self, JOIN_SCRIPT, Origin};
use navarch_proto::{
    api::{HealthEventType, Incident},
    fleet::{FailureKind, MachineActivity},
};
use navarch_util::truncated;

use super::{ledger::Account, model::IncidentClass};
use crate::{
    health::{
        apply::gpu_records,
        condition::{Condition, ConditionClass},
        model::GPU_DRIVER_CHECK,
    },
    limits::MAX_EVENT_MESSAGE_BYTES,
    node::model::Node,
    operation::{
        apply::steps::is_proven_check,
        model::{Cause, Step, StepResult},
    },
    scheduler::readiness::SCHEDULER_RULE,
    state::FleetState,
    time::LogTime,
};

/// The XIDs that NVIDIA's Kubernetes device plugin skips as application errors
/// (`internal/rm/health.go`).
const APPLICATION_XIDS: [u32; 6] = [13, 31, 43, 45, 68, 109];
const MAX_NAME_BYTES: usize = 64;

/// The reason that a node is out of service now.
pub(super) struct Outage {
    pub(super) class: IncidentClass,
    pub(super) fault: String,
    pub(super) description: String,
    /// When the outage began, if that was before the log entry that shows it.
    pub(super) since: Option<LogTime>,
}

impl Outage {
    fn new(class: IncidentClass, fault: &str, description: &str) -> Self {
        let description = truncated(description, MAX_EVENT_MESSAGE_BYTES).to_owned();
        Self { class, fault: fault.to_owned(), description, since: None }
    }

    fn continued(open: &Incident) -> Self {
        Self::new(IncidentClass::of(open), &open.fault, &open.description)
    }
}

/// Returns a condition's name for grouping, such as `xid-79` or `disk-full`.
pub(super) fn fault_name(condition: &Condition) -> String {
    match condition.event.as_deref().filter(|one| one.event_type() != HealthEventType::Unknown) {
        Some(event) => gpu_records::fault(event.event_type(), event.code).replace(' ', "-"),
        None if condition.rule.is_empty() => "unknown".to_owned(),
        None => truncated(&condition.rule, MAX_NAME_BYTES).to_owned(),
    }
}

pub(super) fn xid(condition: &Condition) -> u32 {
    let event = condition.event.as_deref().filter(|one| one.event_type() == HealthEventType::Xid);
    event.map_or(0, |event| event.code)
}

fn class_of(condition: &Condition, is_maintained: bool) -> IncidentClass {
    let origin = match &*condition.rule {
        GPU_DRIVER_CHECK | SCHEDULER_RULE | JOIN_SCRIPT => Origin::Software,
        check => machine_checks::origin(check),
    };
    match condition.class {
        ConditionClass::Interruption => IncidentClass::Interruption,
        // Work on a machine makes its checks fail, for example when a cable is unplugged.
        _ if is_maintained && condition.event.is_none() => IncidentClass::Maintenance,
        _ if origin == Origin::Software => IncidentClass::Software,
        _ if origin == Origin::Hardware => IncidentClass::Hardware,
        _ if APPLICATION_XIDS.contains(&xid(condition)) => IncidentClass::Application,
        _ if condition.may_be_fault() || condition.is_wrong_values() || condition.is_heat() => {
            IncidentClass::Hardware
        }
        _ => IncidentClass::Software,
    }
}

/// Returns the planned work that keeps jobs off the node, with its start.
fn maintenance(node: &Node) -> Option<(Outage, LogTime)> {
    let outage = |name: &str, reason: &str| Outage::new(IncidentClass::Maintenance, name, reason);
    match node.operation().filter(|one| one.holds_node()) {
        Some(one) if one.cause == Cause::Planned => {
            Some((outage("rollout", &one.reason), one.created_at))
        }
        Some(one) if one.cause == Cause::Operator => {
            Some((outage("requested-repair", &one.reason), one.created_at))
        }
        _ => {
            let by_others = node.scheduler.as_ref().map(|one| &one.cordoned_by_others);
            let reason = node.operator_hold().map(|hold| &hold.reason).or(by_others)?;
            let is_upgrade = node.activity() == MachineActivity::UpgradingDriver;
            let name = if is_upgrade { "driver-upgrade" } else { "cordon" };
            Some((outage(name, reason), node.maintenance_since()?))
        }
    }
}

impl FleetState {
    /// Returns the account that counts the node, whatever its state.
    pub(super) fn group_of(&mut self, node: &Node) -> Account {
        let instance = node.instance_id.as_ref().and_then(|id| self.instances.get(id.as_str()));
        let provider = instance.map_or(&*node.provider, |one| one.provider.as_str());
        Account {
            pool: self.texts.share(node.pool.as_ref().map_or("", |pool| pool.as_str())),
            provider: self.texts.share(provider),
            instance_type: instance.map_or(&node.instance_type, |one| &one.instance_type).clone(),
            ..Account::default()
        }
    }

    /// Returns the time of the node's last logged heartbeat or registration.
    #[doc(hidden)]
    pub fn last_contact(&self, node: &Node) -> LogTime {
        let seen = self.nodes.last_seen(node.number).map(|seen| seen.at);
        seen.unwrap_or_default().max(node.registered_at)
    }

    /// Returns why the node is out of service. Spares, running checks and scale-downs are no
    /// outages. `open` is the node's open incident.
    pub(super) fn outage_of(&self, node: &Node, open: Option<&Incident>) -> Option<Outage> {
        let is_leaving = self.is_leaving(node);
        let is_overdue = self.incidents.silences.contains_key(node.id.as_str());
        if !is_leaving && !node.state(self.is_silent(node, is_overdue)).is_out_of_service() {
            return None;
        }
        let failure = open.filter(|one| IncidentClass::of(one).is_failure());
        let (planned, planned_since) =
            maintenance(node).filter(|_| !node.is_being_removed()).unzip();
        let is_maintained = |one: &Condition| {
            planned_since.is_some_and(|since| one.in_maintenance || since < one.first_seen)
        };
        let holds = |one: &&Condition| one.holds(&self.settings, self.log_time);
        let holding = node.conditions().iter().filter(holds).filter(|one| !one.is_untested());
        let classes = holding.map(|one| (class_of(one, is_maintained(one)), one));
        let worst = classes.rev().max_by_key(|(class, _)| *class);
        let reported = worst
            .filter(|(class, _)| *class != IncidentClass::Maintenance)
            .map(|(class, one)| Outage::new(class, &fault_name(one), &one.message));
        let is_expected = failure.is_none()
            && (planned.is_some() || node.is_interruption_near(&self.settings, self.log_time));
        let silence = match is_leaving {
            true => self.disappearance(node),
            false => self.silence(node),
        };
        let is_repaired = node.operation().is_some_and(|one| match one.cause {
            Cause::Fault | Cause::Unreachable | Cause::Interruption => one.holds_node(),
            cause => cause == Cause::Operator,
        });
        let unusable = unusable(node).filter(|_| planned.is_none() && !is_leaving);
        // A node does not recover because it is chosen for removal.
        let is_removed_unusable = self.records_machines()
            && planned.is_none()
            && unusable.is_none()
            && node.unusable().is_some()
            && open.is_some_and(|one| one.fault == SCHEDULER_RULE);
        // An outage lasts until its repair is verified and tested, and the scheduler can use the node again.
        let continued = open
            .filter(|_| {
                is_leaving
                    || is_repaired
                    || node.test_hold().is_some()
                    || is_removed_unusable
                    || (unusable.is_some() && failure.is_some())
            })
            .map(Outage::continued);
        let unusable = unusable.filter(|_| silence.is_none() && continued.is_none());
        let own = [planned, self.failed_preflight(node)].map(|one| one.filter(|_| !is_leaving));
        // A fault matters for as long as a job keeps the machine.
        let reported = reported.filter(|_| !is_leaving || node.delays_termination());
        let silence = silence.filter(|_| !is_expected);
        let all = own.into_iter().chain([reported, unusable, silence, continued]);
        let worst = all.flatten().max_by_key(|one| one.class)?;
        // All of an incident's failures count under the first one.
        Some(failure.filter(|_| worst.class.is_failure()).map_or(worst, Outage::continued))
    }

    /// A check that is not known to work says nothing about the hardware.
    fn failed_preflight(&self, node: &Node) -> Option<Outage> {
        let operation = node.operation()?;
        let mut done = operation.done.iter();
        let check =
            done.find(|one| one.step == Step::Preflight && one.result == StepResult::Failed)?;
        let class = match is_proven_check(self, node, operation) {
            true => IncidentClass::Hardware,
            false => IncidentClass::Software,
        };
        let text =
            format!("preflight check {} failed: {}", operation.preflight_check, check.message);
        Some(Outage::new(class, "preflight-failed", &text))
    }

    fn silence(&self, node: &Node) -> Option<Outage> {
        let outage = match self.incidents.silences.get(node.id.as_str()) {
            Some(one) if !one.confirmation.is_empty() => {
                Outage::new(self.class_when_down(node), "unreachable", &one.confirmation)
            }
            None if !node.is_lost() && !self.is_in_outage(node) => return None,
            _ => Outage::new(
                IncidentClass::Unobserved,
                "agent-silent",
                "the agent sends no heartbeats, and nothing confirms that the machine is down",
            ),
        };
        Some(Outage { since: Some(self.last_contact(node)), ..outage })
    }

    /// A spot machine can be reclaimed before its agent has reported the notice.
    fn class_when_down(&self, node: &Node) -> IncidentClass {
        match self.instance_of(node).is_some_and(|one| one.billed_as().1 == "spot") {
            true => IncidentClass::Interruption,
            false => IncidentClass::Unreachable,
        }
    }

    /// Returns the outage of a machine that its provider has terminated without a request.
    fn disappearance(&self, node: &Node) -> Option<Outage> {
        let instance = self.instance_of(node)?;
        let class = self.class_when_down(node);
        matches!(instance.failure, FailureKind::Vanished | FailureKind::Ended).then(|| Outage {
            since: Some(self.last_contact(node)),
            ..Outage::new(class, "machine-gone", &instance.status_message)
        })
    }
}

/// Returns why the scheduler starts no jobs on a node that it has used before.
fn unusable(node: &Node) -> Option<Outage> {
    let is_removed = node.is_being_removed()
        || node
            .operation()
            .is_some_and(|one| matches!(one.cause, Cause::ScaleDown | Cause::Orphan));
    let status = node.scheduler.as_ref().filter(|_| !node.is_joining() && !is_removed)?;
    let cordon = Some(&*status.cordoned_by_others).filter(|reason| !reason.is_empty());
    let reason = node.unusable().map(|one| one.reason.as_str()).or(cordon)?;
    Some(Outage::new(IncidentClass::Software, SCHEDULER_RULE, reason))
}
