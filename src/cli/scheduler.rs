//! Asks the leader whether nodes have work.

use navarch_client::rpc::GetOccupancy;
use navarch_proto::api::{GetOccupancyRequest, JobRecord, NodeOccupancy};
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

/// Names a node's work. A drain treats Pods differently, so each is named with what happens to it.
fn work(node: &NodeOccupancy) -> String {
    if !node.jobs.iter().any(|job| job.id.starts_with("Pod ")) {
        return node.message.clone();
    }
    let pod = |job: &JobRecord| {
        let action = if node.replica_ids.contains(&job.id) { "evicts" } else { "waits for" };
        format!("{} (a drain {action} it)", job.id)
    };
    node.jobs.iter().map(pod).collect::<Vec<_>>().join(", ")
}

/// Prints the jobs that a command would wait for or end.
pub(crate) async fn print_at_stake(nodes: &[String], invocation: &Invocation) {
    let Ok(all) = occupancy(nodes, invocation).await else {
        return message("the leader did not report which jobs are on the nodes");
    };
    let line = |node: &NodeOccupancy| match node.state.as_str() {
        "busy" => Some(format!("node {} is running {}", node.node_id, work(node))),
        "unknown" => Some(format!("node {} may be running jobs: {}", node.node_id, node.message)),
        _ => None,
    };
    let lines: Vec<String> = all.iter().filter_map(line).collect();
    lines.iter().take(MAX_LINES).for_each(|line| message(&one_line(line)));
    if lines.len() > MAX_LINES {
        message(&format!("{} more nodes may be running jobs", lines.len() - MAX_LINES));
    }
}
