use navarch_fleet::LogTime;
use navarch_proto::api::{GetNodeMetricsRequest, GetNodeMetricsResponse, NodeMetrics};
use tonic::Status;

use crate::call::{Answer, Call, require_node_id};

/// Returns the GPU metrics from a node's last heartbeat. Only the leader has them.
pub(crate) async fn get_node_metrics(
    call: Call,
    request: GetNodeMetricsRequest,
) -> Result<Answer<GetNodeMetricsResponse>, Status> {
    require_node_id(&request.node_id)?;
    let view = call.view().await?;
    let Some(node) = view.fleet.node(&request.node_id) else {
        return Err(Status::not_found(format!("node {} is not registered", request.node_id)));
    };
    let known = call.api.metrics.gpus.of(node.number);
    let message = match known {
        None => GetNodeMetricsResponse::default(),
        Some((at_ms, gpu_metrics)) => GetNodeMetricsResponse {
            metrics: Some(NodeMetrics { gpu_metrics, ..NodeMetrics::default() }),
            reported_at: Some(LogTime::from_ms(at_ms).to_timestamp()),
        },
    };
    Ok(Answer { message, index: view.index })
}
