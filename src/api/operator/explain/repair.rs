use navarch_fleet::{FleetState, Node, REPAIR_WAIT_LABEL};
use navarch_proto::api::Finding;

use super::lines::finding;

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
