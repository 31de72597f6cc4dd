use navarch_analysis::find_nodes;
use navarch_fleet::limits::MAX_NODE_NAMES;
use navarch_proto::api::{NodeMatches, ResolveNodesRequest, ResolveNodesResponse};
use tonic::Status;

use crate::call::{Answer, Call};

/// The maximum number of node IDs returned for one name.
const MAX_LISTED: usize = 5;

/// Finds nodes by ID, host name or IP address.
pub(crate) async fn resolve_nodes(
    call: Call,
    request: ResolveNodesRequest,
) -> Result<Answer<ResolveNodesResponse>, Status> {
    if request.names.len() > MAX_NODE_NAMES {
        return Err(Status::invalid_argument(format!(
            "the request has {} names, and the limit is {MAX_NODE_NAMES}; send several requests",
            request.names.len()
        )));
    }
    let view = call.view().await?;
    let matches = find_nodes(&view.fleet, &request.names, |nodes| NodeMatches {
        count: u32::try_from(nodes.len()).unwrap_or(u32::MAX),
        node_ids: nodes.iter().take(MAX_LISTED).map(|node| node.id.to_string()).collect(),
    });
    Ok(Answer { message: ResolveNodesResponse { matches }, index: view.index })
}
