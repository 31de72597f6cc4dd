//! Finds the lifecycle changes of a node that need no safety check, because they disrupt nothing:
//! an operation is created, finishes a step, changes its plan or ends.

use navarch_fleet::{
    Cause, Condition, DAY_MS, FleetState, HoldOwner, LogTime, Mode, Need, Node, Operation,
    OperationState, RepairScope, Step, StepResult, Transition, limits::MAX_REASON_BYTES,
};
use navarch_util::truncated;

use super::{
    clocks::counted,
    hand_over::progress_with_owner,
    need::{need, need_of},
    step_results::step_result,
    untested::end_of_test,
};

pub(crate) fn next_transition(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Transition> {
    if fleet.is_leaving(node) {
        let next = node.operation().and_then(|operation| leaving(node, operation));
        // A job can delay a termination, and then has the time that its clocks give it.
        return if node.is_gone() { next } else { next.or_else(|| next_count(fleet, node, now)) };
    }
    if node.operator_hold().and_then(|hold| hold.until).is_some_and(|until| until <= now) {
        return Some(Transition::ExpireHold);
    }
    if let Some(transition) = withdrawal(fleet, node) {
        return Some(transition);
    }
    if let Some(reason) = preflight_exemption(fleet, node) {
        return Some(Transition::SkipPreflight(reason.to_owned()));
    }
    if let Some(transition) = end_of_test(fleet, node) {
        return Some(transition);
    }
    let next = match node.operation() {
        Some(operation) => progress(fleet, node, operation, now),
        None => need(fleet, node, now).map(|need| creation(fleet, node, need)),
    };
    let has_expired = node.conditions().iter().any(|one| one.is_expired(now));
    next.or(has_expired.then_some(Transition::DropExpiredNotices))
        .or_else(|| next_count(fleet, node, now))
}

fn next_count(fleet: &FleetState, node: &Node, now: LogTime) -> Option<Transition> {
    let due = counted(fleet, node, now);
    (due != node.countdowns()).then_some(Transition::Count(due))
}

fn creation(fleet: &FleetState, node: &Node, need: Need) -> Transition {
    let (need, plan) = fleet.first_plan(node, need);
    Transition::Create(need, plan)
}

fn replanning(fleet: &FleetState, node: &Node, operation: &Operation, need: Need) -> Transition {
    let mut plan = fleet.steps(node, &need);
    // The drain before a reset may have left work that the next repair disturbs.
    let is_wider = fleet.scope(node) != RepairScope::Node
        && need.goal != operation.goal
        && node.scheduling_state.unfinished_drain().is_some();
    if operation.drain.is_some() && operation.has_done(Step::Drain) && !is_wider {
        plan.retain(|step| *step != Step::Drain);
    }
    Transition::Replan(need, plan)
}

fn preflight_exemption(fleet: &FleetState, node: &Node) -> Option<&'static str> {
    node.awaits_preflight.then_some(())?;
    let since = match fleet.instance_of(node) {
        Some(instance) => instance.rented_from(),
        None if fleet.is_member(node) => node.pool_since,
        None => return None,
    };
    let has_failed = node.operation().is_some_and(|one| {
        one.step() == Some(Step::Terminate)
            || (one.cause == Cause::Preflight && one.step() == Some(Step::Drain))
    });
    if fleet.spec_of(node).is_none_or(|spec| spec.preflight.is_empty()) {
        Some("the pool no longer has a preflight check")
    } else if since.as_ms() < fleet.restored_ms() && !has_failed {
        // Preflight needs an idle node, but a machine that predates the restore may run jobs.
        Some(
            "the preflight check was skipped, because the machine was launched before the fleet was restored from a snapshot",
        )
    } else {
        None
    }
}

fn progress(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    if operation.hand_over.is_some() {
        return progress_with_owner(fleet, node, operation, now);
    }
    if node.is_being_removed() && operation.cause != Cause::Interruption {
        let reason = "the machine's owner is removing it".to_owned();
        return Some(Transition::Finish(OperationState::Canceled, reason));
    }
    let most_urgent = need(fleet, node, now);
    if let Some(need) = &most_urgent
        && fleet.may_take_over(node, need.cause, now)
    {
        return most_urgent.map(|need| creation(fleet, node, need));
    }
    let own = most_urgent.clone().filter(|need| need.cause == operation.cause);
    let own = own.or_else(|| need_of(fleet, node, operation.cause, now));
    let Some(step) = operation.step() else {
        return Some(after_last_step(fleet, node, operation, own, now));
    };
    if let Some(change) = substitution(fleet, node, operation, most_urgent.as_ref(), now) {
        return Some(change);
    }
    if let Some(result) = step_result(fleet, node, operation, step, now) {
        return Some(result);
    }
    if yields_to_maintenance(fleet, node, operation, now) {
        let reason = "the node was put into maintenance".to_owned();
        return Some(Transition::Finish(OperationState::Canceled, reason));
    }
    if let Some(reason) = obsolescence(fleet, node, operation, own.as_ref(), now) {
        return Some(match most_urgent.filter(|need| need.cause != operation.cause) {
            Some(need) => creation(fleet, node, need),
            None => Transition::Finish(OperationState::Canceled, reason.to_owned()),
        });
    }
    // The operation is recreated to drop its drain deadline, because the interruption that set
    // the deadline was withdrawn and the next interruption is not imminent.
    if fleet.rank(node, operation.cause, now) == (true, Cause::Interruption)
        && operation.drain.is_some_and(|drain| drain.deadline.is_some())
        && own.is_some()
    {
        return own.map(|need| creation(fleet, node, need));
    }
    let is_open = operation.command.is_none() && step != Step::Verify;
    let is_firm = operation.cause == Cause::Fault && is_committed(fleet, node, operation);
    let differs = |need: &Need| {
        if is_firm { need.goal > operation.goal } else { need.goal != operation.goal }
    };
    match own? {
        need if is_open && differs(&need) => Some(replanning(fleet, node, operation, need)),
        need if lacks_drain(fleet, node, operation) => {
            Some(replanning(fleet, node, operation, need))
        }
        // The operation's reason must describe the node's earliest cloud interruption notice.
        need if need.cause == Cause::Interruption
            && truncated(&need.reason, MAX_REASON_BYTES) != &*operation.reason =>
        {
            Some(Transition::Restate(need))
        }
        _ => None,
    }
}

/// Blocks a repair that has waited in maintenance for `maintenance_limit`, so that its pool
/// launches a substitute. Such a repair is planned anew once the maintenance ends, and is
/// dropped if the node recovers, because the operator's work may have fixed the machine.
fn substitution(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    need: Option<&Need>,
    now: LogTime,
) -> Option<Transition> {
    let is_waiting = matches!(operation.cause, Cause::Fault | Cause::Unreachable)
        && operation.started_at.is_none()
        && !operation.is_disrupting();
    let cancel = |reason: &str| Transition::Finish(OperationState::Canceled, reason.to_owned());
    match (operation.state, node.maintenance_since()) {
        _ if !is_waiting => None,
        (OperationState::Running, Some(_)) => {
            let is_due = need.is_some()
                && fleet.is_maintenance_overdue(node, now)
                && fleet.offers(node, Step::LaunchReplacement);
            let reason = "the node's maintenance has outlasted `server.maintenance_limit`";
            is_due.then(|| Transition::Block(reason.to_owned()))
        }
        (OperationState::Blocked, _) if operation.attempts > 0 => None,
        (OperationState::Blocked, Some(_)) => {
            node.broken_since().is_none().then(|| cancel("the node has recovered"))
        }
        (OperationState::Blocked, None)
            if node.lifecycle().released_at > Some(operation.created_at) =>
        {
            Some(match need {
                Some(need) => creation(fleet, node, need.clone()),
                None => cancel("the node has no confirmed fault after its maintenance"),
            })
        }
        _ => None,
    }
}

/// Returns whether a fault's operation runs to its end even if the fault clears, so that a
/// flapping check cannot drain a node or launch machines repeatedly.
fn is_committed(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    operation.has_done(Step::Drain)
        || fleet.instance_of(node).is_some_and(|instance| instance.is_being_replaced())
}

/// Returns whether a lost node's operation was planned without the drain that it needs now,
/// because the feature level or the configuration has changed. It would wait without a deadline.
fn lacks_drain(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    operation.cause == Cause::Unreachable
        && operation.hand_over.is_none()
        && operation.started_at.is_none()
        && operation.drain.is_none()
        && !operation.plan.contains(&Step::Drain)
        && operation.plan.iter().any(|step| step.ends_work())
        && fleet.is_drained_when_lost(node)
}

/// Returns whether the repair of a fault that has cleared goes on.
fn outlasts_fault(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    // The agent may be running the command. It has no permit to end a job.
    if operation.command.is_some() {
        return node.reports_gpu_processes() || !awaits_idle_gpus(fleet, node, operation);
    }
    if operation.goal.replaces() && !is_flapping(fleet, node, operation) {
        return false;
    }
    if operation.has_done(Step::Drain) {
        let is_free = node.scheduling_state.unfinished_drain().is_none() && operation.attempts == 0;
        // The agent discards its results when it attempts a repair, even one that cannot run.
        let awaits_result =
            operation.attempts > 0 && node.conditions().iter().any(|one| one.is_unknown);
        return is_free || awaits_result || operation.has_tried_repair();
    }
    let old = fleet.instance_of(node).filter(|one| one.is_being_replaced());
    let new = old.and_then(|old| fleet.instance(old.replaced_by.as_ref()?.as_str()));
    new.is_some_and(|new| new.created_at >= operation.created_at)
}

/// Returns whether the node's fault has come and gone before, within a day and in this boot. Such a
/// machine is not sound, and would have a replacement launched for it over and over.
fn is_flapping(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    let since = node.lifecycle().rebooted_at.max(Some(operation.created_at.minus_ms(DAY_MS)));
    let mut recent = fleet.finished_operations().rev();
    recent.any(|one| {
        (&one.node_id, one.cause, one.state) == (&node.id, Cause::Fault, OperationState::Canceled)
            && one.goal.replaces()
            && Some(one.created_at) > since
    })
}

/// Returns whether a reboot is pending on a node that has no workload system to confirm its
/// drain. The node's jobs may still be running.
fn awaits_idle_gpus(fleet: &FleetState, node: &Node, operation: &Operation) -> bool {
    operation.step() == Some(Step::Reboot)
        && operation.started_at.is_none_or(|at| node.registered_at <= at)
        && !fleet.has_workload_system(node)
}

fn yields_to_maintenance(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> bool {
    let is_protected = match operation.cause {
        Cause::Interruption | Cause::Operator => false,
        Cause::Check if fleet.is_checked_despite_maintenance(node) => false,
        Cause::ScaleDown => fleet.is_protected_from_scale_down(node, now),
        _ => fleet.is_kept(node, now),
    };
    is_protected
        && (operation.is_disrupting() || operation.cause >= Cause::Planned)
        && operation.step() != Some(Step::Verify)
        && !fleet.is_irreversible(operation)
}

/// Returns why the operation is no longer needed, or `None` if it still is.
fn obsolescence(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    need: Option<&Need>,
    now: LogTime,
) -> Option<&'static str> {
    let is_concluding = operation.step() == Some(Step::Verify);
    // A replacement in progress is canceled if automatic replacement has been disabled.
    let is_turned_off = operation.cause == Cause::Fault
        && operation.goal.replaces()
        && !fleet.offers(node, operation.goal);
    if (need.is_some() && !is_turned_off) || is_concluding || fleet.is_irreversible(operation) {
        return None;
    }
    match operation.cause {
        Cause::Operator | Cause::ScaleDown | Cause::Check => None,
        Cause::Planned => planned_obsolescence(fleet, node, operation, now),
        Cause::Orphan => {
            node.instance_id.is_some().then_some("the orphaned machine was adopted into a pool")
        }
        Cause::Interruption => Some("the cloud no longer announces the interruption"),
        Cause::NotJoined => Some("the node no longer counts as failing to join its scheduler"),
        Cause::Preflight => Some("the node no longer awaits its preflight check"),
        Cause::Fault | Cause::Unreachable if !fleet.offers(node, operation.goal) => {
            Some("the configuration or the agent no longer allows this repair")
        }
        Cause::Unreachable if node.is_dead(now) => Some("the machine is left to its operator"),
        Cause::Unreachable if node.instance_id.is_none() && node.is_lost() => {
            Some("the scheduler no longer reports the node as down")
        }
        Cause::Unreachable => Some("the node sends heartbeats again"),
        Cause::Fault if outlasts_fault(fleet, node, operation) => None,
        Cause::Fault if node.conditions().iter().any(|one| one.is_unknown) => {
            Some("the node no longer has a confirmed fault, but a health check is inconclusive")
        }
        Cause::Fault => Some("the fault is no longer reported"),
    }
}

/// Returns the reason, if any, to cancel a rollout's operation before it changes the machine.
fn planned_obsolescence(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<&'static str> {
    let is_broken = |one: &Condition| !one.in_maintenance && fleet.is_confirmed(node, one, now);
    match fleet.rollout_of(operation) {
        _ if operation.has_acted() || fleet.may_have_asked_provider(operation) => None,
        rollout if rollout.is_none_or(|one| !one.is_open()) => Some("the rollout was canceled"),
        _ if node.is_lost() => Some("the node sends no heartbeats"),
        _ => node.faults().any(is_broken).then_some("the node has a fault"),
    }
}

/// Plans a more disruptive repair if the last one did not help, or else ends the operation.
fn after_last_step(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    need: Option<Need>,
    now: LogTime,
) -> Transition {
    let Some(last) = operation.done.last().filter(|one| one.result != StepResult::Succeeded) else {
        let message = match operation.goal {
            Step::Preflight => "the node passed its preflight check".to_owned(),
            Step::AwaitCloud => "the cloud's interruption is over".to_owned(),
            _ if operation.cause == Cause::Planned => {
                format!("{} is done on this node", operation.reason)
            }
            goal => format!("{goal} succeeded; original reason: {}", operation.reason),
        };
        return Transition::Finish(OperationState::Succeeded, message);
    };
    let outcome = format!("{} {}: {}", last.step, last.result, last.message);
    let persists = match operation.cause {
        Cause::Unreachable => node.is_lost(),
        Cause::Fault if node.is_lost() => true,
        Cause::Fault => node
            .conditions()
            .iter()
            .any(|one| one.holds(fleet.settings(), now) && !one.is_untested()),
        _ => true,
    };
    match need {
        Some(need) => replanning(fleet, node, operation, need),
        None if persists => Transition::Finish(OperationState::Failed, outcome),
        None => Transition::Finish(
            OperationState::Canceled,
            format!("{outcome}; the node has recovered"),
        ),
    }
}

/// Returns the transition of an operation whose machine is terminated or about to be.
fn leaving(node: &Node, operation: &Operation) -> Option<Transition> {
    let finish = |state, message: &str| Some(Transition::Finish(state, message.to_owned()));
    match operation.step() {
        None if operation.cause == Cause::Preflight => {
            finish(OperationState::Succeeded, "the machine failed its check, and was terminated")
        }
        None => finish(OperationState::Succeeded, "the machine was terminated"),
        Some(Step::Terminate) if node.is_gone() => {
            Some(Transition::Conclude(StepResult::Succeeded, String::new()))
        }
        Some(Step::Terminate) => operation.started_at.is_none().then_some(Transition::MarkStarted),
        Some(_) if node.is_gone() => finish(OperationState::Canceled, "the machine is gone"),
        Some(_) => finish(OperationState::Canceled, "the machine is being terminated"),
    }
}

/// Returns the next change that takes back what Navarch began before the node was observed.
fn withdrawal(fleet: &FleetState, node: &Node) -> Option<Transition> {
    let restriction = fleet.restriction(node).filter(|one| one.mode() == Mode::Observe)?;
    if node.awaits_preflight {
        return Some(Transition::SkipPreflight(
            "no preflight check runs in observe mode".to_owned(),
        ));
    }
    if node.operator_hold().is_some_and(|hold| hold.owner != HoldOwner::Operator) {
        return Some(Transition::ExpireHold);
    }
    let operation = node.operation().filter(|one| one.step().is_some())?;
    let is_requested = matches!(operation.cause, Cause::Operator | Cause::Check);
    let must_finish = fleet.is_changing_machine(operation);
    ((is_requested || operation.is_disrupting()) && !must_finish)
        .then(|| Transition::Finish(OperationState::Canceled, restriction.to_string()))
}
