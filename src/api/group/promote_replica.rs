use navarch_cluster::ReplicaId;
use navarch_proto::{
    api::{PromoteReplicaRequest, PromoteReplicaResponse},
    fleet::AdministrativeAction,
};
use tonic::Status;

use super::{
    administration::{name, record},
    list_replicas::replica,
};
use crate::{
    call::{Answer, Call},
    errors,
};

/// Promotes a learner to voter once it has caught up.
pub(crate) async fn promote_replica(
    call: Call,
    request: PromoteReplicaRequest,
) -> Result<Answer<PromoteReplicaResponse>, Status> {
    let id = ReplicaId(request.id);
    let promoted = call.api.replica().promote(id, call.context.deadline).await;
    promoted.map_err(|error| errors::from_membership(&error))?;
    record(&call, AdministrativeAction::ReplicaPromoted, name(&call, id)).await;
    let message = PromoteReplicaResponse { replica: replica(&call.api, id) };
    Ok(Answer { message, index: call.api.store.view().index })
}
