use navarch_proto::{
    api::{AddReplicaRequest, AddReplicaResponse},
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

/// Adds a waiting replica as a learner. If requested, promotes it to voter once it has caught up.
pub(crate) async fn add_replica(
    call: Call,
    request: AddReplicaRequest,
) -> Result<Answer<AddReplicaResponse>, Status> {
    let deadline = call.context.deadline;
    let group = call.api.replica();
    let id = group
        .add_learner(&request.name, &request.address, deadline)
        .await
        .map_err(|error| errors::from_membership(&error))?;
    if request.voter {
        group.promote(id, deadline).await.map_err(|error| errors::from_membership(&error))?;
    }
    record(&call, AdministrativeAction::ReplicaAdded, name(&call, id)).await;
    let message = AddReplicaResponse { replica: replica(&call.api, id) };
    Ok(Answer { message, index: call.api.store.view().index })
}
