use navarch_fleet::{
    BY_PROVIDER, Drain, FleetState, LogTime, Node, Repair, RepairAction, RepairStep,
    SchedulingState,
};
use navarch_proto::{
    api::{DecidingEvent, HealthStatus, NodeCommandType},
    fleet::{DrainNode, QueueCommand, RecordVerdict, UncordonNode, proposal::Kind},
};

use crate::compat::drains::DRAIN_DEADLINE_MS;

/// Deadline for a GPU reset: 15 minutes. A reset takes one minute, but the agent runs commands
/// sequentially.
const RESET_DEADLINE_MS: u64 = 900_000;
/// Deadline for a machine to reboot and detect its GPUs: 30 minutes, because large machines test
/// their memory first.
const REBOOT_DEADLINE_MS: u64 = 1_800_000;

/// Deadline for a lost machine to return after a provider restart: 15 minutes. The pool is one
/// machine short meanwhile.
const RESTART_DEADLINE_MS: u64 = 900_000;

/// Default deadline for a provider to repair a host: one day.
const HOST_REPAIR_TIMEOUT_MS: u64 = 86_400_000;

/// Returns the node's current repair, or `None` once a repair has failed and the node has been left
/// for an operator to handle.
pub(crate) fn due(fleet: &FleetState, node: &Node) -> Option<Repair> {
    let drains = matches!(node.administrative, SchedulingState::Draining(_));
    fleet.repair(node).filter(|repair| repair.step != RepairStep::Failed || drains)
}

/// Returns the next steps of the repairs that operators requested for standalone nodes.
pub(crate) fn of_standalone_nodes(fleet: &FleetState, now_ms: u64) -> impl Iterator<Item = Kind> {
    let standalone = fleet.inactive_nodes().filter(|node| node.instance_id.is_none());
    standalone.filter_map(move |node| {
        let repair = due(fleet, node).filter(|one| one.action != RepairAction::Replace)?;
        next_step(fleet, node, repair, now_ms)
    })
}

/// Returns the next step of a repair: drain the node, queue the repair command, then uncordon the
/// node.
pub(crate) fn next_step(
    fleet: &FleetState,
    node: &Node,
    repair: Repair,
    now_ms: u64,
) -> Option<Kind> {
    match repair.step {
        RepairStep::Due => Some(drain(node, now_ms)),
        RepairStep::Draining | RepairStep::Running => None,
        RepairStep::Ready => Some(Kind::QueueCommand(order(fleet, node, repair.action, now_ms))),
        RepairStep::Done => Some(Kind::UncordonNode(UncordonNode {
            node_id: node.id.as_str().to_owned(),
            reason: format!(
                "{} completed; the reason for the repair was: {}",
                repair.action.name(),
                node.health.reason
            ),
            keep_cordon: true,
            ..UncordonNode::default()
        })),
        // The node stays marked unhealthy, so that it receives no work.
        RepairStep::Failed => Some(Kind::UncordonNode(UncordonNode {
            node_id: node.id.as_str().to_owned(),
            reason: format!(
                "{} failed, and the node needs attention from an operator",
                repair.action.name()
            ),
            keep_cordon: true,
            keep_verdict: true,
            ..UncordonNode::default()
        })),
    }
}

/// Builds the proposal that drains an unhealthy node.
pub(crate) fn drain(node: &Node, now_ms: u64) -> Kind {
    // If the cloud's time for reclaiming the machine has passed, the drain deadline is immediate.
    let leaves_at = node.health.leaves_at().map(|at| at.as_ms().max(now_ms + 1));
    Kind::DrainNode(DrainNode {
        node_id: node.id.as_str().to_owned(),
        reason: node.replacement_reason().to_string(),
        deadline_ms: leaves_at.unwrap_or(u64::MAX).min(now_ms.saturating_add(DRAIN_DEADLINE_MS)),
        for_verdict: true,
        ..DrainNode::default()
    })
}

fn order(fleet: &FleetState, node: &Node, action: RepairAction, now_ms: u64) -> QueueCommand {
    let deadline = match node.administrative {
        SchedulingState::Draining(Drain { deadline, .. }) => deadline.map_or(0, LogTime::as_ms),
        _ => 0,
    };
    // The agent may wait for idle GPUs until the drain deadline, because without a workload system
    // only the agent knows whether they are in use.
    let by_provider = action == RepairAction::RepairHost;
    let idle_ms = if by_provider { 0 } else { deadline.saturating_sub(now_ms) };
    let takes_ms = match action {
        RepairAction::ResetGpu => RESET_DEADLINE_MS,
        RepairAction::Reboot | RepairAction::Replace => REBOOT_DEADLINE_MS,
        RepairAction::RepairHost => host_repair_timeout_ms(fleet, node),
    };
    let latched_at = node.health.latched_at.unwrap_or_default();
    let commands = fleet.commands_of(node.id.as_str());
    let before = commands.iter().filter(|command| command.issued_at >= latched_at).count();
    let parameters = [
        ("name", action.name().to_owned()),
        ("boot_id", node.boot_id()),
        ("gpus", node.gpu_count.to_string()),
        match by_provider {
            true => (BY_PROVIDER.0, BY_PROVIDER.1.to_owned()),
            false => ("idle_seconds", (idle_ms / 1_000).to_string()),
        },
    ];
    QueueCommand {
        // The command ID is deterministic, so that a new leader does not queue a duplicate.
        command_id: format!("{}-{}-{}-{before}", action.name(), node.number.0, latched_at.as_ms()),
        node_id: node.id.as_str().to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters.map(|(key, value)| (key.to_owned(), value)).into(),
        deadline_ms: now_ms.saturating_add(idle_ms).saturating_add(takes_ms),
    }
}

/// Builds the command for the provider to restart a lost node's machine. The agent acknowledges it
/// after the restart.
pub(crate) fn restart(node: &Node, now_ms: u64) -> Kind {
    let parameters = [
        ("name", RepairAction::Reboot.name().to_owned()),
        ("boot_id", node.boot_id()),
        ("gpus", node.gpu_count.to_string()),
        (BY_PROVIDER.0, BY_PROVIDER.1.to_owned()),
    ];
    Kind::QueueCommand(QueueCommand {
        // The command ID is deterministic, so that a new leader does not queue a duplicate.
        command_id: format!("restart-{}-{}", node.number.0, node.revision.0),
        node_id: node.id.as_str().to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters.map(|(key, value)| (key.to_owned(), value)).into(),
        deadline_ms: now_ms.saturating_add(RESTART_DEADLINE_MS),
    })
}

fn host_repair_timeout_ms(fleet: &FleetState, node: &Node) -> u64 {
    let spec = node.pool.as_ref().and_then(|pool| fleet.pool_spec(pool.as_str()));
    spec.map(|spec| spec.host_repair_timeout_ms)
        .filter(|ms| *ms > 0)
        .unwrap_or(HOST_REPAIR_TIMEOUT_MS)
}

/// Returns whether the provider may be asked to repair a lost node's host once no machine restart
/// is left to try.
pub(crate) fn may_report_host(fleet: &FleetState, node: &Node) -> bool {
    node.is_lost() && !node.health.latched && fleet.repairs_host_of(node)
}

/// Builds the proposal that marks a lost node as unhealthy, which starts the host repair and keeps
/// jobs off the node if its agent reconnects first.
pub(crate) fn faulty_host(fleet: &FleetState, node: &Node) -> Kind {
    let reason = "its agent sends no heartbeats, even after a restart".to_owned();
    let action = RepairAction::RepairHost.name().to_owned();
    let event = DecidingEvent {
        gpu_index: -1,
        message: reason.clone(),
        action,
        ..DecidingEvent::default()
    };
    Kind::RecordVerdict(RecordVerdict {
        node_id: node.id.as_str().to_owned(),
        verdict: HealthStatus::Unhealthy.into(),
        events: HealthStatus::Unhealthy.into(),
        rule: "silent-host".to_owned(),
        reason,
        policy_revision: fleet.policy_revision(),
        node_incarnation: node.incarnation,
        deciding_event: Some(event),
        ..RecordVerdict::default()
    })
}
