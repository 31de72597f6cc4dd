use navarch_fleet::{
    CommandState, FleetState, LogTime, Node, NodeCommand, REPAIR_WAIT_LABEL, RepairAction,
    RepairStep,
};
use navarch_proto::api::Finding;

use super::lines::{finding, when};

/// Reports the completed repairs of an unhealthy node and the next one.
pub(super) fn findings(fleet: &FleetState, node: &Node, now: LogTime) -> Vec<Finding> {
    let Some(since) = node.health.latched_at.filter(|_| node.has_unhealthy_verdict()) else {
        return Vec::new();
    };
    let commands = fleet.commands_of(node.id.as_str());
    let made = commands.iter().filter(|command| command.issued_at >= since);
    let mut findings: Vec<_> = made.filter_map(|command| done(command, now)).collect();
    findings.extend(waits(fleet, node));
    findings.extend(next(fleet, node).map(|text| finding("next repair", text)));
    findings
}

/// Explains a repair that is waiting because the agent cannot determine whether the GPUs are in
/// use.
pub(super) fn waits(fleet: &FleetState, node: &Node) -> Option<Finding> {
    let action = fleet.open_commands_of(node.id.as_str()).find_map(|command| command.repair())?;
    let text = format!(
        "{} waits until the drain's deadline, because it is unknown whether the GPUs are in use: \
         {}. To finish sooner, check for jobs and repair the machine manually, or let the agent \
         list GPU processes. `navarch uncordon {} --clear-faults` cancels the repair",
        action.name(),
        node.label(REPAIR_WAIT_LABEL)?,
        node.id
    );
    Some(finding("repair", text))
}

fn done(command: &NodeCommand, now: LogTime) -> Option<Finding> {
    let action = command.repair()?;
    let at = command.finished_at.map(|at| when(at, now))?;
    let text = match command.state {
        CommandState::Succeeded => format!("{} succeeded {at}", action.name()),
        _ => {
            let why = command.error.lines().next().unwrap_or_default();
            format!("{} failed {at}: {why}", action.name())
        }
    };
    Some(finding("repair", text))
}

/// Describes the next repair step of an unhealthy node, or returns `None` if no repair is planned.
pub(crate) fn next(fleet: &FleetState, node: &Node) -> Option<String> {
    let repair = fleet.repair(node)?;
    let (name, id) = (repair.action.name(), &node.id);
    Some(match repair.step {
        RepairStep::Due if node.health.is_repair_requested() => match repair.action {
            RepairAction::Replace => "a replacement will be launched; once it is running, this \
                instance will be drained and terminated (at max_nodes, this instance is terminated \
                first)"
                .to_owned(),
            RepairAction::ResetGpu | RepairAction::Reboot | RepairAction::RepairHost => {
                format!("{name} will start once the node is drained")
            }
        },
        RepairStep::Due if repair.action == RepairAction::Replace => {
            "the instance is replaced as soon as the disruption budget and circuit breakers allow"
                .to_owned()
        }
        RepairStep::Due => {
            format!(
                "{name}: the node is drained first, as soon as the disruption budget and circuit \
                 breakers allow"
            )
        }
        RepairStep::Draining => format!("{name} will start once the node is drained"),
        RepairStep::Ready | RepairStep::Running if repair.action == RepairAction::RepairHost => {
            "the provider is repairing the host; the node returns to service after its next boot"
                .to_owned()
        }
        RepairStep::Ready => {
            format!("{name}: the node is drained, and the command is being sent to its agent")
        }
        RepairStep::Running => format!(
            "the agent is running {name}; the node then returns to service, or `{}` follows if \
             that fails",
            match repair.action.next() {
                RepairAction::RepairHost if !fleet.repairs_host_of(node) =>
                    RepairAction::Replace.name(),
                next => next.name(),
            }
        ),
        RepairStep::Done => format!("{name} is done; the node returns to service shortly"),
        RepairStep::Failed => {
            format!(
                "none: {name} failed; request another repair with `navarch node repair {id}`, or \
                 uncordon it with --clear-faults"
            )
        }
    })
}
