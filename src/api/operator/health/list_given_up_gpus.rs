use navarch_fleet::{LogTime, QuarantinedGpu};
use navarch_proto::api::{GivenUpGpuInfo, ListGivenUpGpusRequest, ListGivenUpGpusResponse};
use tonic::Status;

use crate::call::{Answer, Call};

/// Lists quarantined GPUs, sorted by UUID.
pub(crate) async fn list_given_up_gpus(
    call: Call,
    _: ListGivenUpGpusRequest,
) -> Result<Answer<ListGivenUpGpusResponse>, Status> {
    let view = call.view().await?;
    let gpus = view.fleet.quarantined_gpus().map(|(uuid, gpu)| info(uuid, gpu)).collect();
    Ok(Answer { message: ListGivenUpGpusResponse { gpus }, index: view.index })
}

/// Converts a quarantined GPU to its API message.
pub(crate) fn info(uuid: &str, gpu: &QuarantinedGpu) -> GivenUpGpuInfo {
    GivenUpGpuInfo {
        uuid: uuid.to_owned(),
        instance_id: gpu.instance_id.to_string(),
        reason: gpu.reason.to_string(),
        given_up_at: gpu.at.map(LogTime::to_timestamp),
        until: Some(gpu.until.to_timestamp()),
    }
}
