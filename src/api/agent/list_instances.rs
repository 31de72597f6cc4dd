use navarch_analysis::instance_info;
use navarch_fleet::Instance;
use navarch_proto::api::{InstanceState, ListInstancesRequest, ListInstancesResponse};
use tonic::Status;

use crate::{
    call::{Answer, Call},
    paging::{known_enum, page},
};

/// Lists instances, sorted by id.
pub(crate) async fn list_instances(
    call: Call,
    request: ListInstancesRequest,
) -> Result<Answer<ListInstancesResponse>, Status> {
    let state = known_enum::<InstanceState>("state", request.state)?;
    let view = call.view().await?;
    let matching = view
        .fleet
        .instances_after(&request.page_token)
        .filter(|instance| matches(instance, &request, state));
    let (instances, next_page_token) = page(
        matching,
        request.page_size,
        |instance| instance.id.as_str().to_owned(),
        |instance| instance_info(&view.fleet, instance),
    )?;
    Ok(Answer { message: ListInstancesResponse { instances, next_page_token }, index: view.index })
}

fn matches(instance: &Instance, request: &ListInstancesRequest, state: InstanceState) -> bool {
    let equal = |wanted: &str, value: &str| wanted.is_empty() || wanted == value;
    equal(&request.provider, instance.provider.as_str())
        && equal(&request.region, &instance.region)
        && equal(&request.pool_name, instance.pool.as_str())
        && (state == InstanceState::Unknown || state == instance.state.into())
}
