//! The sources that agents cannot read. Each is one problem per pool, however many nodes have it.

use std::time::Duration;

use navarch_fleet::{FleetState, NodeId, PoolName, shell_command};

use super::model::{Problem, ProblemKind};

/// The delay of the alert. A driver may need several minutes to start after a boot.
const ALERT_AFTER: Duration = Duration::from_mins(30);

pub(super) fn problems(fleet: &FleetState) -> impl Iterator<Item = Problem> {
    fleet.blind_nodes().filter_map(|(pool, source, nodes)| problem(fleet, pool, source, nodes))
}

fn problem(
    fleet: &FleetState,
    pool: Option<&PoolName>,
    source: &str,
    nodes: Vec<NodeId>,
) -> Option<Problem> {
    let first = fleet.node(nodes.first()?.as_str())?;
    let (id, reason) = (&first.id, first.blind_spots().find(|one| one.source == source)?.reason);
    let owner = pool.map(|pool| format!(" of pool {pool}")).unwrap_or_default();
    let text = match nodes.len() {
        1 => format!("the agent cannot read {source} on node {id}: {reason}"),
        count => format!(
            "the agent cannot read {source} on {count} nodes{owner}; for example, on {id}: {reason}"
        ),
    };
    let key = format!("{source}@{}", pool.map_or("", PoolName::as_str));
    let next = shell_command("explain node", id.as_str());
    let problem = Problem::new(ProblemKind::BlindSpot, key.trim_end_matches('@'), text, next);
    let problem = Problem { nodes, ..problem.alert_after(ALERT_AFTER) };
    Some(match pool {
        Some(pool) => problem.about("pool", pool.as_str()),
        None => problem,
    })
}
