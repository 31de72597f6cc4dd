//! Below feature level 2, a repair cannot be requested directly, so the node is marked unhealthy on
//! the operator's behalf.

use navarch_fleet::{FleetState, Node, RepairAction};
use navarch_proto::{
    api::{DecidingEvent, HealthStatus, RepairNodeResponse},
    fleet::{RecordVerdict, proposal::Kind},
};
use navarch_store::Author;
use tonic::Status;

use crate::{
    call::{Answer, Call},
    operator::next_repair,
};

pub(crate) async fn mark_unhealthy(
    call: &Call,
    fleet: &FleetState,
    node: &Node,
    action: RepairAction,
    reason: String,
    author: &Author,
) -> Result<Answer<RepairNodeResponse>, Status> {
    let node_id = node.id.to_string();
    let event = DecidingEvent {
        gpu_index: -1,
        message: reason.clone(),
        action: action.name().to_owned(),
        requested_by: author.actor.clone(),
        ..DecidingEvent::default()
    };
    let verdict = RecordVerdict {
        node_id: node_id.clone(),
        verdict: HealthStatus::Unhealthy.into(),
        rule: format!("{}: {}", author.actor, action.name()),
        reason,
        policy_revision: fleet.policy_revision(),
        node_incarnation: node.incarnation,
        deciding_event: Some(event),
        ..RecordVerdict::default()
    };
    let committed = call.propose(Kind::RecordVerdict(verdict), author).await?;
    let fleet = call.api.store.view().fleet;
    let next = fleet.node(&node_id).and_then(|node| next_repair(&fleet, node));
    let message = RepairNodeResponse {
        next: next.unwrap_or_default(),
        node_id,
        ..RepairNodeResponse::default()
    };
    Ok(Answer { message, index: committed.index })
}
