//! Restarts of a machine from outside: for a lost node, and as the power cycle that follows a reboot.

use navarch_agent_protocol::machine_checks::{self, Origin};
use navarch_proto::{
    api::HealthEventType,
    fleet::{ExternalPool, ProviderSpec},
};

use super::{model::Step, repair_action::RepairAction};
use crate::{
    health::condition::Condition,
    node::{
        command::{CommandState, NodeCommand},
        model::Node,
    },
    state::FleetState,
    time::{DAY_MS, LogTime},
};

/// The parameter that marks a command as executed by the provider. The agent acknowledges the
/// command after the restart.
pub const BY_PROVIDER: (&str, &str) = ("by", "provider");
/// The parameter of a restart that does not depend on the node being lost.
pub(crate) const POWER_CYCLE: &str = "power_cycle";
/// Why a machine without an instance cannot be restarted.
pub const NO_POWER_SWITCH: &str = "nothing is configured to power-cycle the machine; in its external \
    pool, set `external.restart`, and for `redfish` list the node in `external.bmcs`";
/// The XIDs for damaged memory cells, which a loss of power does not repair. Source: NVIDIA, "GPU
/// Memory Error Management".
const MEMORY_XIDS: [u32; 8] = [48, 63, 64, 92, 94, 95, 171, 172];

named_enum! {
    /// How the machines of an external pool are power-cycled.
    RestartMethod {
        /// They are not.
        None = "none",
        /// Through the management controllers in `external.bmcs`.
        Redfish = "redfish",
        /// With the leader's `server.restart_command`.
        Command = "command",
    }
}

impl RestartMethod {
    /// Returns a pool's method.
    pub fn of(pool: &ExternalPool) -> Self {
        Self::named(&pool.restart).unwrap_or(Self::None)
    }
}

impl NodeCommand {
    /// Returns whether the provider executes this command.
    pub fn is_by_provider(&self) -> bool {
        self.parameters.get(BY_PROVIDER.0).is_some_and(|by| by == BY_PROVIDER.1)
    }

    /// Returns whether this is the restart of a machine whose agent may be running.
    pub fn is_power_cycle(&self) -> bool {
        self.is_by_provider() && self.parameters.contains_key(POWER_CYCLE)
    }

    /// Returns whether this is a power cycle after which the node has not booted yet. Its agent
    /// would report it as failed.
    pub(crate) fn awaits_boot(&self, node: &Node) -> bool {
        self.is_power_cycle()
            && (self.state == CommandState::Queued
                || self.parameters.get("boot_id") == Some(&node.boot_id()))
    }
}

impl Condition {
    /// Returns whether a power cycle can end the fault although a reboot has not.
    fn may_yield_to_power_cycle(&self) -> bool {
        use HealthEventType::{EccDbe, EccSbe, Memory, Xid};
        match self.event.as_deref() {
            _ if self.action() == Some(RepairAction::Restart) => true,
            Some(event) if event.event_type() == Xid => !MEMORY_XIDS.contains(&event.code),
            Some(event) => !matches!(event.event_type(), Memory | EccSbe | EccDbe),
            None => machine_checks::origin(&self.rule) != Origin::Software,
        }
    }
}

impl Node {
    /// Returns whether the machine has had its restart of the day.
    pub fn was_just_restarted(&self, now: LogTime) -> bool {
        self.lifecycle().restarted_at.is_some_and(|at| now < at.plus_ms(DAY_MS))
    }
}

impl FleetState {
    /// Returns whether the node's external pool says how to power-cycle its machine.
    pub fn has_power_switch(&self, node: &Node) -> bool {
        self.external_pool_of(node).is_some_and(|pool| match RestartMethod::of(pool) {
            RestartMethod::None => false,
            RestartMethod::Redfish => pool.bmcs.iter().any(|one| one.node_id == node.id.as_str()),
            RestartMethod::Command => true,
        })
    }

    /// Returns whether the node's pool allows the restart of a lost machine.
    pub(crate) fn offers_restart(&self, node: &Node) -> bool {
        let external = || self.spec_of(node).filter(|_| self.has_power_switch(node));
        let is_allowed = self.managed_spec(node).or_else(external).is_some_and(|spec| {
            RepairAction::Reboot.is_made_by(spec)
                || (self.tracks_parts() && RepairAction::Restart.is_made_by(spec))
        });
        // Only a new boot ID shows that the restart has happened.
        is_allowed && !node.boot_id().is_empty()
    }

    /// Returns whether a power cycle is worth its time for the fault. By default, it is so only for
    /// physical machines: a cloud restarts a virtual one, and replaces it about as fast.
    fn power_cycles(&self, node: &Node, fault: &Condition) -> bool {
        let has_bmcs = |spec: &ProviderSpec| spec.hosts.iter().any(|host| !host.bmc_url.is_empty());
        let is_physical = || match self.instance_of(node) {
            Some(instance) => self.provider_spec(instance.provider.as_str()).is_some_and(has_bmcs),
            None => true,
        };
        let is_wanted = self.health_spec(node).is_some_and(|spec| {
            let is_needed = fault.action() == Some(RepairAction::Restart);
            RepairAction::Restart.is_made_by(spec)
                && (!spec.repair.is_empty() || is_needed || is_physical())
        });
        self.tracks_parts()
            && is_wanted
            && fault.may_yield_to_power_cycle()
            && !node.was_just_restarted(self.log_time)
    }

    /// Returns the least disruptive step that is left for a fault, and that Navarch may perform.
    pub fn next_repair(&self, node: &Node, fault: &Condition) -> Option<Step> {
        let is_left = |one: &RepairAction| {
            *one >= fault.least_repair()
                && (*one != RepairAction::Restart || self.power_cycles(node, fault))
        };
        let repairs = RepairAction::ALL.into_iter().filter(is_left);
        let mut goals = repairs.map(|repair| self.goal_for(node, Step::of_repair(repair)));
        goals.find(|step| self.offers(node, *step))
    }

    /// Returns the repair that the current step of the node's operation performs.
    pub(crate) fn current_repair(&self, node: &Node) -> Option<RepairAction> {
        let operation = node.operation()?;
        let command = operation.command.as_ref().and_then(|id| self.command(id.as_str()));
        match command.is_some_and(|one| one.is_power_cycle()) {
            true => Some(RepairAction::Restart),
            false => operation.step()?.repair(),
        }
    }
}
