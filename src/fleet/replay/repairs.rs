//! Repairs below feature level 2, whose progress is derived from the verdict, the drain, the
//! commands and the GPU history.

use navarch_proto::{fleet::PoolSpec, timestamp::to_unix_ms};

use super::feature::Feature;
use crate::{
    health::model::Health,
    node::{
        command::CommandState,
        liveness::Liveness,
        model::Node,
        scheduling_state::{Drain, SchedulingState},
    },
    operation::{
        repair_action::{Repair, RepairAction, RepairStep},
        repairs::wanted,
    },
    state::FleetState,
    time::LogTime,
};

/// Returns the next repair for an unhealthy node. `None` leaves the node to the replacement logic,
/// which acts on its health reports.
pub(crate) fn progress(state: &FleetState, node: &Node) -> Option<Repair> {
    let latched_at = node.health.latched_at.filter(|_| node.has_unhealthy_verdict())?;
    let instance = state.instance_of(node);
    if !state.supports(Feature::Repairs) || instance.is_some_and(|one| one.is_being_replaced()) {
        return None;
    }
    let requested =
        requested(&node.health).and_then(|(action, at)| state.requested_repair(node, action, at));
    let failed = requested.filter(|repair| repair.step == RepairStep::Failed);
    requested
        .filter(|_| failed.is_none())
        .or_else(|| {
            let spec = state.pool_spec(instance?.pool.as_str())?;
            state.required_repair(node, spec, latched_at)
        })
        .or(failed)
}

impl FleetState {
    /// Returns the progress of a repair that an operator requested.
    fn requested_repair(&self, node: &Node, action: RepairAction, at: LogTime) -> Option<Repair> {
        let step = match self.last_repair(node, at) {
            Some((made, state)) if state.is_open() => return running(node, made),
            Some((_, CommandState::Succeeded)) => Some(RepairStep::Done),
            Some(_) => Some(RepairStep::Failed),
            None if action == RepairAction::Replace => Some(RepairStep::Due),
            None => step(node, true),
        };
        let needs_agent = action != RepairAction::RepairHost;
        step.filter(|step| !(needs_agent && node.is_lost()) || *step == RepairStep::Done)
            .map(|step| Repair { action, step })
    }

    /// Returns the repair that the findings of rules and checks require.
    fn required_repair(&self, node: &Node, spec: &PoolSpec, since: LogTime) -> Option<Repair> {
        let repairs_host = self.repairs_host_of(node) && node.health.leaves_at().is_none();
        let (wanted, event) = match wanted(&node.health) {
            Some((RepairAction::Replace, event)) if repairs_host => {
                (RepairAction::RepairHost, event)
            }
            None if repairs_host && !node.health.is_repair_requested() => {
                (RepairAction::RepairHost, node.health.event.as_deref())
            }
            wanted => wanted?,
        };
        let failed = match self.last_repair(node, since) {
            Some((made, state)) if state.is_open() => return running(node, made),
            Some((action, CommandState::Succeeded)) => {
                return Some(Repair { action, step: RepairStep::Done });
            }
            Some((made, _)) => Some(made),
            None => self.recent_repair(node, event, since),
        };
        let least = failed.map_or(wanted, |failed| wanted.max(failed.next()));
        let may = |action: &RepairAction| action.is_made_by(spec) && node.allows_repair(*action);
        let agents = [RepairAction::ResetGpu, RepairAction::Reboot];
        let action = agents.into_iter().filter(|action| *action >= least).find(may);
        let by_provider = repairs_host && least <= RepairAction::RepairHost;
        let action = action.or(by_provider.then_some(RepairAction::RepairHost));
        let step = match action {
            Some(RepairAction::RepairHost) => step(node, false),
            _ if node.is_lost() => None,
            Some(_) => step(node, false),
            None if node.health.leaves_at().is_some() => Some(RepairStep::Due),
            None => failed.map(|_| RepairStep::Due),
        };
        step.map(|step| Repair { action: action.unwrap_or(RepairAction::Replace), step })
    }

    /// Returns the node's last repair command since `since`, with its state.
    fn last_repair(&self, node: &Node, since: LogTime) -> Option<(RepairAction, CommandState)> {
        let commands = self.commands_of(node.id.as_str());
        let since = commands.iter().rev().filter(|command| command.issued_at >= since);
        since.filter_map(|command| Some((command.repair()?, command.state))).next()
    }

    /// Returns the progress of a lost node's restart, or `None` if no restart applies. A node that
    /// is lost again while its restart command is still stored (one day) is replaced instead.
    pub fn restart(&self, node: &Node) -> Option<RepairStep> {
        let Liveness::Lost(_) = node.liveness else { return None };
        let instance = self.instance_of(node)?;
        let spec = self.pool_spec(instance.pool.as_str())?;
        let made = RepairAction::Reboot.is_made_by(spec);
        if !self.supports(Feature::Repairs) || !made || instance.is_being_replaced() {
            return None;
        }
        let commands = self.commands_of(node.id.as_str());
        match commands.iter().rev().find(|command| command.is_by_provider()) {
            Some(last) => last.state.is_open().then_some(RepairStep::Running),
            // Old agents report no boot id, so they cannot confirm that the restart worked.
            None => (!node.boot_id().is_empty()).then_some(RepairStep::Due),
        }
    }
}

/// Returns `action` as a repair in progress, if it can continue. A lost node cannot reset its GPUs,
/// but a node is expected to miss heartbeats during a reboot.
fn running(node: &Node, action: RepairAction) -> Option<Repair> {
    let continues = !node.is_lost() || action >= RepairAction::Reboot;
    continues.then_some(Repair { action, step: RepairStep::Running })
}

/// Returns the last repair that an operator requested, and its time.
fn requested(health: &Health) -> Option<(RepairAction, LogTime)> {
    let event = health.events().filter(|event| !event.requested_by.is_empty()).last()?;
    let at = event.reported_at.map_or(0, |at| to_unix_ms(&at));
    Some((RepairAction::named(&event.action)?, LogTime::from_ms(at)))
}

/// Returns the repair step that the node's scheduling state allows.
fn step(node: &Node, by_operator: bool) -> Option<RepairStep> {
    match node.administrative {
        SchedulingState::Active => Some(RepairStep::Due),
        SchedulingState::Draining(Drain { for_verdict, drained, .. })
            if for_verdict || by_operator =>
        {
            Some(if drained { RepairStep::Ready } else { RepairStep::Draining })
        }
        SchedulingState::Cordoned if by_operator || node.spare_since.is_some() => {
            Some(RepairStep::Due)
        }
        // No repair starts on a node taken out of service for a reason other than its health.
        SchedulingState::Cordoned | SchedulingState::Draining(_) | SchedulingState::Terminated => {
            None
        }
    }
}
