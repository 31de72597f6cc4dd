use bytes::Bytes;
use navarch_proto::{
    api::{PausePoolRequest, PausePoolResponse},
    fleet::{PausePool, proposal::Kind},
    frame,
};
use tonic::Status;

use super::get_pool::pool_info;
use crate::call::{Answer, Call};

/// Pauses or resumes a pool.
pub(crate) async fn pause_pool(
    call: Call,
    request: PausePoolRequest,
) -> Result<Answer<PausePoolResponse>, Status> {
    let author = call.operator_once("PausePool", &request);
    let until_ms = match request.duration_ms {
        0 => 0,
        duration => call.api.store.log_time().plus_ms(duration).as_ms(),
    };
    let pause = PausePool {
        pool: request.name.clone(),
        paused: request.paused,
        reason: request.reason,
        until_ms,
        pool_revision: 0,
    };
    let committed = call.propose(Kind::PausePool(pause), &author).await?;
    let pool = Some(pool_info(&call, &call.api.store.view().fleet, &request.name)?);
    Ok(Answer { message: PausePoolResponse { pool }, index: committed.index })
}

/// Returns the feature level that a pause request needs. A leader at level 0 would ignore the
/// duration and pause indefinitely.
pub(crate) fn level_of_pause(frame: &Bytes) -> u32 {
    let request = frame::decode::<PausePoolRequest>(frame.clone());
    request.map_or(0, |request| u32::from(request.duration_ms != 0))
}
