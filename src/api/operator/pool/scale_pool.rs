use navarch_fleet::{FleetState, Instance, LogTime, Node};
use navarch_proto::{
    api::{ScalePoolRequest, ScalePoolResponse, SurplusInstance},
    fleet::{ProviderSpec, ScalePool, proposal::Kind},
};
use navarch_scaling::ScaleDownPlan;
use navarch_store::liveness::Liveness;
use tonic::Status;

use super::get_pool::pool_info;
use crate::{
    call::{Answer, Call},
    errors::from_rejection,
};

/// How long a manual target suspends the autoscaler by default: one hour.
const DEFAULT_HOLD_MS: u64 = 3_600_000;

/// Sets a pool's target within its limits. A dry run only reports which instances would be removed.
pub(crate) async fn scale_pool(
    call: Call,
    request: ScalePoolRequest,
) -> Result<Answer<ScalePoolResponse>, Status> {
    if request.dry_run {
        let view = call.view().await?;
        let allowed = view.fleet.check_scale(&request.name, request.nodes);
        allowed.map_err(|rejection| from_rejection(&rejection))?;
        let pool = Some(pool_info(&call, &view.fleet, &request.name)?);
        let outlook = outlook(&view.fleet, &call.api.liveness, &request, call.now());
        let message = ScalePoolResponse { pool, ..outlook };
        return Ok(Answer { message, index: view.index });
    }
    let author = call.operator_once("ScalePool", &request);
    let hold_ms = request.hold_ms.unwrap_or(DEFAULT_HOLD_MS);
    let scale = ScalePool {
        pool: request.name.clone(),
        target: request.nodes,
        hold_until_ms: call.api.store.log_time_ms().saturating_add(hold_ms),
        reason: request.reason.clone(),
    };
    let committed = call.propose(Kind::ScalePool(scale), &author).await?;
    let fleet = call.api.store.view().fleet;
    let pool = Some(pool_info(&call, &fleet, &request.name)?);
    let outlook = outlook(&fleet, &call.api.liveness, &request, call.now());
    Ok(Answer { message: ScalePoolResponse { pool, ..outlook }, index: committed.index })
}

/// Returns the instances that are removed to reach the requested size, and a warning if something
/// may prevent the resize.
pub(crate) fn outlook(
    fleet: &FleetState,
    liveness: &Liveness,
    request: &ScalePoolRequest,
    now: LogTime,
) -> ScalePoolResponse {
    let plan = ScaleDownPlan::requested(fleet, liveness, &request.name, request.nodes);
    let line = |instance: &Instance| {
        let node = fleet.node_of_instance(instance.id.as_str());
        SurplusInstance {
            instance_id: instance.id.to_string(),
            node_id: node.map(|node| node.id.to_string()).unwrap_or_default(),
            in_maintenance: node.is_some_and(|node| node.maintenance_since().is_some()),
        }
    };
    let growth = growth_obstacle(fleet, request, now);
    let growth = growth.map(|why| format!("the pool cannot add machines now: {why}"));
    ScalePoolResponse {
        pool: None,
        surplus: plan.removals().into_iter().map(line).collect(),
        warning: growth
            .or_else(|| removal_caveat(fleet, &request.name, &plan))
            .or_else(|| plan.why_kept(fleet))
            .unwrap_or_default(),
    }
}

/// Returns a warning if the machines that the scale-down plan lists may not be terminated as
/// planned.
fn removal_caveat(fleet: &FleetState, name: &str, plan: &ScaleDownPlan<'_>) -> Option<String> {
    let removals = plan.removals();
    let pool = fleet.pool(name).filter(|_| !removals.is_empty())?;
    if let Some(pause) = fleet.pause_of(pool.name.as_str()) {
        Some(format!("a paused pool does not shrink; run {}", pause.remedy()))
    } else if let Some(suspension) = crate::operator::instance::adopt_mode::suspension(fleet) {
        Some(suspension)
    } else if let Some(node) = plan.awaited {
        Some(awaited_node(node))
    } else if let Some(one) = removals.iter().find_map(|one| fleet.instance_restriction(one)) {
        Some(format!("{one}, in which nothing is terminated"))
    } else {
        let text = "other machines may be chosen for termination, because machines that the \
                    scheduler reports as idle are removed first";
        fleet.notifier_of(Some(&pool.name))?.is_scheduler().then(|| text.to_owned())
    }
}

/// Explains why a scale-down waits for a node from a restored snapshot.
pub(crate) fn awaited_node(node: &Node) -> String {
    format!(
        "the pool does not shrink until node {}, which has been silent since the snapshot was \
         restored, sends a heartbeat or is marked as lost",
        node.id
    )
}

/// Returns what keeps the pool from growing to the requested size.
fn growth_obstacle(fleet: &FleetState, request: &ScalePoolRequest, now: LogTime) -> Option<String> {
    let name = &request.name;
    let pool = fleet.pool(name).filter(|_| {
        fleet.pool_counts(name).size() < request.nodes + fleet.wanted_spares(name, request.nodes)
    })?;
    let spec = fleet.pool_spec(name)?;
    let observes = |name| fleet.provider_spec(name).is_some_and(ProviderSpec::observes);
    match navarch_scaling::LaunchHold::of_cost_budget(fleet, name, now) {
        Some(hold) => Some(hold.to_string()),
        _ if let Some(pause) = fleet.pause_of(name) => {
            Some(format!("{pause}; run {}", pause.remedy()))
        }
        _ if let Some(restriction) = fleet.pool_restriction(name) => Some(restriction.to_string()),
        _ if spec.providers.iter().all(|entry| observes(&entry.name)) => {
            Some("its providers are in observe mode".to_owned())
        }
        _ => crate::operator::instance::adopt_mode::suspension(fleet)
            .or_else(|| (!pool.held_reason.is_empty()).then(|| pool.held_reason.to_string())),
    }
}
