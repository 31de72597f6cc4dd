//! Whether a node's operation can give way to another, or be canceled.

use super::model::{Cause, Operation, Step};
use crate::{
    node::{command::CommandState, model::Node},
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
};

impl FleetState {
    /// Returns a key that sorts the most urgent cause first.
    pub fn rank(&self, node: &Node, cause: Cause, now: LogTime) -> (bool, Cause) {
        let is_far =
            cause == Cause::Interruption && !node.is_interruption_near(&self.settings, now);
        (is_far || cause >= Cause::Planned, cause)
    }

    /// Returns whether an operation for `cause` may replace the node's current one now. A running
    /// command must finish first, unless the machine is about to be interrupted or removed anyway.
    pub fn may_take_over(&self, node: &Node, cause: Cause, now: LogTime) -> bool {
        let Some(operation) = node.operation() else { return true };
        let is_more_urgent = self.rank(node, cause, now) < self.rank(node, operation.cause, now);
        let is_busy = operation.command.is_some() || operation.step() == Some(Step::Verify);
        is_more_urgent
            && match cause {
                _ if operation.hand_over.is_some() => false,
                _ if operation.cause == Cause::Check => true,
                Cause::Interruption if node.is_interruption_near(&self.settings, now) => true,
                // Once a rollout has begun to change the machine, its operation is not preempted.
                // The rollout's verification step handles any faults that the change caused.
                Cause::Interruption if operation.cause == Cause::Planned => !operation.has_acted(),
                Cause::Fault if operation.cause == Cause::Planned => {
                    !operation.has_acted() && node.faults().any(|fault| !fault.in_maintenance)
                }
                Cause::Unreachable if operation.cause == Cause::Planned => !operation.has_acted(),
                Cause::Unreachable => !self.expects_silence(operation, now),
                Cause::ScaleDown => match operation.goal {
                    Step::Terminate => operation.drain.is_none(),
                    // A scale-down waits for a running repair command, whose result is still needed
                    // if the scale-down is later canceled.
                    Step::Run | Step::ResetGpu | Step::Reboot => operation.command.is_none(),
                    _ => true,
                },
                _ => !is_busy,
            }
    }

    /// Returns whether the node is expected to miss heartbeats during the current step.
    pub fn expects_silence(&self, operation: &Operation, now: LogTime) -> bool {
        match (operation.step(), operation.started_at) {
            // A command's delivery is recorded late, so a queued reboot may already be running.
            (Some(Step::Run | Step::Reboot | Step::Restart | Step::RepairHost), _) => {
                operation.command.is_some()
            }
            // After a reboot, the agent's acknowledgment can arrive before its first heartbeat.
            (Some(Step::Verify), Some(at)) => now < at.plus_ms(self.settings.heartbeat_timeout_ms),
            _ => false,
        }
    }

    /// Returns whether the operation has sent a request to the provider that cannot be undone.
    pub fn is_irreversible(&self, operation: &Operation) -> bool {
        let command = operation.command.as_ref().and_then(|id| self.command(id.as_str()));
        command.is_some_and(|one| one.is_by_provider() && one.state == CommandState::Delivered)
            || operation.is_bound_to_owner()
    }

    /// Returns whether a restart or host repair has had no clear answer, so that the provider may
    /// still stop the machine.
    pub fn may_have_asked_provider(&self, operation: &Operation) -> bool {
        self.supports(Feature::LeaderPlans)
            && matches!(operation.step(), Some(Step::Restart | Step::RepairHost))
            && (operation.attempts > 0 || operation.command.is_some())
    }
}
