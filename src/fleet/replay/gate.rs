//! The gate's rules about a node's work at feature level 2.

use navarch_proto::fleet::Witness;

use crate::{
    node::{model::Node, scheduling_state::SchedulingState},
    operation::model::{Cause, Operation},
    time::LogTime,
};

/// Returns whether the node's drain has finished or reached its deadline.
pub(crate) fn is_drained(node: &Node) -> bool {
    matches!(node.scheduling_state, SchedulingState::Draining(one) if one.drained)
}

/// Returns whether a step that ends work has to wait for the jobs of a reachable node.
pub(crate) fn waits_for_work(
    node: &Node,
    operation: &Operation,
    witness: Witness,
    now: LogTime,
) -> bool {
    match operation.cause {
        // Terminating a surplus machine, or a new one that never became ready, is not urgent, so it
        // waits while the scheduler reports jobs on the node.
        Cause::ScaleDown | Cause::Preflight | Cause::NotJoined => witness == Witness::Busy,
        Cause::Planned | Cause::Fault | Cause::Operator => {
            let is_overdue = matches!(node.scheduling_state,
                SchedulingState::Draining(drain) if drain.is_overdue(now));
            witness == Witness::Busy && !is_overdue && !operation.has_acted()
        }
        _ => false,
    }
}
