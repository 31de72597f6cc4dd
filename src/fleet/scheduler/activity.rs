//! What other systems are doing with a machine, and which of its symptoms that explains.

use navarch_proto::fleet::MachineActivity;

use super::occupancy::dead_work::LOST_GPU_RULE;
use crate::{
    health::condition::{Condition, ConditionClass, ConditionSource},
    node::{liveness::Liveness, model::Node},
    operation::model::Operation,
    state::FleetState,
    time::LogTime,
};

/// How long the driver and the agent get to start after an upgrade: 10 minutes. The GPU Operator
/// restores its labels before the new driver is built.
const DRIVER_START_MS: u64 = 600_000;
/// How long a machine must be lost before it is handed over: 15 minutes, which outlasts a reboot.
const DEAD_AFTER_MS: u64 = 900_000;

impl Node {
    /// Returns what the node's scheduler shows about its machine.
    #[doc(hidden)]
    pub fn activity(&self) -> MachineActivity {
        self.scheduler.as_ref().map(|status| status.activity).unwrap_or_default()
    }

    /// Returns whether the machine's owner is removing it.
    #[doc(hidden)]
    pub fn is_being_removed(&self) -> bool {
        self.activity() == MachineActivity::Removing
    }

    /// Returns whether the machine has long been lost, and its scheduler cannot reach it either.
    pub fn is_dead(&self, now: LogTime) -> bool {
        let Liveness::Lost(loss) = &self.liveness else { return false };
        self.activity() == MachineActivity::Down && loss.at.plus_ms(DEAD_AFTER_MS) <= now
    }
}

impl Condition {
    /// Returns whether unloading the GPU driver could have caused this fault or hold. It causes no
    /// XID.
    pub(crate) fn may_follow_from_upgrade(&self) -> bool {
        matches!(self.class, ConditionClass::Fault | ConditionClass::Hold)
            && (self.source == ConditionSource::Check || *self.rule == *LOST_GPU_RULE)
    }
}

impl FleetState {
    /// Returns whether the node's agent may be gone because the machine is asleep or being removed, or
    /// its driver upgraded. Such a node is not declared lost.
    #[doc(hidden)]
    pub fn is_silence_expected(&self, node: &Node, now: LogTime) -> bool {
        let method = node.operation().and_then(Operation::replace_method);
        matches!(node.activity(), MachineActivity::Unlisted | MachineActivity::Asleep)
            || (node.is_being_removed() && self.is_hold_recent(node, now))
            || method.is_some_and(|one| one.always_removes())
            || self.is_driver_changing(node, now)
    }

    /// Turns a new finding that a driver upgrade explains into an advisory. If the problem outlasts
    /// the upgrade, a later report makes it a fault.
    pub(crate) fn excused(&self, node: &Node, seen: Condition, now: LogTime) -> Condition {
        let is_known =
            |one: &Condition| one.is_same(&seen) && one.class != ConditionClass::Advisory;
        let is_excused = seen.may_follow_from_upgrade()
            && self.is_driver_changing(node, now)
            && !node.conditions().iter().any(is_known);
        if is_excused { Condition { class: ConditionClass::Advisory, ..seen } } else { seen }
    }

    fn is_driver_changing(&self, node: &Node, now: LogTime) -> bool {
        let ended_at = node.lifecycle().driver_upgraded_at;
        let is_starting = ended_at.is_some_and(|at| now < at.plus_ms(DRIVER_START_MS));
        let is_upgrading = node.activity() == MachineActivity::UpgradingDriver;
        (is_starting || (is_upgrading && self.is_hold_recent(node, now)))
            && !node.operation().is_some_and(Operation::has_acted)
    }

    /// Returns whether another system has had the node for less than `maintenance_limit`.
    fn is_hold_recent(&self, node: &Node, now: LogTime) -> bool {
        let since = node.lifecycle().scheduler_hold_since;
        since.is_none_or(|at| now < at.plus_ms(self.settings.maintenance_limit_ms))
    }
}
