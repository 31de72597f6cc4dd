use navarch_fleet::{FleetState, LogTime, Node, RepairAction, Step, limits::MAX_REASON_BYTES};
use navarch_proto::{
    api::{GpuInfo, ReportFaultRequest, ReportFaultResponse},
    fleet::{ReportFault, proposal::Kind},
};
use tonic::Status;

use crate::{
    call::{Answer, Call, require_node_id, unknown_node},
    operator::operation::repair_node::parse_action,
};

/// The longest reason, which leaves room for the words before it.
const MAX_BYTES: usize = MAX_REASON_BYTES - 64;

/// Records a fault that an operator or a site's script has found.
pub(crate) async fn report_fault(
    call: Call,
    request: ReportFaultRequest,
) -> Result<Answer<ReportFaultResponse>, Status> {
    require_node_id(&request.node_id)?;
    let author = call.operator_once("ReportFault", &request);
    let fleet = call.api.store.view().fleet;
    let node = fleet.node(&request.node_id).ok_or_else(|| unknown_node(&request.node_id))?;
    let committed =
        call.propose(Kind::ReportFault(proposal(&fleet, node, &request)?), &author).await?;
    let (fleet, node_id) = (call.api.store.view().fleet, request.node_id);
    let message = ReportFaultResponse {
        incident_id: fleet.open_incident_id(&node_id).map_or_default(|id| id.to_string()),
        next: fleet.node(&node_id).map_or_default(|node| outlook(&fleet, node, call.now())),
        node_id,
    };
    Ok(Answer { message, index: committed.index })
}

fn proposal(
    fleet: &FleetState,
    node: &Node,
    request: &ReportFaultRequest,
) -> Result<ReportFault, Status> {
    let reason = navarch_util::one_line(request.reason.trim());
    if !(1..=MAX_BYTES).contains(&reason.len()) {
        return Err(Status::invalid_argument(format!(
            "the reason has {} bytes; say what is wrong in 1 to {MAX_BYTES}",
            reason.len()
        )));
    }
    let gpu = request.gpu_index.map(|index| find_gpu(node, index)).transpose()?;
    // The agent cannot see the fault, so only a test could show that a repair in place has helped.
    let repair = match (request.needs.as_str(), &gpu) {
        ("", _) if fleet.tests_of(node).next().is_none() => RepairAction::Replace,
        ("", Some(_)) => RepairAction::ResetGpu,
        ("", None) => RepairAction::Reboot,
        (name, _) => parse_action(name)?,
    };
    let subject = gpu.as_ref().map_or("the machine".to_owned(), |gpu| format!("GPU {}", gpu.index));
    Ok(ReportFault {
        node_id: node.id.to_string(),
        message: format!("{subject} was reported as faulty: {reason}"),
        gpu: gpu.map(|gpu| GpuInfo { index: gpu.index, uuid: gpu.uuid, ..GpuInfo::default() }),
        repair: repair.name().to_owned(),
        needs_proof: request.needs.is_empty(),
    })
}

fn find_gpu(node: &Node, index: u32) -> Result<GpuInfo, Status> {
    let gpus = node.inventory().gpus;
    let found = gpus.iter().find(|gpu| u32::try_from(gpu.index) == Ok(index));
    found.cloned().ok_or_else(|| {
        let remedy = match gpus.iter().map(|gpu| gpu.index.to_string()).collect::<Vec<_>>() {
            known if known.is_empty() => "it lists none, so name no GPU".to_owned(),
            known => format!("use one of {}", known.join(", ")),
        };
        Status::invalid_argument(format!("node {} has no GPU {index}; {remedy}", node.id))
    })
}

/// Says what follows from the node's faults.
fn outlook(fleet: &FleetState, node: &Node, now: LogTime) -> String {
    let steps: Option<Vec<_>> = node.faults().map(|one| fleet.next_repair(node, one)).collect();
    let jobs = match fleet.mode_of(node) {
        navarch_fleet::Mode::Observe => "Navarch does not keep jobs off it",
        _ => "it takes no new job",
    };
    let what = match steps.and_then(|steps| steps.into_iter().max()) {
        _ if node.hand_over().is_some() => return format!("{jobs}, and stays with its owner"),
        None => return format!("{jobs}, and no repair that is allowed can end the fault"),
        Some(Step::Terminate) => "replaced".to_owned(),
        Some(Step::HandOver) => "handed over to its owner".to_owned(),
        Some(step) if fleet.tests_of(node).next().is_some() => {
            format!("repaired with {step} and tested")
        }
        Some(step) => format!("repaired with {step}"),
    };
    match fleet.repair_obstacle(node, now) {
        Some(why) => format!("{jobs}, and would be drained and {what}, but {why}"),
        None => format!("{jobs}, and will be drained and {what}"),
    }
}
