//! Hands a node's memo to its agent, and brings back what it has after a restore or `node forget`.

use navarch_fleet::{FleetState, Node};
use navarch_proto::{
    api::ReportHealthRequest,
    fleet::{ConfirmNode, NodeMemo, proposal::Kind},
};
use prost::Message as _;

/// The size of the largest memo that is read. No replica writes one of half that size.
const MAX_BYTES: usize = 512 * 1_024;

/// Returns the memo for the response to a report, or `None` if the agent must keep its own.
pub(super) fn for_agent(fleet: &FleetState, node: &Node) -> Option<Vec<u8>> {
    // Below feature level 5, the empty memo replaces one that would become outdated.
    let is_current = fleet.records_machines() || fleet.adoption().is_none();
    (is_current && !node.is_unconfirmed())
        .then(|| fleet.memo(node).unwrap_or_default().encode_to_vec())
}

/// Returns the confirmation that follows a report.
pub(super) fn after_report(fleet: &FleetState, request: &ReportHealthRequest) -> Option<Kind> {
    let node = fleet.node(&request.node_id).filter(|_| fleet.records_machines())?;
    let bytes = Some(&*request.memo).filter(|bytes| bytes.len() <= MAX_BYTES);
    let memo =
        bytes.and_then(|bytes| NodeMemo::decode(bytes).ok()).filter(|one| one.version.is_some());
    let is_due = match (&memo, node.is_unconfirmed()) {
        (Some(_), true) => !request.results.is_empty() || has_no_checks(fleet),
        (None, true) => fleet.adoption().is_none(),
        (Some(memo), false) => {
            let is_of_forgotten_node = memo.version?.number != node.number.0;
            memo.version?.restored_ms < fleet.restored_ms()
                || (is_of_forgotten_node && !memo.conditions.is_empty())
        }
        (None, false) => false,
    };
    is_due.then(|| Kind::ConfirmNode(ConfirmNode { node_id: request.node_id.clone(), memo }))
}

/// Returns the confirmation that follows a heartbeat. Without checks, an older agent sends no reports.
pub(super) fn after_heartbeat(fleet: &FleetState, node: &Node) -> Option<Kind> {
    (node.is_unconfirmed() && fleet.adoption().is_none() && has_no_checks(fleet))
        .then(|| Kind::ConfirmNode(ConfirmNode { node_id: node.id.to_string(), memo: None }))
}

fn has_no_checks(fleet: &FleetState) -> bool {
    fleet.settings().enabled_health_checks.is_empty()
}
