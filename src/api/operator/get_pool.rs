use navarch_fleet::{FleetState, Pool};
use navarch_proto::api::{GetPoolRequest, GetPoolResponse, PoolInfo};
use navarch_provider::drift::Drift;
use navarch_scaling::Autoscalers;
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
pub(super) fn find_pool<'a>(fleet: &'a FleetState, name: &str) -> Result<&'a Pool, Status> {
    fleet.pool(name).map(|pool| &**pool).ok_or_else(|| no_such_pool(name))
}

pub(super) fn no_such_pool(name: &str) -> Status {
    Status::not_found(format!("there is no pool {name:?}; `navarch pool list` shows all pools"))
}

/// Returns the API message for the pool `name`, or a not-found error.
pub(super) fn pool_info(call: &Call, fleet: &FleetState, name: &str) -> Result<PoolInfo, Status> {
    let pool = find_pool(fleet, name)?;
    let spares = crate::spares::info(fleet, &call.api.liveness, pool, call.now());
    Ok(PoolInfo { spares, ..detailed_info(fleet, pool) })
}

/// Converts a pool to its API message. Adds the number of drifted instances and the name of the
/// autoscaler that made the last decision, which may be a custom one.
pub(super) fn detailed_info(fleet: &FleetState, pool: &Pool) -> PoolInfo {
    let mut info = fleet.pool_info(pool);
    let drifted = Drift::current(fleet, pool.name.as_str()).map(|drift| drift.instances().len());
    info.drifted = u32::try_from(drifted.unwrap_or_default()).unwrap_or(u32::MAX);
    let author = pool.decision.as_ref().and_then(|last| Autoscalers::author(&last.reason));
    if let Some(author) = author {
        info.autoscaler = author.to_owned();
    }
    info
}
