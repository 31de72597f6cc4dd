use navarch_proto::{
    api::{RenewNodeRequest, RenewNodeResponse},
    fleet::{RenewNodeSecret, proposal::Kind},
};
use tonic::Status;

use crate::{
    auth::principal::{Principal, agent_author},
    call::{Answer, Call, require_node_id},
};

/// Rotates a node's secret. The caller must authenticate with the node's current secret.
/// Idempotent.
pub(crate) async fn renew_node(
    call: Call,
    request: RenewNodeRequest,
) -> Result<Answer<RenewNodeResponse>, Status> {
    require_node_id(&request.node_id)?;
    if !matches!(call.context.principal, Principal::Node(_)) {
        return Err(Status::permission_denied(format!(
            "{} did not authenticate with a secret of node {}; register with a secret hash first",
            call.context.principal.name(),
            request.node_id
        )));
    }
    let author = agent_author(&request.node_id);
    let renew = RenewNodeSecret {
        node_id: request.node_id,
        secret_hash: request.secret_hash.into(),
        next_secret_hash: request.next_secret_hash.into(),
    };
    let committed = call.propose(Kind::RenewNodeSecret(renew), &author).await?;
    Ok(Answer { message: RenewNodeResponse {}, index: committed.index })
}
