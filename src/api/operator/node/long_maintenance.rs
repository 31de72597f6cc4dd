use navarch_analysis::holds_info;
use navarch_fleet::{FleetState, LogTime, Node};
use navarch_proto::{api::MaintenanceInfo, timestamp::to_unix_ms};

/// After this time (24 hours), a node in maintenance is reported, because the operator may have
/// forgotten it.
const REPORT_AFTER_MS: u64 = 86_400_000;

/// Returns the nodes that have been in maintenance for more than 24 hours, longest first.
pub(crate) fn long_maintenance(fleet: &FleetState, now: LogTime) -> Vec<MaintenanceInfo> {
    let held = fleet.nodes().filter(|node| node.maintenance_since().is_some());
    let mut all: Vec<_> = held.filter_map(|node| of_node(fleet, node, now)).collect();
    all.sort_by_key(|(since_ms, _)| *since_ms);
    all.into_iter().map(|(_, info)| info).collect()
}

fn of_node(fleet: &FleetState, node: &Node, now: LogTime) -> Option<(u64, MaintenanceInfo)> {
    let holds = holds_info(fleet, node, now).into_iter();
    let (since_ms, hold) = holds
        .filter(|hold| matches!(hold.owner.as_str(), "operator" | "scheduler"))
        .filter_map(|hold| Some((to_unix_ms(hold.since.as_ref()?), hold)))
        .min_by_key(|(since_ms, _)| *since_ms)?;
    let lasted_ms = now.as_ms().checked_sub(since_ms).filter(|ms| *ms > REPORT_AFTER_MS)?;
    let hours = std::time::Duration::from_millis(lasted_ms).as_secs_f64() / 3_600.0;
    let price = fleet.price_of_node(node);
    let info = MaintenanceInfo {
        node_id: node.id.to_string(),
        hold: Some(hold),
        dollars: price.map(|price| price.per_hour * hours),
        is_upper_bound: price.is_some_and(|price| price.is_upper_bound),
    };
    Some((since_ms, info))
}
