use std::collections::BTreeSet;

use navarch_fleet::{FleetState, LogTime, some_of};
use navarch_proto::api::{
    GetGpuHistoryRequest, GetGpuHistoryResponse, GpuIncident, ListIncidentsRequest,
};
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns the UUID of the GPU with this serial number, which is installed or has had an incident.
fn uuid_of_serial(
    fleet: &FleetState,
    serial: &str,
    now: LogTime,
) -> Result<Option<String>, Status> {
    if fleet.node(serial).is_some() || serial.starts_with("GPU-") {
        return Ok(None);
    }
    let filter = ListIncidentsRequest { subject: serial.to_owned(), ..Default::default() };
    let incidents = fleet.find_incidents(&filter, usize::MAX).into_iter();
    let faults = incidents.filter_map(|id| fleet.incident(id, now)).flat_map(|one| one.faults);
    let installed = fleet.nodes().flat_map(|node| node.inventory().gpus);
    let gpus = faults.filter_map(|fault| fault.gpu).chain(installed);
    let mut uuids: BTreeSet<_> =
        gpus.filter(|gpu| gpu.serial_number == serial).map(|gpu| gpu.uuid).collect();
    // The GPUs of one board can share its serial number.
    if uuids.len() > 1 {
        let uuids = some_of(&uuids, 8);
        let text = format!("several GPUs have the serial number {serial:?}; name one of {uuids}");
        return Err(Status::invalid_argument(text));
    }
    Ok(uuids.pop_first())
}

/// Returns a GPU's history and its current node, or the history of a node and its GPUs.
pub(crate) async fn get_gpu_history(
    call: Call,
    request: GetGpuHistoryRequest,
) -> Result<Answer<GetGpuHistoryResponse>, Status> {
    let view = call.view().await?;
    if request.gpu.is_empty() {
        return Err(Status::invalid_argument("gpu is empty; send a GPU's UUID"));
    }
    let fleet = &view.fleet;
    let uuid = uuid_of_serial(fleet, &request.gpu, call.now())?;
    let gpu = uuid.as_ref().unwrap_or(&request.gpu).as_str();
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
            "{gpu:?} is no known GPU UUID, serial number or node; `navarch get NODE` shows a \
             node's GPUs"
        )));
    }
    let message = GetGpuHistoryResponse {
        incidents,
        node_id: here.map(|node| node.id.to_string()).unwrap_or_default(),
        quarantined_until: quarantined.map(|gpu| LogTime::to_timestamp(gpu.until)),
    };
    Ok(Answer { message, index: view.index })
}
