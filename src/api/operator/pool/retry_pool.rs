use navarch_proto::{
    api::{RetryPoolRequest, RetryPoolResponse},
    fleet::{RetryPool, proposal::Kind},
};
use tonic::Status;

use super::get_pool::pool_info;
use crate::call::{Answer, Call};

/// Clears a pool's launch backoff, so that it launches instances again immediately.
pub(crate) async fn retry_pool(
    call: Call,
    request: RetryPoolRequest,
) -> Result<Answer<RetryPoolResponse>, Status> {
    let author = call.operator_once("RetryPool", &request);
    let retry = RetryPool {
        pool: request.name.clone(),
        reason: request.reason,
        instance_id: String::new(),
    };
    let committed = call.propose(Kind::RetryPool(retry), &author).await?;
    let pool = Some(pool_info(&call, &call.api.store.view().fleet, &request.name)?);
    Ok(Answer { message: RetryPoolResponse { pool }, index: committed.index })
}
