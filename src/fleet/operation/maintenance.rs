//! Whether a node is in maintenance, who put it there, and how long it stays protected.

use navarch_proto::api::NodeCommandType;

use super::{
    hold::{HoldOwner, OperatorHold},
    model::{Cause, Operation, Step},
};
use crate::{
    node::{liveness::Liveness, model::Node},
    replay::{self, feature::Feature},
    rollout::model::Rollout,
    state::FleetState,
    time::LogTime,
};

impl Node {
    /// Returns the cordon or drain that an operator requested through Navarch, if any.
    pub fn operator_hold(&self) -> Option<&OperatorHold> {
        self.lifecycle().hold.as_ref()
    }

    /// Returns when an operator last cordoned or drained the node, in Navarch or in its scheduler,
    /// or `None` if the node is not in maintenance.
    pub fn maintenance_since(&self) -> Option<LogTime> {
        self.operator_hold().map(|hold| hold.since).max(self.lifecycle().scheduler_hold_since)
    }

    /// Returns since when the node has been faulty or unreachable.
    #[doc(hidden)]
    pub fn broken_since(&self) -> Option<LogTime> {
        let lost_at = match &self.liveness {
            Liveness::Lost(loss) => Some(loss.at),
            Liveness::Beating => None,
        };
        self.faults().map(|fault| fault.first_seen).chain(lost_at).min()
    }
}

impl FleetState {
    /// Returns whether the node is in maintenance only because `rollout` failed on it.
    #[doc(hidden)]
    pub fn is_held_by_rollout(&self, node: &Node, rollout: &Rollout) -> bool {
        if !self.supports(Feature::TypedReasons) {
            return replay::messages::is_held_by_rollout(node, rollout);
        }
        node.operator_hold().is_some_and(|hold| hold.owner == HoldOwner::Rollout(rollout.id))
    }

    /// Returns whether the node is in maintenance only because `operation` failed on it.
    pub(crate) fn is_held_by_operation(&self, node: &Node, operation: &Operation) -> bool {
        node.operator_hold().is_some_and(|hold| match self.supports(Feature::TypedReasons) {
            true => hold.owner == HoldOwner::Operation(operation.id),
            false => replay::messages::is_hold_of(hold, operation),
        })
    }

    /// Returns whether the node's cordon is the only record of a preflight check that it failed.
    #[doc(hidden)]
    pub fn has_failed_preflight(&self, node: &Node) -> bool {
        let Some(HoldOwner::Operation(id)) = node.operator_hold().map(|hold| hold.owner) else {
            return false;
        };
        self.finished_operations.get(&id).is_some_and(|one| one.cause == Cause::Preflight)
    }

    /// Returns when the maintenance of a faulty or unreachable node expires or reaches
    /// `maintenance_limit`. Returns `None` if the node is healthy or not in maintenance.
    pub fn protection_ends(&self, node: &Node) -> Option<LogTime> {
        let since = node.maintenance_since()?.max(node.broken_since()?);
        let limit = since.plus_ms(self.settings.maintenance_limit_ms);
        let hold = node.operator_hold().filter(|_| node.lifecycle().scheduler_hold_since.is_none());
        Some(hold.and_then(|hold| hold.until).map_or(limit, |until| until.min(limit)))
    }

    /// Returns whether the state machine refuses to repair, terminate or substitute the node's
    /// machine because of maintenance. The leader goes by [`Self::is_kept`].
    pub fn is_protected(&self, node: &Node, now: LogTime) -> bool {
        node.maintenance_since().is_some() && self.protection_ends(node).is_none_or(|end| now < end)
    }

    /// Returns whether the state machine refuses a scale-down of the node because of maintenance.
    pub(crate) fn refuses_scale_down(&self, node: &Node, now: LogTime) -> bool {
        self.is_protected(node, now) && !self.is_scale_down_requested(node)
    }

    /// Returns whether maintenance keeps the leader from repairing or terminating the node's
    /// machine. Unlike the state machine's protection, this outlasts `maintenance_limit`.
    #[doc(hidden)]
    pub fn is_kept(&self, node: &Node, now: LogTime) -> bool {
        match self.supports(Feature::LeaderPlans) {
            true => node.maintenance_since().is_some(),
            false => self.is_protected(node, now),
        }
    }

    /// Returns whether maintenance keeps the leader from choosing the node for a scale-down.
    pub fn is_protected_from_scale_down(&self, node: &Node, now: LogTime) -> bool {
        self.is_kept(node, now) && !self.is_scale_down_requested(node)
    }

    /// Returns whether an operator has scaled the node's pool down since the maintenance began, or
    /// is removing the pool.
    fn is_scale_down_requested(&self, node: &Node) -> bool {
        let pool = node.pool.as_ref().and_then(|pool| self.pool(pool.as_str()));
        pool.is_some_and(|pool| {
            self.is_retiring(pool.name.as_str()) || pool.scaled_down_at >= node.maintenance_since()
        })
    }

    /// Returns whether the node has been broken in maintenance for `maintenance_limit`.
    #[doc(hidden)]
    pub fn is_maintenance_overdue(&self, node: &Node, now: LogTime) -> bool {
        let since = node.maintenance_since().zip(node.broken_since());
        since.is_some_and(|(held, broken)| {
            held.max(broken).plus_ms(self.settings.maintenance_limit_ms) <= now
        }) && self.is_kept(node, now)
    }

    /// Returns whether a scale-down is terminating the node's machine although it was in
    /// maintenance then, and no operator has repeated the cordon or drain since.
    ///
    /// The pool forgets an operator's scale-down once its last surplus machine is terminating, which
    /// is before the provider is called. That the step has passed the gate is then the permission.
    #[doc(hidden)]
    pub fn is_removed_despite_maintenance(&self, node: &Node) -> bool {
        let removal = node
            .operation()
            .filter(|one| one.cause == Cause::ScaleDown && one.step() == Some(Step::Terminate));
        let Some(started_at) = removal.and_then(|one| one.started_at) else { return false };
        // Repeating the cordon of a healthy node does not change when its maintenance began.
        let is_repeated = || {
            self.commands_of(node.id.as_str()).iter().any(|one| {
                matches!(one.command_type, NodeCommandType::Cordon | NodeCommandType::Drain)
                    && started_at <= one.issued_at
            })
        };
        node.maintenance_since().is_some_and(|since| since < started_at) && !is_repeated()
    }

    /// Returns whether maintenance, a rollout or a cloud interruption explains the node's faults
    /// and missed heartbeats. If so, they do not count toward breakers or launch backoffs.
    pub fn is_outage_expected(&self, node: &Node, now: LogTime) -> bool {
        self.is_protected(node, now)
            || node.is_interruption_near(&self.settings, now)
            || self.is_silence_expected(node, now)
            || node.hand_over().is_some()
            || node.operation().is_some_and(Operation::explains_outage)
    }
}
