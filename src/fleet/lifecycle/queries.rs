use std::sync::Arc;

use super::{Cause, LIFECYCLE_LEVEL, Operation, OperationId, OperationState, Step};
use crate::{
    model::{InstanceState, Node},
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns whether the group has reached the feature level of conditions and operations.
    pub fn has_operations(&self) -> bool {
        self.level >= LIFECYCLE_LEVEL
    }

    /// Returns the nodes that have an operation, a person's hold, a fault or a notice, or are
    /// lost. An index avoids scanning the others.
    pub fn tracked_nodes(&self) -> impl Iterator<Item = &Arc<Node>> {
        self.nodes.tracked()
    }

    /// Returns the current operations with their nodes, sorted by node.
    pub fn operations(&self) -> impl Iterator<Item = (&Arc<Node>, &Operation)> {
        self.tracked_nodes().filter_map(|node| Some((node, node.operation()?)))
    }

    /// Returns the retained finished operations, sorted by id.
    pub fn finished_operations(&self) -> impl DoubleEndedIterator<Item = &Arc<Operation>> {
        self.finished_operations.values()
    }

    /// Returns a current or finished operation.
    pub fn operation(&self, id: OperationId) -> Option<&Operation> {
        let finished = self.finished_operations.get(&id).map(|operation| &**operation);
        finished.or_else(|| self.operations().map(|(_, one)| one).find(|one| one.id == id))
    }

    /// Returns the time of the node's oldest fault, if the node counts toward breakers as unhealthy.
    /// Notices, repair requests and faults during maintenance do not count.
    pub fn counted_fault_since(&self, node: &Node, now: LogTime) -> Option<LogTime> {
        if !self.has_operations() {
            return node.health.latched_at.filter(|_| node.health.latched);
        }
        let first = node.faults().map(|fault| fault.first_seen).min();
        first.filter(|_| !self.is_outage_expected(node, now))
    }

    /// Returns whether the node's operation calls for the launch of another machine.
    pub fn wants_replacement(&self, node: &Node) -> bool {
        let is_unreplaced = self.instance_of(node).is_some_and(|instance| {
            instance.state == InstanceState::Running && !instance.is_being_replaced()
        });
        let wants = |operation: &Operation| match operation.cause {
            _ if operation.step() == Some(Step::LaunchReplacement) => true,
            // The drain does not wait for the launch once the interruption is near.
            Cause::Interruption => operation.goal == Step::Terminate,
            // A blocked preflight check gets no substitute, because that would be blocked too.
            Cause::Fault | Cause::Unreachable => {
                operation.state == OperationState::Blocked
                    && self.offers(node, Step::LaunchReplacement)
            }
            _ => false,
        };
        is_unreplaced && node.operation().is_some_and(wants)
    }
}
