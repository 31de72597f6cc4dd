use navarch_fleet::{CommandState, FleetState, Instance, LogTime, Node, NodeCommand};
use navarch_proto::{
    api::NodeCommandType,
    fleet::{FailInstance, FailureKind, QueueCommand, UncordonNode, proposal::Kind},
};

/// Timeout for a new machine's preflight check: 30 minutes, which the longer DCGM diagnostics need.
const CHECK_DEADLINE_MS: u64 = 1_800_000;
/// The parameter that distinguishes a preflight command from a diagnostic sent by an operator.
const PURPOSE: (&str, &str) = ("for", "preflight");

/// Returns the next step for each node that awaits its preflight check: queue the check, then
/// uncordon the node or fail its instance.
pub(crate) fn steps(fleet: &FleetState, now_ms: u64) -> impl Iterator<Item = Kind> {
    let waiting = fleet.inactive_nodes().filter(|node| node.awaits_preflight);
    waiting.filter_map(move |node| {
        let instance = fleet.instance_of(node)?;
        let name = &fleet.pool_spec(instance.pool.as_str())?.preflight;
        step(fleet, node, instance, name, now_ms)
    })
}

fn step(
    fleet: &FleetState,
    node: &Node,
    instance: &Instance,
    name: &str,
    now_ms: u64,
) -> Option<Kind> {
    if name.is_empty() {
        return Some(serve(node, "the pool no longer has a preflight check"));
    }
    let since = instance.ready_at.unwrap_or(instance.state_since);
    let commands = fleet.commands_of(node.id.as_str());
    let mut checks = commands.iter().rev().filter(|command| is_check(command, since));
    let check = checks.next();
    // A machine launched before a snapshot restore skips the preflight check, because it may have
    // started jobs since the snapshot was taken.
    let is_failed = check.is_some_and(|check| check.state == CommandState::Failed);
    if instance.rented_from().as_ms() < fleet.restored_ms() && !is_failed {
        return Some(serve(
            node,
            &format!(
                "preflight check {name} was skipped, because the machine was launched before the \
             fleet was restored from a snapshot"
            ),
        ));
    }
    let Some(check) = check else {
        return Some(Kind::QueueCommand(order(fleet, node, name, since, now_ms)));
    };
    match check.state {
        CommandState::Queued | CommandState::Delivered => None,
        CommandState::Succeeded => {
            Some(serve(node, &format!("the node passed preflight check {name}")))
        }
        CommandState::Failed | CommandState::Expired if fleet.is_observed(instance) => None,
        CommandState::Failed | CommandState::Expired => {
            let why = check.error.lines().next().unwrap_or_default();
            Some(Kind::FailInstance(FailInstance {
                instance_id: instance.id.as_str().to_owned(),
                kind: FailureKind::Preflight.into(),
                reason: format!("preflight check {name} failed: {why}"),
                instance_revision: instance.revision.0,
                ..FailInstance::default()
            }))
        }
    }
}

fn is_check(command: &NodeCommand, since: LogTime) -> bool {
    let purpose = command.parameters.get(PURPOSE.0).map(String::as_str);
    purpose == Some(PURPOSE.1) && command.issued_at >= since
}

fn order(fleet: &FleetState, node: &Node, name: &str, since: LogTime, now_ms: u64) -> QueueCommand {
    // The expected GPU count is passed in a separate parameter, because agents of earlier releases
    // would enforce the `gpus` parameter even without NVML.
    let (found, expected) = (node.gpu_count.to_string(), fleet.expected_gpus(node).to_string());
    let parameters = [("name", name), PURPOSE, ("gpus", &found), ("expected_gpus", &expected)]
        .map(|(key, value)| (key.to_owned(), value.to_owned()));
    QueueCommand {
        // The command ID is deterministic, so that a new leader does not queue a duplicate.
        command_id: format!("preflight-{}-{}", node.number.0, since.as_ms()),
        node_id: node.id.as_str().to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters.into(),
        deadline_ms: now_ms.saturating_add(CHECK_DEADLINE_MS),
    }
}

fn serve(node: &Node, reason: &str) -> Kind {
    Kind::UncordonNode(UncordonNode {
        node_id: node.id.as_str().to_owned(),
        reason: reason.to_owned(),
        keep_verdict: true,
        ..UncordonNode::default()
    })
}
