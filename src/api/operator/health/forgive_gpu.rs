use navarch_proto::{
    api::{ForgiveGpuRequest, ForgiveGpuResponse},
    fleet::{ForgiveGpu, proposal::Kind},
};
use tonic::Status;

use super::list_given_up_gpus::info;
use crate::call::{Answer, Call};

/// Releases a GPU from quarantine.
pub(crate) async fn forgive_gpu(
    call: Call,
    request: ForgiveGpuRequest,
) -> Result<Answer<ForgiveGpuResponse>, Status> {
    let author = call.operator_once("ForgiveGpu", &request);
    let fleet = call.api.store.view().fleet;
    // A missing quarantine record is not an error here, because an earlier attempt of this call may
    // have released the GPU already.
    let gpu = fleet.quarantined_gpu(&request.uuid).map(|gpu| info(&request.uuid, gpu));
    let forgive = ForgiveGpu { uuid: request.uuid, reason: request.reason };
    let committed = call.propose(Kind::ForgiveGpu(forgive), &author).await?;
    Ok(Answer { message: ForgiveGpuResponse { gpu }, index: committed.index })
}
