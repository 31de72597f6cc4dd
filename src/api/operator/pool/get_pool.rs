use navarch_fleet::{FleetState, Pool};
use navarch_proto::api::{GetPoolRequest, GetPoolResponse, PoolInfo};
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns one pool.
pub(crate) async fn get_pool(
    call: Call,
    request: GetPoolRequest,
) -> Result<Answer<GetPoolResponse>, Status> {
    let view = call.view().await?;
    let pool = Some(pool_info(&call, &view.fleet, &request.name)?);
    Ok(Answer { message: GetPoolResponse { pool }, index: view.index })
}

/// Returns the pool `name`, or a not-found error.
pub(crate) fn find_pool<'a>(fleet: &'a FleetState, name: &str) -> Result<&'a Pool, Status> {
    fleet.pool(name).map(|pool| &**pool).ok_or_else(|| no_such_pool(name))
}

pub(crate) fn no_such_pool(name: &str) -> Status {
    Status::not_found(format!("there is no pool {name:?}; `navarch pool list` shows all pools"))
}

/// Returns the API message for the pool `name`, or a not-found error.
pub(crate) fn pool_info(call: &Call, fleet: &FleetState, name: &str) -> Result<PoolInfo, Status> {
    Ok(crate::pool_info::info(fleet, &call.api.liveness, find_pool(fleet, name)?, call.now()))
}
