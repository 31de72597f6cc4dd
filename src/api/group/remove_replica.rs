use navarch_cluster::{MembershipError, ReplicaId};
use navarch_proto::{
    api::{RemoveReplicaRequest, RemoveReplicaResponse},
    fleet::AdministrativeAction,
};
use tonic::Status;

use super::administration::{name, record};
use crate::{
    call::{Answer, Call},
    errors,
};

/// Permanently removes a replica from the group.
pub(crate) async fn remove_replica(
    call: Call,
    request: RemoveReplicaRequest,
) -> Result<Answer<RemoveReplicaResponse>, Status> {
    let id = ReplicaId(request.id);
    let name = name(&call, id);
    let removed = call.api.replica().remove(id, call.context.deadline).await;
    match removed {
        // An earlier attempt of this call may have already removed the replica.
        Err(MembershipError::NotFound { .. }) if call.context.may_be_retry => {}
        removed => removed.map_err(|error| errors::from_membership(&error))?,
    }
    record(&call, AdministrativeAction::ReplicaRemoved, name).await;
    Ok(Answer { message: RemoveReplicaResponse {}, index: call.api.store.view().index })
}
