use navarch_cluster::ReplicaId;
use navarch_proto::{
    api::{TransferLeaderRequest, TransferLeaderResponse},
    fleet::AdministrativeAction,
};
use tonic::Status;

use super::administration::{name, record};
use crate::{
    call::{Answer, Call},
    errors,
};

/// Transfers leadership to another voter.
pub(crate) async fn transfer_leader(
    call: Call,
    request: TransferLeaderRequest,
) -> Result<Answer<TransferLeaderResponse>, Status> {
    let to = (request.to != 0).then_some(ReplicaId(request.to));
    let transferred = call.api.replica().transfer_leader(to, call.context.deadline).await;
    let leader = transferred.map_err(|error| errors::from_membership(&error))?;
    record(&call, AdministrativeAction::LeaderTransferred, name(&call, leader)).await;
    let message = TransferLeaderResponse { leader_id: leader.0 };
    Ok(Answer { message, index: call.api.store.view().index })
}
