//! What an uncordon may do. It ends an operator's cordon or drain, and overrides the node's faults
//! only if the caller asks for that.

use std::collections::BTreeMap;

use navarch_analysis::{test_obstacle, test_wait};
use navarch_fleet::{Cause, FleetState, LogTime, Node, Operation, SchedulingState};
use navarch_proto::fleet::{CancelOperation, proposal::Kind};
use navarch_store::Author;
use tonic::Status;

/// Returns whether the parameters of an uncordon ask to clear the node's faults.
pub(super) fn clears_faults(parameters: &BTreeMap<String, String>) -> Result<bool, Status> {
    match parameters.get("clear_faults").map(String::as_str) {
        None | Some("false") => Ok(false),
        Some("true") => Ok(true),
        Some(_) => Err(Status::invalid_argument("parameter `clear_faults` must be true or false")),
    }
}

/// Returns the proposal for a command. A plain uncordon of a healthy node without an operator's
/// cordon cancels the operation that drains it. Unlike an override, that keeps a fault that arrives
/// meanwhile.
///
/// # Errors
///
/// Refuses to skip a test that can run. Also refuses a plain uncordon that would change nothing although
/// the node is out of service, or that would lose the record of a fault. The state machine accepts both.
pub(super) fn prepare(
    fleet: &FleetState,
    mut kind: Kind,
    author: &Author,
    now: LogTime,
) -> Result<Kind, Status> {
    let Kind::UncordonNode(uncordon) = &mut kind else { return Ok(kind) };
    // A retry gets the stored outcome of the call that has ended the cordon.
    let is_retry = author.request.as_ref().is_some_and(|key| fleet.remembers(key));
    let node = fleet.node(&uncordon.node_id).filter(|node| !is_retry && !fleet.has_left(&node.id));
    let Some(node) = node else { return Ok(kind) };
    if node.awaits_test() {
        let obstacle =
            test_obstacle(fleet, node, now).filter(|_| node.maintenance_since().is_none());
        uncordon.skips_test = obstacle.is_some() && !uncordon.keep_verdict;
        if !uncordon.skips_test && node.operator_hold().is_none() && node.is_only_untested() {
            let skip = |why| format!("{why}; --clear-faults returns it untested");
            return Err(Status::failed_precondition(format!(
                "node {} has no cordon or fault left, and returns once it has passed a test: {}",
                node.id,
                obstacle.map_or_else(|| test_wait(fleet, node), skip)
            )));
        }
    }
    if !uncordon.keep_verdict {
        return Ok(kind);
    }
    if let Some(operation) = node.operation().filter(|one| is_revocable(node, one)) {
        let separator = if uncordon.reason.is_empty() { "" } else { ": " };
        let reason = format!("{} uncordoned the node{separator}{}", author.actor, uncordon.reason);
        // An operator's cancellation would cordon the node.
        let cancel = CancelOperation { operation_id: operation.id.0, reason, by_operator: false };
        return Ok(Kind::CancelOperation(cancel));
    }
    objection(fleet, node).map_or(Ok(kind), |reason| Err(Status::failed_precondition(reason)))
}

/// Returns whether only this operation keeps a healthy node out of service, and has not touched its
/// machine.
fn is_revocable(node: &Node, operation: &Operation) -> bool {
    let is_elective = matches!(
        operation.cause,
        Cause::Operator | Cause::ScaleDown | Cause::Orphan | Cause::Planned | Cause::Check
    );
    is_elective
        && operation.holds_node()
        && !operation.has_acted()
        && operation.attempts == 0
        && node.operator_hold().is_none()
        && !node.health.latched
        && !node.is_lost()
}

fn objection(fleet: &FleetState, node: &Node) -> Option<String> {
    let id = &node.id;
    let clear = format!("`navarch uncordon {id} --clear-faults`");
    if fleet.has_failed_preflight(node) {
        return Some(format!(
            "node {id} has failed its preflight check; once it is fixed, run {clear}"
        ));
    }
    let is_out = node.scheduling_state != SchedulingState::Active && node.spare_since.is_none();
    let why = match node.operation() {
        _ if node.operator_hold().is_some() => return None,
        _ if node.health.latched => format!(
            "it is unhealthy: {}; if that is over, run {clear}",
            node.health.description().trim_end_matches('.')
        ),
        Some(one) if is_out => format!(
            "operation {} ({}) keeps it out of service; {clear} cancels that",
            one.id, one.cause
        ),
        _ => return None,
    };
    Some(format!("node {id} has no operator's cordon to end, and {why}"))
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::RegisterNodeRequest,
        fleet::{CordonNode, CreateOperation, RegisterNode, UncordonNode},
    };
    use navarch_store::testing::{TestGroup, propose};

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn plain_uncordon_ends_the_cordon_first_and_then_a_requested_repair_of_a_healthy_node() {
        let ((store, _), author) = (TestGroup::new().leading(1), Author::caller("ada"));
        let accept = |kind| propose(&store, kind, &author).unwrap();
        let node_id = || "n".to_owned();
        let request = Some(RegisterNodeRequest { node_id: node_id(), ..Default::default() });
        accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
        accept(Kind::CordonNode(CordonNode { node_id: node_id(), ..Default::default() }));
        let (cause, action) = ("operator".to_owned(), "reboot".to_owned());
        let repair = CreateOperation { node_id: node_id(), cause, action, ..Default::default() };
        accept(Kind::CreateOperation(repair));
        let uncordon = || {
            let plain =
                UncordonNode { node_id: node_id(), keep_verdict: true, ..Default::default() };
            accept(
                prepare(
                    &store.view().fleet,
                    Kind::UncordonNode(plain),
                    &author,
                    LogTime::default(),
                )
                .unwrap(),
            );
            let node = store.view().fleet.node("n").cloned().unwrap();
            (node.operator_hold().is_some(), node.operation().is_some(), node.scheduling_state)
        };
        assert_eq!(uncordon(), (false, true, SchedulingState::Cordoned));
        assert_eq!(uncordon(), (false, false, SchedulingState::Active));
    }
}
