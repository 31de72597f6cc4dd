//! Follows a machine's network cards by their GUIDs. Only the fault of a counter needs that, because
//! every other check reads whichever card is in the slot.

use navarch_agent_protocol::machine_checks::{CARD, is_latched};
use navarch_fleet::Node;
use navarch_proto::api::HealthCheckResult;

/// Returns the card that a fault in `result` would belong to, or an empty string.
pub(super) fn of_counter(result: &HealthCheckResult) -> &str {
    result.details.get(CARD).filter(|_| is_latched(&result.check_name)).map_or("", String::as_str)
}

/// Returns the node's faulty cards that have left it, and whose slots hold other cards.
pub(super) fn exchanged(node: &Node, results: &[HealthCheckResult]) -> Vec<String> {
    let present = || results.iter().filter_map(|one| one.details.get(CARD)?.split_once('='));
    let is_exchanged = |(slot, guid): (&str, &str)| {
        present().any(|(other, _)| other == slot) && present().all(|(_, other)| other != guid)
    };
    let cards = node.conditions().iter().map(|one| &*one.card);
    cards.filter(|card| card.split_once('=').is_some_and(is_exchanged)).map(str::to_owned).collect()
}
