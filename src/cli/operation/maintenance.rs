//! Output about nodes in maintenance.

use std::{collections::BTreeSet, time::Duration};

use navarch_client::rpc::ListOperations;
use navarch_fleet::Step;
use navarch_proto::api::{
    GetFleetStatusResponse, ListOperationsRequest, MaintenanceInfo, OperationInfo,
};

use crate::{
    cost::rows::dollars,
    invocation::Invocation,
    output::{Cell, CellStyle, Format, age, message},
};

/// The longest time by which a warning may delay a cordon or drain.
const WARNING_TIMEOUT: Duration = Duration::from_secs(1);

/// Returns whether the operation is in a step that changes the machine.
pub(crate) fn is_acting(operation: &OperationInfo) -> bool {
    operation.steps.iter().any(|one| one.state == "running")
        && Step::named(&operation.step).is_some_and(Step::ends_work)
}

/// Warns of the steps that maintenance may be too late to stop. Call this before the cordon or
/// drain, which cancels their operations.
pub(crate) async fn warn_of_started_steps(nodes: &[String], invocation: &Invocation) {
    let Ok(client) = invocation.client() else { return };
    let node_id = if let [only] = nodes { only.clone() } else { String::new() };
    let mut options = invocation.call_options();
    options.timeout = options.timeout.min(WARNING_TIMEOUT);
    let request = ListOperationsRequest { node_id, ..ListOperationsRequest::default() };
    let Ok(answer) = client.call::<ListOperations>(request, &options).await else { return };
    let nodes: BTreeSet<_> = nodes.iter().collect();
    for one in answer.message.operations {
        if nodes.contains(&one.node_id) && is_acting(&one) {
            let OperationInfo { step, id, node_id, .. } = one;
            message(&format!(
                "warning: the {step} step of operation {id} has started on node {node_id}, and may \
                 run to its end; check that it has ended before you work on the node or uncordon it"
            ));
        }
    }
}

/// Prints to stderr that `count` cordoned or drained nodes are in maintenance (exempt from
/// automatic repair). Also warns if the scheduler will not be notified of the cordon or drain.
pub(crate) async fn note(count: usize, invocation: &Invocation) {
    if count > 0 {
        crate::operation::suspension::warn(invocation).await;
    }
    let shows_text = matches!(invocation.printer.format(), Format::Table | Format::Wide);
    if count > 0 && shows_text {
        let (subject, object) =
            if count == 1 { ("the node is", "it") } else { ("the nodes are", "them") };
        message(&format!(
            "{subject} in maintenance: Navarch does not repair or replace {object} on its own; \
             `navarch explain node ID` shows for how long"
        ));
    }
}

/// Returns the status lines for rollouts, and for maintenance that has lasted over a day.
pub(crate) fn lines(fleet: &GetFleetStatusResponse, now_ms: u64) -> Vec<(&'static str, Cell)> {
    let more = |count: u32, listed: usize| {
        Some((count as usize).saturating_sub(listed)).filter(|more| *more > 0)
    };
    let held = fleet.long_maintenance.iter().map(|one| held(one, now_ms));
    let unlisted = more(fleet.long_maintenance_count, fleet.long_maintenance.len());
    let held = held.chain(unlisted.map(|more| format!("{more} more nodes for over 24h")));
    fleet
        .rollouts
        .iter()
        .map(|one| ("Rollout", crate::rollout::rows::line(one)))
        .chain(held.map(|text| ("Maintenance", Cell::styled(text, CellStyle::Warning))))
        .collect()
}

fn held(info: &MaintenanceInfo, now_ms: u64) -> String {
    let hold = info.hold.clone().unwrap_or_default();
    let owner = if hold.name.is_empty() { "a cordon in the scheduler" } else { &hold.name };
    let up_to = if info.is_upper_bound { "up to " } else { "" };
    let cost = info
        .dollars
        .map_or("cost unknown".to_owned(), |cost| format!("{up_to}{} so far", dollars(cost)));
    let separator = if hold.reason.is_empty() { "" } else { ": " };
    let lasted = age::age(hold.since.as_ref(), now_ms);
    format!("node {} for {lasted} ({cost}), by {owner}{separator}{}", info.node_id, hold.reason)
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::NodeHold;

    use super::*;

    #[test]
    fn status_shows_the_cost_of_nodes_in_maintenance_over_24_hours_and_how_many_are_omitted() {
        let since = Some(prost_types::Timestamp::default());
        let hold = Some(NodeHold { name: "ada".to_owned(), since, ..NodeHold::default() });
        let info = |dollars| MaintenanceInfo {
            node_id: "n".to_owned(),
            hold: hold.clone(),
            dollars,
            is_upper_bound: false,
        };
        let fleet = GetFleetStatusResponse {
            long_maintenance: vec![info(Some(1_200.0)), info(None)],
            long_maintenance_count: 5,
            ..GetFleetStatusResponse::default()
        };
        let lines = lines(&fleet, 30 * 3_600_000);
        let texts: Vec<_> = lines.iter().map(|(_, cell)| cell.text()).collect();
        let expected = [
            "node n for 30h ($1,200.00 so far), by ada",
            "node n for 30h (cost unknown), by ada",
            "3 more nodes for over 24h",
        ];
        assert_eq!(texts, expected);
    }
}
