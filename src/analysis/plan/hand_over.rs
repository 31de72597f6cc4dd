//! The transitions of an operation that has handed its machine over to the owner.

use navarch_fleet::{
    Cause, FleetState, LogTime, Node, Operation, OperationState, ReplaceMethod, Step, StepResult,
    Transition,
};

use super::step_results::step_result;

/// Returns the next transition of an operation whose hand-over has started.
pub(super) fn progress_with_owner(
    fleet: &FleetState,
    node: &Node,
    operation: &Operation,
    now: LogTime,
) -> Option<Transition> {
    let step = match (operation.step(), operation.done.last()) {
        (Some(step), _) => step,
        (None, Some(last)) if last.result != StepResult::Succeeded => {
            let message = format!("{} {}: {}", last.step, last.result, last.message);
            return Some(Transition::Finish(OperationState::Failed, message));
        }
        (None, _) => {
            let state = if node.awaits_test() { "awaits its test" } else { "works" };
            let message = format!("the node {state}; original reason: {}", operation.reason);
            return Some(Transition::Finish(OperationState::Succeeded, message));
        }
    };
    if step != Step::AwaitOwner {
        return step_result(fleet, node, operation, step, now);
    }
    let method = operation.replace_method()?;
    // While a request is pending, the owner could still stop the jobs of a recovered node.
    let is_pending = method != ReplaceMethod::Manual && !operation.has_done(Step::AwaitOwner);
    let has_recovered = matches!(operation.cause, Cause::Fault | Cause::Unreachable)
        && node.conditions().iter().all(|one| !one.may_be_fault())
        && node.unusable().is_none();
    let message = match node.has_booted_since_hand_over() {
        _ if method.always_removes() || node.is_lost() => return None,
        true if keeps_fault(fleet, node) => return None,
        true => "the machine has booted again",
        false if has_recovered && !is_pending => "the node has recovered",
        false => return None,
    };
    Some(Transition::Conclude(StepResult::Succeeded, message.to_owned()))
}

/// Returns whether the machine has booted with a part whose fault no boot ends.
fn keeps_fault(fleet: &FleetState, node: &Node) -> bool {
    let booted_at = node.lifecycle().rebooted_at;
    fleet.tracks_parts()
        && node.faults().any(|one| one.outlasts_boots() && Some(one.first_seen) < booted_at)
}
