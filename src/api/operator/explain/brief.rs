//! The short explanation of a node, which says each thing once: what is wrong, what Navarch is
//! doing, until when, and what an operator can do.

use navarch_analysis::{
    Decision, Problem, ProblemKind, Remedy, dead_work_permission, decide, operation_info,
};
use navarch_fleet::{FleetState, LogTime, Mode, Node, NodeState, shell_command};
use navarch_proto::api::{Finding, FleetEvent, HealthStatus, NodeBrief, OperationInfo};

use super::{
    lines::{breakers, finding, log_time, relative_to},
    operation::{later_steps, why_no_operation},
};
use crate::{durations::relative, sentences, shown_clauses::ShownClauses};

/// The maximum number of events.
const MAX_EVENTS: usize = 6;

/// What the full explanation of a node has found.
pub(super) struct Facts<'a> {
    pub(super) fleet: &'a FleetState,
    pub(super) node: &'a Node,
    pub(super) state: NodeState,
    /// The main reason for the node's state.
    pub(super) why: &'a str,
    pub(super) problems: &'a [Problem],
    pub(super) findings: &'a [Finding],
    pub(super) now: LogTime,
}

impl Facts<'_> {
    pub(super) fn brief(&self) -> NodeBrief {
        let Self { fleet, node, now, .. } = *self;
        let fault = node.health.description();
        let is_faulty = self.state == NodeState::Unhealthy && !fault.is_empty();
        let cause = if is_faulty { &fault } else { self.why };
        let mut clauses =
            if is_faulty { ShownClauses::fault_of(node) } else { ShownClauses::default() };
        clauses.add(cause);
        let messages = node.conditions().iter().map(|one| &*one.message);
        let reasons = node.operation().map(|one| &*one.reason).into_iter().chain(messages);
        reasons.filter(|part| cause.contains(part)).for_each(|part| clauses.add(part));
        let info = node.operation().map(|one| operation_info(fleet, one, &mut fleet.gate(now)));
        if let Some(restriction) = fleet.restriction(node).filter(|_| info.is_some()) {
            clauses.add(&restriction.to_string());
        }
        let advice = self.advice().map(|text| clauses.once(&text));
        if let Some(restriction) = fleet.restriction(node).filter(|_| advice.is_some()) {
            clauses.once(&restriction.with_remedy(Mode::Repair));
        }
        if advice.as_ref() == Some(&Remedy::EndMaintenance(node.id.clone()).to_string()) {
            clauses.add(&format!("`navarch uncordon {}` ends it", node.id));
        }
        let doing = match &info {
            Some(info) => Some(self.doing(info, &mut clauses)),
            None => why_no_operation(fleet, node, now).map(|why| format!("nothing: {why}")),
        };
        let open = fleet.stopped_by(node, now).filter(|_| self.state.is_failed());
        let breaker = breakers(fleet, open.map(|(key, _)| key), now).pop();
        let doing = doing.or_else(|| Some(clauses.once(&breaker?.text)));
        let mut answers = Vec::from_iter(doing.map(|text| finding("doing", text)));
        answers.extend(
            info.map(|info| finding("until", until(&info, self.dead_jobs_leave_at(), now))),
        );
        answers.extend(self.problems.iter().map(|one| finding("problem", clauses.once(&one.text))));
        answers.extend(advice.map(|text| finding("you can", text)));
        answers.extend(self.alert());
        answers.retain(|one| !one.text.is_empty());
        let details = self.details(&clauses);
        NodeBrief { cause: sentences::reworded(cause), answers, details, ..NodeBrief::default() }
    }

    fn details(&self, clauses: &ShownClauses) -> Vec<Finding> {
        let details = self.findings.iter().filter(|one| self.adds_to_answers(one));
        let incident = self.fleet.open_incident_id(self.node.id.as_str());
        details
            .map(|one| finding(&one.topic, clauses.without(&one.text)))
            .chain([finding("location", self.node.path())])
            .chain(incident.map(|id| finding("incident", id.to_string())))
            .filter(|one| !one.text.is_empty())
            .collect()
    }

    fn doing(&self, info: &OperationInfo, clauses: &mut ShownClauses) -> String {
        let message = Some(clauses.once(&info.message)).filter(|text| !text.is_empty());
        let message = message.unwrap_or_else(|| info.message.clone());
        // The message of an operation that the mode stops lists all steps.
        if self.is_withheld() && info.state == "waiting" {
            return message;
        }
        let step = Some(&info.step).filter(|step| !message.starts_with(*step));
        let step = step.map(|step| format!("{step}: ")).unwrap_or_default();
        let later = later_steps(info).map(|steps| format!("; then {steps}")).unwrap_or_default();
        format!("{step}{message}{later}")
    }

    /// Returns when the jobs on a stopped GPU are evicted, if that is still to come.
    fn dead_jobs_leave_at(&self) -> Option<LogTime> {
        self.node.scheduling_state.unfinished_drain()?;
        let permission = dead_work_permission(&mut self.fleet.gate(self.now), self.node)?;
        Some(permission.deadline()).filter(|at| self.now < *at)
    }

    /// Says who has acknowledged the node's own problem, or how to do that.
    fn alert(&self) -> Option<Finding> {
        let problem = self.problems.iter().find(|one| one.subject.starts_with("node/"))?;
        let text = match &problem.acknowledgment {
            Some(one) => {
                let end = relative(LogTime::from_ms(one.until_ms), self.now);
                let by =
                    (!one.actor.is_empty()).then(|| format!(" by {}: {}", one.actor, one.reason));
                format!("acknowledged{}; that expires {end}", by.unwrap_or_default())
            }
            None if problem.is_hidden => return None,
            None => {
                let command = shell_command("acknowledge --reason TEXT", self.node.id.as_str());
                format!("{}; `{command}` silences it for a day", problem.severity().name())
            }
        };
        Some(finding("alert", text))
    }

    /// Returns whether a mode keeps the node's operation from running.
    fn is_withheld(&self) -> bool {
        let is_waiting = self.node.operation().is_some_and(|one| one.started_at.is_none());
        is_waiting && self.fleet.restriction(self.node).is_some()
    }

    /// Returns what an operator can do, unless the text of a problem already says that.
    fn advice(&self) -> Option<String> {
        let Self { fleet, node, now, .. } = *self;
        let (id, has_operation) = (node.id.as_str(), node.operation().is_some());
        if let Decision::Wait(wait) = decide(&mut fleet.gate(now), node, None)
            && let Some(remedy) = wait.remedy
        {
            return Some(remedy.to_string());
        }
        let is_stopped = fleet.is_in_outage(node) || fleet.stopped_by(node, now).is_some();
        let own = shell_command("explain node", id);
        let has = |kind| self.problems.iter().any(|one| one.kind == kind);
        Some(match (fleet.restriction(node), fleet.pause_of_node(node)) {
            _ if self.state == NodeState::Unconfirmed => {
                "wait for its agent's report, or see `navarch snapshot end-adoption --dry-run`"
                    .to_owned()
            }
            _ if is_stopped && self.state.is_failed() => {
                "look for a common cause, such as power or the network; see `navarch status`"
                    .to_owned()
            }
            (Some(restriction), _) if self.is_withheld() => {
                restriction.with_remedy(Mode::Repair) + ", or repair the machine yourself"
            }
            (_, Some(pause)) if has_operation => format!("run {}", pause.remedy()),
            _ if has(ProblemKind::NeedsReplacement) => {
                let ticket = fleet.open_incident_id(id).map(|incident| {
                    format!("; `navarch incident export {incident}` prints the vendor's ticket")
                });
                format!("have the machine repaired or replaced{}", ticket.unwrap_or_default())
            }
            _ if !self.problems.is_empty() => {
                format!("run `{}`", self.problems.iter().find(|one| one.next != own)?.next)
            }
            _ if node.operator_hold().is_some() && !self.state.is_failed() => {
                Remedy::EndMaintenance(node.id.clone()).to_string()
            }
            _ if has_operation => "wait; nothing needs an operator now".to_owned(),
            _ if self.state == NodeState::Silent => "check the machine and its agent".to_owned(),
            _ => return None,
        })
    }

    /// Returns whether a finding says something that the answers do not, and that is not routine.
    fn adds_to_answers(&self, one: &Finding) -> bool {
        let Self { fleet, node, now, .. } = *self;
        let (has_operation, has_conditions) =
            (node.operation().is_some(), !node.conditions().is_empty());
        match one.topic.as_str() {
            "administrative" => {
                node.scheduling_state.unfinished_drain().is_some() && !has_operation
            }
            "health" => {
                !has_conditions
                    && (node.health.latched || node.health.verdict != HealthStatus::Healthy)
            }
            "liveness" => {
                node.is_lost()
                    || self.state.is_failed() && self.state != NodeState::Unhealthy
                    || fleet.stopped_by(node, now).is_some()
            }
            "hold" => node.maintenance_since().is_some() || node.is_being_removed(),
            "operation" => has_operation,
            "dead jobs" => !has_operation || self.dead_jobs_leave_at().is_none(),
            "mode" => !self.is_withheld(),
            "problem" | "event" | "current step" | "next steps" | "next repair" | "history"
            | "coverage" => false,
            _ => true,
        }
    }
}

fn until(info: &OperationInfo, dead_jobs_leave_at: Option<LogTime>, now: LogTime) -> String {
    let dead = dead_jobs_leave_at.map(|at| {
        format!("a job on the stopped GPU is evicted {} (`fatal_deadline`)", relative(at, now))
    });
    let wait = relative_to(info.next_at.as_ref(), now).map(|at| format!("this wait ends {at}"));
    let deadline = info.deadline.as_ref().map(log_time).map(|at| {
        format!("the deadline {} {}", if at > now { "is" } else { "was" }, relative(at, now))
    });
    let parts: Vec<_> = dead.into_iter().chain(wait).chain(deadline).collect();
    if parts.is_empty() { "no deadline is running".to_owned() } else { parts.join("; ") }
}

/// Describes the node's latest notable events, without the reasons that the brief has given.
pub(super) fn events(
    fleet: &FleetState,
    node: &Node,
    events: &[FleetEvent],
    now: LogTime,
) -> Vec<Finding> {
    let mut clauses = ShownClauses::fault_of(node);
    let last = || fleet.finished_operations().rfind(|one| one.node_id == node.id);
    if let Some(operation) = node.operation().or_else(|| last().map(|one| &**one)) {
        clauses.add(&operation.reason);
        clauses.add(&operation.message);
    }
    let notable: Vec<_> = events.iter().filter(|one| !sentences::is_routine(one)).collect();
    let describe = |event: &&FleetEvent| {
        let (what, details) =
            (sentences::what(event), sentences::details(event, &clauses.once(&event.reason)));
        let is_automatic = ["agent:", "controller:"].iter().any(|one| event.actor.starts_with(one));
        let actor = if is_automatic { String::new() } else { format!(" ({})", event.actor) };
        let text = format!("{}{actor}. {details}", sentences::capitalized(&what));
        finding(&relative_to(event.time.as_ref(), now).unwrap_or_default(), text.trim_end())
    };
    notable[notable.len().saturating_sub(MAX_EVENTS)..].iter().map(describe).collect()
}
