use std::collections::BTreeSet;

use navarch_fleet::{FleetState, Node, NodeState};
use navarch_proto::api::{ListNodesRequest, ListNodesResponse, NodeStatus};
use tonic::Status;

use crate::{
    call::{Answer, Call},
    paging::{known_enum, page},
    placement::Placement,
};

/// Lists nodes, sorted by id.
pub(crate) async fn list_nodes(
    call: Call,
    request: ListNodesRequest,
) -> Result<Answer<ListNodesResponse>, Status> {
    let status = known_enum::<NodeStatus>("status", request.status)?;
    let mut states =
        request.states.iter().map(|name| state(name)).collect::<Result<BTreeSet<_>, _>>()?;
    if states.contains(&NodeState::Silent) {
        states.insert(NodeState::Unconfirmed);
    }
    let view = call.view().await?;
    let now = call.api.watched_until(&view.fleet);
    let has_state = |node: &Node| {
        states.is_empty() || states.contains(&call.api.liveness.node_state(&view.fleet, node, now))
    };
    let matching = view
        .fleet
        .nodes_after(&request.page_token)
        .filter(|node| has_state(node) && matches(&view.fleet, node, &request, status));
    let mut gate = call.api.gate(&view);
    let (nodes, next_page_token) = page(
        matching,
        request.page_size,
        |node| node.id.as_str().to_owned(),
        |node| call.api.node_info(&view, node, &mut gate),
    )?;
    Ok(Answer { message: ListNodesResponse { nodes, next_page_token }, index: view.index })
}

fn state(name: &str) -> Result<NodeState, Status> {
    NodeState::named(name).ok_or_else(|| {
        let all: Vec<_> = NodeState::ALL.iter().map(|state| state.name()).collect();
        Status::invalid_argument(format!("states: `{name:.40}` is unknown; use {}", all.join(", ")))
    })
}

fn matches(
    fleet: &FleetState,
    node: &Node,
    request: &ListNodesRequest,
    status: NodeStatus,
) -> bool {
    let equal = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    let placement = || Placement::of(fleet, node);
    (request.provider.is_empty() || request.provider == placement().provider)
        && (request.region.is_empty() || request.region == placement().region)
        && equal(&request.pool, node.pool.as_ref().map_or("", |pool| pool.as_str()))
        && (status == NodeStatus::Unknown || status == node.status())
        // The label filter runs last, because it has to decode each node's stored labels.
        && (request.labels.is_empty() || node.has_labels(&request.labels))
}
