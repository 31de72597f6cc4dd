use std::sync::Arc;

use super::model::{Cause, Operation, OperationId, OperationState, Step};
use crate::{
    health::condition::Condition,
    instance::{model::Instance, state::InstanceState},
    node::model::Node,
    pool::mode::Mode,
    replay::{self, feature::Feature},
    state::FleetState,
    time::LogTime,
};

/// The number of refused GPU resets after which a reboot may take their place.
const RESET_ATTEMPTS: u32 = 3;

impl FleetState {
    /// Returns whether the replica group is at feature level 2 or higher, which adds operations.
    pub(crate) fn has_operations(&self) -> bool {
        self.supports(Feature::Operations)
    }

    /// Returns the nodes that are lost or have an operation, an operator's cordon, a fault or an
    /// interruption notice. An index avoids scanning the others.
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

    /// Returns whether the node's machine is terminated or about to be.
    pub fn is_leaving(&self, node: &Node) -> bool {
        node.is_gone() || self.instance_of(node).is_some_and(|instance| !instance.is_live())
    }

    /// Returns since when circuit breakers count the node as unhealthy, if they do. Cloud
    /// interruption notices, repair requests and faults during maintenance do not count.
    pub fn counted_fault_since(&self, node: &Node, now: LogTime) -> Option<LogTime> {
        if !self.has_operations() {
            return replay::verdicts::latched_since(node);
        }
        let counts = |one: &&Condition| {
            one.is_fault() || (one.is_hold() && !one.is_unknown && !one.is_untested())
        };
        let first = node.conditions().iter().filter(counts).map(|one| one.first_seen).min();
        first.filter(|_| !self.is_outage_expected(node, now))
    }

    /// Checks that an operator's repair can run. A request that would only wait is refused, so that
    /// it does not start unexpectedly later.
    ///
    /// # Errors
    ///
    /// Fails with the reason that the repair cannot run.
    pub fn check_repair_request(
        &self,
        node: &Node,
        goal: Step,
        now: LogTime,
    ) -> Result<(), String> {
        let is_with_provider = node.operation().is_some_and(|one| self.is_irreversible(one));
        let obstacle = match self.instance_of(node) {
            Some(instance) if let Err(denial) = self.gate(now).check_instance(instance, true) => {
                return Err(denial.reason);
            }
            None if let Some(one) = self.restriction(node) => {
                return Err(one.with_remedy(Mode::Repair));
            }
            None if node.is_being_removed() => "the machine's owner is removing it",
            None if node.operation().is_some_and(Operation::is_bound_to_owner) => {
                "the machine was already handed over to its owner"
            }
            None if goal >= Step::Restart
                && self.goal_for(node, goal) != Step::HandOver
                && !(goal == Step::Restart && self.has_power_switch(node)) =>
            {
                "Navarch did not launch the node's machine"
            }
            _ if node.is_interruption_near(&self.settings, now) => {
                "the node is being drained because the cloud provider is about to interrupt the machine"
            }
            _ if goal != Step::Terminate && is_with_provider => {
                "the provider is already restarting or repairing the machine; wait for that to end"
            }
            _ => return Ok(()),
        };
        Err(obstacle.to_owned())
    }

    /// Returns whether an automatic GPU reset could not run several times, and a reboot is allowed.
    #[doc(hidden)]
    pub fn may_skip_reset(&self, node: &Node) -> bool {
        let is_stuck = |one: &Operation| {
            (one.cause, one.step(), one.started_at) == (Cause::Fault, Some(Step::ResetGpu), None)
                && one.attempts >= RESET_ATTEMPTS
        };
        self.supports(Feature::ReturnToService)
            && node.operation().is_some_and(is_stuck)
            && self.offers(node, Step::Reboot)
    }

    /// Returns whether the time that the node's operation gives working jobs is up.
    #[doc(hidden)]
    pub fn is_past_deadline(&self, node: &Node, now: LogTime) -> bool {
        self.permits(node, navarch_proto::fleet::Witness::Busy, now)
    }

    /// Returns whether the instance was launched for a replacement that was later canceled. A
    /// scale-down removes such an instance first, but does not kill its jobs.
    pub fn is_needless_replacement(&self, instance: &Instance) -> bool {
        let replaced = instance.replaces.as_ref().and_then(|id| self.instance(id.as_str()));
        self.has_operations()
            && replaced.is_some_and(|old| {
                old.state == InstanceState::Running
                    && old.replaced_by.as_ref() != Some(&instance.id)
            })
    }

    /// Returns whether the node's operation calls for the launch of another machine.
    pub fn wants_replacement(&self, node: &Node) -> bool {
        let is_unreplaced = self.instance_of(node).is_some_and(|instance| {
            instance.state == InstanceState::Running && !instance.is_being_replaced()
        });
        let wants = |operation: &Operation| match operation.cause {
            _ if operation.step() == Some(Step::LaunchReplacement) => true,
            // When a cloud interruption is imminent, the node is drained without waiting for its
            // replacement, so the replacement may still have to be launched in a later step.
            Cause::Interruption => operation.goal == Step::Terminate,
            // A node whose repair is blocked gets a replacement. A node whose preflight check is
            // blocked does not, because the new node would be blocked too.
            Cause::Fault | Cause::Unreachable => {
                operation.state == OperationState::Blocked
                    && self.offers(node, Step::LaunchReplacement)
            }
            _ => false,
        };
        is_unreplaced && node.operation().is_some_and(wants)
    }
}
