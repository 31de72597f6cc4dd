//! The problems and the nodes that are out of service, as `status` and `top` print them.

use navarch_api::{node_counts::NodeCounts, redundancy};
use navarch_fleet::{Feature, NodeState, Problem, ProblemKind};
use navarch_proto::api::{GetFleetStatusResponse, NodeInfo, ProblemInfo};
use navarch_util::one_line;

use super::overview::Overview;
use crate::{
    node::rows::state_cell,
    output::{Cell, CellStyle, Column, Screen, age, render, render_pairs},
};

/// The maximum number of problems to print, unless the output is wide.
const MAX_PRINTED: usize = 10;
const NODES: [Column; 5] = [
    Column::always("Node"),
    Column::always("Pool"),
    Column::always("State"),
    Column::always("Operation"),
    Column::always("Reason"),
];

/// Returns the number of nodes in each state, or `None` if the group is too old to report it.
pub(super) fn states(fleet: &GetFleetStatusResponse) -> Option<NodeCounts> {
    let counts = fleet.nodes_by_state.iter();
    let counts = counts.filter_map(|(name, count)| Some((NodeState::named(name)?, *count)));
    (!fleet.nodes_by_state.is_empty()).then(|| counts.collect())
}

/// Adds the problems that the other fields show, if the group cannot list them itself.
pub(super) fn complete(Overview { fleet, group }: &mut Overview) {
    if fleet.nodes_by_state.is_empty() {
        fleet.problems_incomplete = "the group runs an older release".to_owned();
        fleet.problems = redundancy::problems(group).iter().map(Problem::to_info).collect();
        fleet.problem_count = u32::try_from(fleet.problems.len()).unwrap_or(u32::MAX);
    } else if Feature::Problems.is_in(fleet.level) {
        return;
    }
    let blocked = fleet.blocked_operations.iter().map(|one| {
        format!(
            "operation {} on node {} is blocked at step {}: {}",
            one.id, one.node_id, one.step, one.message
        )
    });
    let duplicates = fleet.duplicate_node_ids.iter().map(|id| {
        format!("a second machine tried to register as node {id}; give each a unique --node-id")
    });
    for (kind, texts, next) in [
        (ProblemKind::Provider, fleet.provider_warnings.clone(), "navarch config get"),
        (ProblemKind::OperationBlocked, blocked.collect(), "navarch operation list"),
        (ProblemKind::DuplicateNode, duplicates.collect(), "navarch list -o wide"),
        (ProblemKind::HealthRule, fleet.failing_rules.clone(), "navarch config get"),
    ] {
        let is_listed = fleet.problems.iter().any(|one| one.kind == kind.name());
        for text in texts.into_iter().filter(|_| !is_listed) {
            fleet.problems.push(Problem::new(kind, "", text, next).to_info());
            fleet.problem_count += 1;
        }
    }
}

/// Formats the number of problems.
pub(super) fn summary(fleet: &GetFleetStatusResponse) -> Cell {
    match (fleet.problem_count, fleet.problems_incomplete.as_str()) {
        (0, "") => Cell::styled("none", CellStyle::Good),
        (0, why) => Cell::styled(format!("unknown ({why})"), CellStyle::Warning),
        (count, "") => Cell::styled(count.to_string(), CellStyle::Bad),
        (count, why) => Cell::styled(format!("{count} or more ({why})"), CellStyle::Bad),
    }
}

/// Formats each problem with its next command. A table would cut them off.
pub(super) fn list(
    fleet: &GetFleetStatusResponse,
    now_ms: u64,
    wide: bool,
    screen: Screen,
) -> Option<String> {
    let entry = |one: &ProblemInfo| {
        let lasted = one.since.map(|at| format!(" ({})", age::age(Some(&at), now_ms)));
        let label = one_line(&one.kind) + &lasted.unwrap_or_default();
        let text =
            render_pairs(&[(label.as_str(), Cell::styled(&one.text, CellStyle::Bad))], screen);
        format!("{text}\n  next: {}", one_line(&one.next_command))
    };
    let limit = if wide { usize::MAX } else { MAX_PRINTED };
    let mut lines: Vec<_> = fleet.problems.iter().take(limit).map(entry).collect();
    let more = (fleet.problem_count as usize).saturating_sub(lines.len());
    if more > 0 {
        let hint = if wide { "" } else { "; see `navarch status -o wide`" };
        lines.push(format!("and {more} more{hint}"));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Formats the table of the nodes that are out of service.
pub(super) fn out_of_service(fleet: &GetFleetStatusResponse, screen: Screen) -> Option<String> {
    let rows: Vec<_> = fleet.unhealthy_nodes.iter().map(row).collect();
    let (shown, rest) = (rows.len(), "see `navarch list --state out-of-service`");
    let title = match states(fleet).map(|counts| counts.count(NodeState::is_out_of_service)) {
        Some(all) if all as usize <= shown => format!("Out of service: {all}"),
        Some(all) => format!("Out of service: {all} (showing {shown}; {rest})"),
        None => format!("Out of service: {shown} or more ({rest})"),
    };
    (shown > 0).then(|| format!("{title}\n{}", render(&NODES, &rows, false, screen)))
}

fn row(node: &NodeInfo) -> Vec<Cell> {
    let operation = node.operation.as_ref().map(|one| format!("{} ({})", one.step, one.state));
    let reason = match NodeState::of_info(node) {
        NodeState::Silent | NodeState::Lost => "no heartbeat",
        NodeState::NotReady => "the scheduler cannot use the node",
        NodeState::Cordoned if !node.cordoned_in_scheduler.is_empty() => {
            &node.cordoned_in_scheduler
        }
        _ => node.unhealthy_reasons.first().unwrap_or(&node.reason),
    };
    let (id, pool) = (node.node_id.as_str().into(), node.pool.as_str().into());
    vec![id, pool, state_cell(node), operation.unwrap_or_default().into(), reason.into()]
}
