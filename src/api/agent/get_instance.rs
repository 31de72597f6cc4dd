use std::sync::Arc;

use navarch_analysis::instance_info;
use navarch_fleet::{FleetState, Instance};
use navarch_proto::api::{GetInstanceRequest, GetInstanceResponse};
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns one instance, by its Navarch id or its provider's id.
pub(crate) async fn get_instance(
    call: Call,
    request: GetInstanceRequest,
) -> Result<Answer<GetInstanceResponse>, Status> {
    let view = call.view().await?;
    let instance = require_instance(&view.fleet, &request.instance_id)?;
    let instance = Some(instance_info(&view.fleet, instance));
    Ok(Answer { message: GetInstanceResponse { instance }, index: view.index })
}

/// Finds an instance by its Navarch id or its provider's id, or returns an error.
pub(crate) fn require_instance<'a>(
    fleet: &'a FleetState,
    id: &str,
) -> Result<&'a Arc<Instance>, Status> {
    if id.is_empty() {
        return Err(Status::invalid_argument(
            "instance_id is empty; send an instance id, or the provider's id of the machine",
        ));
    }
    fleet.find_instance(id).ok_or_else(|| {
        Status::not_found(format!(
            "no instance has the id or provider id {id:?}; `navarch instance list` shows all \
             instances"
        ))
    })
}
