use navarch_proto::api::{ListPoolsRequest, ListPoolsResponse};
use tonic::Status;

use super::get_pool::pool_info;
use crate::call::{Answer, Call};

/// Lists pools, sorted by name.
pub(crate) async fn list_pools(
    call: Call,
    _: ListPoolsRequest,
) -> Result<Answer<ListPoolsResponse>, Status> {
    let view = call.view().await?;
    let pools = view.fleet.pools().map(|pool| pool_info(&call, &view.fleet, pool.name.as_str()));
    let pools = pools.collect::<Result<_, _>>()?;
    Ok(Answer { message: ListPoolsResponse { pools }, index: view.index })
}
