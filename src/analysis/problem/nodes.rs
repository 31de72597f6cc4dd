//! The problems of single nodes. A node that Navarch is repairing, or that an operator has in
//! maintenance, has none.

use std::time::Duration;

use navarch_fleet::{
    Cause, Condition, ConditionSource, FleetState, Gate, GateRule, HoldOwner, Liveness, LogTime,
    Mode, Node, NodeState, Operation, OperationState, Step, shell_command,
};
use navarch_proto::fleet::MachineActivity;

use super::model::{Problem, ProblemKind};
use crate::{
    plan::{
        decision::{Obstacle, Wait, decide},
        need::{is_reset_refused, need},
        untested::{test_failure, test_obstacle},
    },
    view::membership::dispute,
    view::operation::owner_wait,
};

/// The delay of an alert for a problem that often passes, or that an operator has caused.
const LONG: Duration = Duration::from_hours(1);
/// The delay of an alert for a mass fault, or for a node that its scheduler cannot use.
const SHORT: Duration = Duration::from_mins(5);
/// The time for a poll that shows whether a lost node runs jobs, which is a different problem.
const POLL: Duration = Duration::from_secs(30);
/// How long a scheduler may be unable to use a node before that is a problem.
const NOT_READY_MS: u64 = 60_000;
/// How long a reboot may explain the loss of a node: 30 minutes.
const REBOOT_MS: u64 = 1_800_000;
/// How long a step may be retried before that is a problem: 10 minutes.
const RETRY_MS: u64 = 600_000;
/// How long an owner may take to replace a machine before that is a problem: one hour.
const OWNER_MS: u64 = 3_600_000;
/// How long an agent may outlive its node's removal from the scheduler: 10 minutes.
const SHUTDOWN_MS: u64 = 600_000;

pub(super) fn problems(fleet: &FleetState, now: LogTime) -> Vec<Problem> {
    let (mut all, mut gate) = (Vec::new(), fleet.gate(now));
    for (node, operation) in fleet.operations() {
        let wait = decide(&mut gate, node, None).wait();
        let problem = blocked(node, operation).filter(|_| !fleet.is_maintenance_overdue(node, now));
        let problem = problem.or_else(|| stopped(&gate, node, operation, wait.as_ref()?));
        let problem = problem.or_else(|| without_agent(node, operation, now));
        let waits_for_work = wait.is_some_and(|one| matches!(one.on, Obstacle::Work(_)));
        let problem =
            problem.or_else(|| retrying(fleet, node, operation, now).filter(|_| !waits_for_work));
        all.extend(problem.filter(|_| !is_left_to_operator(fleet, node, operation, now)));
        all.extend(
            operation.hand_over.as_ref().and_then(|_| with_owner(fleet, node, operation, now)),
        );
    }
    all.extend(fleet.tracked_nodes().filter_map(|node| overdue_maintenance(fleet, node, now)));
    all.extend(fleet.tracked_nodes().filter_map(|node| untested(fleet, node, now)));
    for node in fleet.inactive_or_withheld_nodes() {
        if let Some(problem) = returned_drain(fleet, node) {
            all.push(problem);
        } else if node.operation().is_none() && !fleet.is_leaving(node) {
            all.extend(unattended(fleet, node, now));
        }
    }
    for one in &mut all {
        let node = one.nodes.first().and_then(|id| fleet.node(id.as_str()));
        one.failures = node.map_or(0, |node| node.faults().count());
        if node.is_some_and(|node| node.shows_snapshot()) {
            one.text +=
                "; this is from the restored snapshot, and the node's agent has not confirmed it";
        }
    }
    for node in fleet.tracked_nodes() {
        all.extend(dispute(fleet, node).map(|(what, remedy)| {
            let text = format!("node {} {what}; {remedy}", node.id);
            Problem::of_node(ProblemKind::PoolConflict, node, text).alert_after(SHORT)
        }));
    }
    all
}

fn blocked(node: &Node, operation: &Operation) -> Option<Problem> {
    let step = operation.step().filter(|_| operation.state == OperationState::Blocked)?;
    // The leader's next plan cancels the drain of a node that is back.
    if (operation.cause, step) == (Cause::Unreachable, Step::Drain) && !node.is_lost() {
        return None;
    }
    let (id, message) = (operation.id, &operation.message);
    let text = format!("operation {id} on node {} is blocked at step {step}: {message}", node.id);
    let problem = Problem::of_node(ProblemKind::OperationBlocked, node, text);
    Some(problem.with_next(format!("navarch operation get {id}")).since(step_since(operation)))
}

/// Reports a step whose attempts fail slowly, such as by the expiry of a command. The operation is
/// blocked only after five of them, which can take hours.
fn retrying(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Problem> {
    let since = step_since(operation);
    // No other repair takes the place of a reset that an operator has requested.
    let needs_operator = || {
        (operation.cause, operation.step()) == (Cause::Operator, Some(Step::ResetGpu))
            && is_reset_refused(fleet, node)
    };
    let is_due = || since.plus_ms(RETRY_MS) <= now || needs_operator();
    let step = operation.step().filter(|_| operation.attempts > 0 && is_due())?;
    let (id, message) = (operation.id, &operation.message);
    let text = format!(
        "operation {id} on node {} retries step {step}, which could not run: {message}",
        node.id
    );
    let problem = Problem::of_node(ProblemKind::OperationBlocked, node, text).since(since);
    Some(problem.with_next(format!("navarch operation get {id}")).alert_after(SHORT))
}

/// Reports a machine whose owner is a person, is slow, or has returned it with its fault.
fn with_owner(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Problem> {
    let (method, since) = (operation.replace_method()?, step_since(operation));
    let waits =
        operation.step() == Some(Step::AwaitOwner) && operation.state != OperationState::Blocked;
    let is_due = !operation.is_bound_to_owner() || since.plus_ms(OWNER_MS) <= now;
    let mut wait = match operation.has_done(Step::AwaitOwner) {
        true => "the machine has booted again, but still does not work".to_owned(),
        false => owner_wait(fleet, node, method).to_owned(),
    };
    if node.faults().any(Condition::outlasts_boots) && fleet.tracks_parts() {
        wait += &format!(
            "; a boot does not end this fault, so run `{} --clear-faults` after any repair but the \
             exchange of a faulty GPU",
            shell_command("uncordon", node.id.as_str())
        );
    }
    (waits && is_due && !is_in_maintenance(node)).then(|| needs_replacement(node, operation, &wait))
}

fn needs_replacement(node: &Node, operation: &Operation, wait: &str) -> Problem {
    let reason = if node.health.latched { &node.health.reason } else { &operation.reason };
    let reason = reason.trim_end_matches('.');
    let text = format!("node {} needs a replacement: {reason}; {wait}", node.id);
    Problem::of_node(ProblemKind::NeedsReplacement, node, text).since(step_since(operation))
}

/// Reports a lost node whose operation waits for its agent. The operation would be blocked only
/// after five commands have expired.
fn without_agent(node: &Node, operation: &Operation, now: LogTime) -> Option<Problem> {
    let Liveness::Lost(loss) = &node.liveness else { return None };
    let (id, step) = (operation.id, operation.step()?);
    let is_unexpected = match step {
        Step::ResetGpu | Step::Preflight => true,
        Step::Reboot | Step::Run => loss.at.plus_ms(REBOOT_MS) <= now,
        _ => false,
    };
    (is_unexpected && !is_in_maintenance(node)).then(|| {
        let text = format!(
            "node {} is lost, and step {step} of operation {id} needs its agent; check the machine",
            node.id
        );
        Problem::of_node(ProblemKind::NodeLost, node, text).since(loss.at).alert_after(POLL)
    })
}

fn step_since(operation: &Operation) -> LogTime {
    operation.done.last().map_or(operation.created_at, |one| one.at)
}

/// Reports a node that stays out of service until an operator lifts a safeguard.
fn stopped(gate: &Gate<'_>, node: &Node, operation: &Operation, wait: &Wait) -> Option<Problem> {
    if !node.state(false).is_out_of_service() || is_in_maintenance(node) {
        return None;
    }
    let denial = wait.denial()?;
    let lasting = match denial.rule {
        GateRule::Suspended if gate.fleet().adoption().is_some() || node.is_unconfirmed() => LONG,
        GateRule::Observe => Duration::ZERO,
        GateRule::Breaker if gate.fleet().stopped_by(node, gate.now()).is_none() => SHORT,
        GateRule::Breaker | GateRule::Pause => LONG,
        GateRule::Maintenance => return failed_attempt(gate.fleet(), node),
        GateRule::Budget if operation.goal == Step::HandOver => {
            let wait = format!("it is not handed over yet: {denial}");
            return Some(needs_replacement(node, operation, &wait));
        }
        _ => return None,
    };
    let cause = match operation.cause {
        Cause::Fault | Cause::Unreachable => operation.reason.trim_end_matches('.').to_owned(),
        cause => format!("node {} is out of service ({cause})", node.id),
    };
    let note = observe_note(gate.fleet(), node);
    let text = format!("{cause}{note}; operation {} cannot continue: {denial}", operation.id);
    let problem = Problem::of_node(ProblemKind::OperationStopped, node, text);
    Some(problem.since(step_since(operation)).alert_after(lasting))
}

/// Reports a broken node whose maintenance has long held back a repair, or kept a machine that is
/// paid for.
fn overdue_maintenance(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
    let instance = fleet.instance_of(node);
    let is_held_back = match node.operation() {
        Some(operation) => operation.hand_over.is_none() && !operation.is_disrupting(),
        None => instance.is_some(),
    };
    if !is_held_back || fleet.is_leaving(node) || !fleet.is_maintenance_overdue(node, now) {
        return None;
    }
    let substitute = instance.filter(|one| one.is_being_replaced());
    let substitute = substitute.and_then(|one| one.replaced_by.as_ref());
    let text = format!(
        "node {} has been faulty or unreachable in maintenance for longer than \
         `server.maintenance_limit`; Navarch keeps its machine{}; end the maintenance, or cordon \
         the node again if the work continues",
        node.id,
        substitute.map(|id| format!(" beside the substitute {id}")).unwrap_or_default()
    );
    let problem = Problem::of_node(ProblemKind::MaintenanceOverdue, node, text);
    Some(problem.since(fleet.protection_ends(node)))
}

/// Returns whether an operator has cordoned the node, and so knows that it is out of service.
fn is_in_maintenance(node: &Node) -> bool {
    node.lifecycle().scheduler_hold_since.is_some()
        || node.operator_hold().is_some_and(|hold| hold.owner == HoldOwner::Operator)
}

/// Returns whether an operator has cordoned a node whose automatic repair is under way.
fn is_left_to_operator(fleet: &FleetState, node: &Node, one: &Operation, now: LogTime) -> bool {
    matches!(one.cause, Cause::Fault | Cause::Unreachable)
        && is_in_maintenance(node)
        && fleet.is_kept(node, now)
}

fn observe_note(fleet: &FleetState, node: &Node) -> &'static str {
    let is_open = fleet.mode_of(node) == Mode::Observe && node.health.latched;
    if is_open { "; Navarch does not keep jobs off it" } else { "" }
}

/// Reports an automatic drain that has come back after Navarch lifted one, unless a later operation
/// deals with it.
fn returned_drain(fleet: &FleetState, node: &Node) -> Option<Problem> {
    let status = node.scheduler.as_deref().filter(|one| one.is_automatic)?;
    let lifted_at = LogTime::optional(status.taken_over_ms)?;
    let is_attended = node.operation().is_some_and(|one| lifted_at < step_since(one));
    (!is_attended && !node.is_lost() && !fleet.is_leaving(node) && !is_in_maintenance(node)).then(|| {
        let text = format!(
            "the scheduler drained node {} again after its repair: {}; fix the cause, and resume \
             the node there",
            node.id, status.cordoned_by_others
        );
        Problem::of_node(ProblemKind::NodeNotReady, node, text)
    })
}

/// Returns the problem of a node that is out of service and has no operation.
fn unattended(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
    if is_in_maintenance(node) || need(fleet, node, now).is_some() {
        return None;
    }
    let problem = failed_attempt(fleet, node).or_else(|| no_repair(fleet, node, now));
    problem.or_else(|| lost(fleet, node)).or_else(|| match fleet.node_state(node, false) {
        NodeState::Unhealthy => held(fleet, node),
        NodeState::NotReady | NodeState::Cordoned => not_ready(fleet, node, now),
        _ => None,
    })
}

/// Reports a node that a requested repair or a rollout has left cordoned. This replaces the node's
/// other problems, so it mentions them.
fn failed_attempt(fleet: &FleetState, node: &Node) -> Option<Problem> {
    let hold = node.operator_hold().filter(|hold| hold.owner != HoldOwner::Operator)?;
    let flag = if fleet.has_failed_preflight(node) { " with --clear-faults" } else { "" };
    let mut text =
        format!("node {} stays cordoned until you uncordon it{flag}: {}", node.id, hold.reason);
    if node.is_lost() {
        text += "; it is also lost";
    }
    if let Some(fault) = node.faults().max_by_key(|fault| fault.least_repair()) {
        text += &format!("; it also has a fault: {}", fault.message.trim_end_matches('.'));
    }
    // A rollout raises its own alert when it has more failures than it allows.
    let lasting = if matches!(hold.owner, HoldOwner::Rollout(_)) { LONG } else { Duration::ZERO };
    Some(Problem::of_node(ProblemKind::NoRepair, node, text).since(hold.since).alert_after(lasting))
}

fn no_repair(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
    // A replacement starts only once its fault is confirmed.
    let is_final = |fault: &&Condition| {
        fleet.is_confirmed(node, fault, now)
            || (fault.source == ConditionSource::Event
                && node.instance_id.is_none()
                && fleet.external_pool_of(node).is_none())
    };
    let fault = node.faults().filter(is_final).max_by_key(|fault| fault.least_repair())?;
    let outcome = match fault.tried {
        Some(tried) => format!("the repair `{}` did not help, and no other is left", tried.name()),
        None => "no repair for that is allowed".to_owned(),
    };
    let text = format!(
        "node {} is unhealthy: {}{}; {outcome}, so repair the machine yourself and \
         uncordon it with --clear-faults",
        node.id,
        fault.message.trim_end_matches('.'),
        observe_note(fleet, node)
    );
    let ticket = fleet.open_incident_id(node.id.as_str());
    let ticket = ticket.map(|id| format!("; `navarch incident export {id}` prints a ticket"));
    let text = text + &ticket.unwrap_or_default();
    Some(Problem::of_node(ProblemKind::NoRepair, node, text).since(fault.first_seen))
}

fn lost(fleet: &FleetState, node: &Node) -> Option<Problem> {
    let Liveness::Lost(loss) = &node.liveness else { return None };
    let may_hand_over = fleet.offers(node, Step::HandOver) && fleet.restriction(node).is_none();
    let may_restart = fleet.has_power_switch(node)
        && fleet.offers(node, Step::Restart)
        && fleet.restriction(node).is_none()
        && !node.was_just_restarted(fleet.log_time());
    let outlook = match fleet.has_scheduler(node) {
        true if may_restart => {
            "is power-cycled only if its scheduler cannot reach it either, after 15 minutes"
        }
        true if may_hand_over => {
            "is handed over only if its scheduler cannot reach it either, after 15 minutes"
        }
        _ => "Navarch will neither restart nor replace it",
    };
    let text = format!("node {} is lost, and {outlook}; check the machine and its agent", node.id);
    let lasting = if fleet.has_scheduler(node) { POLL } else { Duration::ZERO };
    // A machine that Navarch can terminate needs no operator.
    (!fleet.offers(node, Step::Terminate)).then(|| {
        Problem::of_node(ProblemKind::NodeLost, node, text).since(loss.at).alert_after(lasting)
    })
}

/// Reports a node whose test cannot run, unless something else keeps it out of service too.
fn untested(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
    let is_only_reason = node.is_only_untested()
        && (node.operation().is_none() || node.is_being_checked())
        && node.operator_hold().is_none()
        && !is_in_maintenance(node)
        && !node.is_lost()
        && !fleet.is_leaving(node);
    let why = is_only_reason.then(|| test_obstacle(fleet, node, now))??;
    let text = format!(
        "node {} takes no job before it has passed a test, and {why}; `{} --clear-faults` returns it untested",
        node.id,
        shell_command("uncordon", node.id.as_str())
    );
    let problem = Problem::of_node(ProblemKind::NodeHeld, node, text);
    let lasting = if test_failure(fleet, node).is_some() { SHORT } else { LONG };
    Some(problem.since(node.test_hold().map(|hold| hold.last_seen)).alert_after(lasting))
}

fn held(fleet: &FleetState, node: &Node) -> Option<Problem> {
    if node.is_only_untested() {
        return None;
    }
    // A fault that is not confirmed yet will either clear or lead to a repair.
    let is_held = node.conditions().iter().any(|one| one.is_hold() && !one.is_untested())
        || node.faults().next().is_none();
    let (reason, note) = (node.health.reason.trim_end_matches('.'), observe_note(fleet, node));
    // The stored text of this hold advises an uncordon, and cannot name the flag.
    let is_manual = node.conditions().iter().any(Condition::is_wrong_values);
    let flag = match is_manual {
        true => "; the uncordon needs --clear-faults",
        false => "; if that is intended, uncordon it with --clear-faults",
    };
    let text = format!("node {} is unhealthy until this is fixed: {reason}{flag}{note}", node.id);
    let problem = is_held.then(|| Problem::of_node(ProblemKind::NodeHeld, node, text))?;
    Some(problem.since(node.health.latched_at).alert_after(LONG))
}

fn not_ready(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Problem> {
    let status = node.scheduler.as_deref()?;
    let (reason, since) = match &status.not_ready {
        Some(one) => {
            let wait_ms = match status.activity {
                _ if one.is_joining => fleet.scheduler_wait_ms(node),
                MachineActivity::Unlisted => SHUTDOWN_MS,
                _ if fleet.is_silence_expected(node, now) => return None,
                _ => NOT_READY_MS,
            };
            let since =
                Some(LogTime::from_ms(one.since_ms)).filter(|at| at.plus_ms(wait_ms) <= now)?;
            (one.reason.as_str(), Some(since))
        }
        None if status.is_automatic => (&*status.cordoned_by_others, None),
        None => return None,
    };
    let text = format!("node {} is not ready for jobs: {reason}", node.id);
    Some(Problem::of_node(ProblemKind::NodeNotReady, node, text).since(since).alert_after(SHORT))
}
