//! The problems and the nodes that are out of service, as `status` and `top` print them.

use navarch_analysis::Severity;
use navarch_api::node_counts::NodeCounts;
use navarch_fleet::NodeState;
use navarch_proto::api::{GetFleetStatusResponse, NodeInfo, ProblemInfo};
use navarch_util::one_line;

use crate::{
    node::rows::{outage_reason, state_cell},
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

/// Returns the number of nodes in each state.
pub(crate) fn states(fleet: &GetFleetStatusResponse) -> NodeCounts {
    let counts = fleet.nodes_by_state.iter();
    counts.filter_map(|(name, count)| Some((NodeState::named(name)?, *count))).collect()
}

/// Formats the number of problems.
pub(super) fn summary(fleet: &GetFleetStatusResponse) -> Cell {
    let (count, acknowledged) = (fleet.problem_count, fleet.acknowledged_problem_count);
    let note =
        if acknowledged > 0 { format!(" ({acknowledged} acknowledged)") } else { String::new() };
    let style = fleet.problems.first().map_or(CellStyle::Bad, style);
    match (count, fleet.problems_incomplete.as_str()) {
        (0, "") => Cell::styled("none", CellStyle::Good),
        (0, why) => Cell::styled(format!("unknown ({why})"), CellStyle::Warning),
        (count, "") => Cell::styled(format!("{count}{note}"), style),
        (count, why) => Cell::styled(format!("{count} or more ({why}){note}"), CellStyle::Bad),
    }
}

fn style(problem: &ProblemInfo) -> CellStyle {
    match Severity::named(&problem.severity) {
        _ if problem.acknowledgment.is_some() => CellStyle::Plain,
        Some(Severity::Warning) => CellStyle::Warning,
        Some(Severity::Critical) | None => CellStyle::Bad,
    }
}

/// Formats a problem under its key, which `navarch acknowledge` takes.
fn entry(one: &ProblemInfo, now_ms: u64, screen: Screen) -> String {
    let lasted = one.since.map(|at| age::age(Some(&at), now_ms));
    let severity = Some(one.severity.clone()).filter(|name| !name.is_empty());
    let facts: Vec<_> = severity.into_iter().chain(lasted).collect();
    let facts = if facts.is_empty() { String::new() } else { format!(" ({})", facts.join(", ")) };
    let label = one_line(&format!("{}{facts}", one.key));
    let mut text = render_pairs(&[(label.as_str(), Cell::styled(&one.text, style(one)))], screen);
    if let Some(known) = &one.acknowledgment {
        let until = age::ahead(known.until.as_ref(), now_ms);
        let by =
            (!known.actor.is_empty()).then(|| format!(" by {}: {}", known.actor, known.reason));
        text += "\n  ";
        text += &one_line(&format!("acknowledged for another {until}{}", by.unwrap_or_default()));
    }
    format!("{text}\n  next: {}", one_line(&one.next_command))
}

/// Formats each problem with its next command. A table would cut them off.
pub(super) fn list(
    fleet: &GetFleetStatusResponse,
    now_ms: u64,
    wide: bool,
    screen: Screen,
) -> Option<String> {
    let limit = if wide { usize::MAX } else { MAX_PRINTED };
    let mut lines: Vec<_> =
        fleet.problems.iter().take(limit).map(|one| entry(one, now_ms, screen)).collect();
    let more = (fleet.problem_count as usize).saturating_sub(lines.len());
    if more > 0 {
        let hint = if wide { "" } else { "; see `navarch status -o wide`" };
        lines.push(format!("and {more} more{hint}"));
    }
    (!lines.is_empty()).then(|| lines.join("\n"))
}

/// Formats the table of the nodes that are out of service.
pub(super) fn out_of_service(fleet: &GetFleetStatusResponse, screen: Screen) -> Option<String> {
    let rows: Vec<_> =
        fleet.unhealthy_nodes.iter().map(|node| row(node, &fleet.problems)).collect();
    let (shown, rest) = (rows.len(), "see `navarch list --state out-of-service`");
    let title = match states(fleet).count(NodeState::is_out_of_service) {
        all if all as usize <= shown => format!("Out of service: {all}"),
        all => format!("Out of service: {all} (showing {shown}; {rest})"),
    };
    (shown > 0).then(|| format!("{title}\n{}", render(&NODES, &rows, false, screen)))
}

fn row(node: &NodeInfo, problems: &[ProblemInfo]) -> Vec<Cell> {
    let operation = node.operation.as_ref().map(|one| format!("{} ({})", one.step, one.state));
    let reason = outage_reason(node);
    let gives_reason = |one: &ProblemInfo| {
        one.node_ids == [node.node_id.as_str()] && one.text.contains(reason.trim_end_matches('.'))
    };
    let is_shown = !reason.is_empty() && problems.iter().take(MAX_PRINTED).any(gives_reason);
    let reason = if is_shown { "see its problem above" } else { reason };
    let (id, pool) = (node.node_id.as_str().into(), node.pool.as_str().into());
    vec![id, pool, state_cell(node), operation.unwrap_or_default().into(), reason.into()]
}
