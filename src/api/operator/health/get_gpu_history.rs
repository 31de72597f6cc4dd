use navarch_fleet::LogTime;
use navarch_proto::api::{GetGpuHistoryRequest, GetGpuHistoryResponse, GpuIncident};
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns a GPU's history and its current node, or the history of a node and its GPUs.
pub(crate) async fn get_gpu_history(
    call: Call,
    request: GetGpuHistoryRequest,
) -> Result<Answer<GetGpuHistoryResponse>, Status> {
    let view = call.view().await?;
    let (fleet, gpu) = (&view.fleet, request.gpu.as_str());
    if gpu.is_empty() {
        return Err(Status::invalid_argument("gpu is empty; send a GPU's UUID"));
    }
    let quarantined = fleet.quarantined_gpu(gpu);
    let history = fleet.node_gpu_history(gpu).into_iter();
    let incidents: Vec<_> =
        history.map(|(gpu, one)| GpuIncident { gpu, ..one.to_message() }).collect();
    // All nodes are scanned, because this call is too rare to justify an index of every GPU.
    let here = fleet.nodes().filter(|node| !node.is_gone()).find(|node| {
        node.id.as_str() == gpu || node.inventory().gpus.iter().any(|one| one.uuid == gpu)
    });
    if incidents.is_empty() && here.is_none() && quarantined.is_none() {
        return Err(Status::not_found(format!(
            "{gpu:?} is no known GPU UUID or node; `navarch get NODE` shows the UUIDs of a node's \
             GPUs, and `navarch incident list --gpu` accepts a serial number"
        )));
    }
    let message = GetGpuHistoryResponse {
        incidents,
        node_id: here.map(|node| node.id.to_string()).unwrap_or_default(),
        quarantined_until: quarantined.map(|gpu| LogTime::to_timestamp(gpu.until)),
    };
    Ok(Answer { message, index: view.index })
}
