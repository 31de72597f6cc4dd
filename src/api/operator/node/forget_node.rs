use navarch_proto::{
    api::{ForgetNodeRequest, ForgetNodeResponse, ResetNodeSecretRequest, ResetNodeSecretResponse},
    fleet::{ForgetNode, ForgetNodeSecret, proposal::Kind},
};
use tonic::Status;

use crate::call::{Answer, Call, require_node_id};

/// Deletes the record of a standalone or terminated node.
pub(crate) async fn forget_node(
    call: Call,
    request: ForgetNodeRequest,
) -> Result<Answer<ForgetNodeResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = call.operator_once("ForgetNode", &request);
    let forget = ForgetNode { node_id: request.node_id };
    let committed = call.propose(Kind::ForgetNode(forget), &author).await?;
    Ok(Answer { message: ForgetNodeResponse {}, index: committed.index })
}

/// Clears a node's secret, so that its agent can register with a new one.
pub(crate) async fn reset_node_secret(
    call: Call,
    request: ResetNodeSecretRequest,
) -> Result<Answer<ResetNodeSecretResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = call.operator_once("ResetNodeSecret", &request);
    let reset = ForgetNodeSecret { node_id: request.node_id, reason: request.reason };
    let committed = call.propose(Kind::ForgetNodeSecret(reset), &author).await?;
    Ok(Answer { message: ResetNodeSecretResponse {}, index: committed.index })
}
