use std::sync::Arc;

use navarch_fleet::{Node, Occupancy};
use navarch_proto::api::{GetOccupancyRequest, GetOccupancyResponse, NodeOccupancy};
use tonic::Status;

use crate::call::{Answer, Call};

/// The maximum number of nodes in one request.
const MAX_NODES: usize = 10_000;
/// The maximum number of jobs that are listed for one node.
const MAX_JOBS: usize = 64;

/// Returns whether nodes have work, as the leader last observed it.
pub(crate) async fn get_occupancy(
    call: Call,
    request: GetOccupancyRequest,
) -> Result<Answer<GetOccupancyResponse>, Status> {
    if request.node_ids.len() > MAX_NODES {
        return Err(Status::invalid_argument(format!(
            "node_ids has {} entries and the limit is {MAX_NODES}; send several requests",
            request.node_ids.len()
        )));
    }
    let (view, now) = (call.view().await?, call.now());
    let of_node = |node: &Arc<Node>| {
        let seen = call.api.liveness.observe(&view.fleet, node, now);
        let jobs: Vec<_> = seen.occupancy.jobs().iter().take(MAX_JOBS).cloned().collect();
        let ids = jobs.iter().map(|job| &job.id);
        NodeOccupancy {
            replica_ids: ids.filter(|id| seen.replicas.contains_key(*id)).cloned().collect(),
            node_id: node.id.to_string(),
            state: seen.occupancy.name().to_owned(),
            overdue: node.is_overdue(&seen, now),
            jobs,
            message: match seen.occupancy {
                Occupancy::Unknown(why) => why,
                known => known.work(),
            },
        }
    };
    let nodes = request.node_ids.iter().filter_map(|id| view.fleet.node(id)).map(of_node).collect();
    Ok(Answer { message: GetOccupancyResponse { nodes }, index: view.index })
}
