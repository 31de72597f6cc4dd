//! Asks the leader whether nodes have work.

use navarch_client::rpc::GetOccupancy;
use navarch_proto::api::{GetOccupancyRequest, NodeOccupancy};
use navarch_util::one_line;

use super::{failure::Failure, invocation::Invocation, output::message};

/// The maximum number of nodes per request.
const BATCH: usize = 10_000;
/// The maximum number of nodes whose work a dry run prints.
const MAX_LINES: usize = 20;

/// Returns the occupancy of `nodes`.
pub(crate) async fn occupancy(
    nodes: &[String],
    invocation: &Invocation,
) -> Result<Vec<NodeOccupancy>, Failure> {
    let mut all = Vec::new();
    for batch in nodes.chunks(BATCH) {
        let request = GetOccupancyRequest { node_ids: batch.to_vec() };
        all.extend(invocation.call::<GetOccupancy>("read the nodes' jobs", request).await?.nodes);
    }
    Ok(all)
}

/// Prints the jobs that a command would wait for or end.
pub(crate) async fn print_at_stake(nodes: &[String], invocation: &Invocation) {
    let Ok(all) = occupancy(nodes, invocation).await else {
        return message("the leader did not report which jobs are on the nodes");
    };
    let line = |NodeOccupancy { node_id, state, message, .. }: &NodeOccupancy| match state.as_str()
    {
        "busy" => Some(format!("node {node_id} is running {message}")),
        "unknown" => Some(format!("node {node_id} may be running jobs: {message}")),
        _ => None,
    };
    let lines: Vec<String> = all.iter().filter_map(line).collect();
    lines.iter().take(MAX_LINES).for_each(|line| message(&one_line(line)));
    if lines.len() > MAX_LINES {
        message(&format!("{} more nodes may be running jobs", lines.len() - MAX_LINES));
    }
}
