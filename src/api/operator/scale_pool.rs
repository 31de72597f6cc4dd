use std::sync::Arc;

use bytes::Bytes;
use navarch_fleet::{FleetState, Instance, Node};
use navarch_proto::{
    api::{ScalePoolRequest, ScalePoolResponse, SurplusInstance},
    fleet::{ScalePool, proposal::Kind},
    frame,
};
use navarch_scaling::{removal_order, surplus};
use tonic::Status;

use super::get_pool::pool_info;
use crate::{
    call::{Answer, Api, Call},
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
        let pool = pool_info(&view.fleet, &request.name)?;
        let surplus = leaving(&call.api, &view.fleet, &request);
        let message = ScalePoolResponse {
            pool: Some(pool),
            surplus,
            warning: warning(&call, &view.fleet, &request).unwrap_or_default(),
        };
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
    let pool = Some(pool_info(&fleet, &request.name)?);
    let surplus = leaving(&call.api, &fleet, &request);
    let warning = warning(&call, &fleet, &request).unwrap_or_default();
    Ok(Answer { message: ScalePoolResponse { pool, surplus, warning }, index: committed.index })
}

/// Returns what keeps the pool from growing to the requested size.
fn warning(call: &Call, fleet: &FleetState, request: &ScalePoolRequest) -> Option<String> {
    let name = &request.name;
    let pool = fleet.pool(name).filter(|_| {
        fleet.pool_counts(name).size() < request.nodes + fleet.wanted_spares(name, request.nodes)
    })?;
    let budget = fleet.pool_spec(name)?.budget.as_ref().filter(|budget| budget.hold);
    match budget.map(|budget| budget.dollars_a_month) {
        Some(dollars) if fleet.spent_this_month(name, call.now()) >= dollars => Some(
            navarch_scaling::LaunchHold::CostBudgetSpent { pool: name.clone(), dollars }
                .to_string(),
        ),
        _ if pool.paused => Some(format!("it is paused; run `navarch pool resume {name}`")),
        _ => (!pool.held_reason.is_empty()).then(|| pool.held_reason.to_string()),
    }
}

/// Returns the instances that would be removed to reach the requested size.
fn leaving(api: &Api, fleet: &FleetState, request: &ScalePoolRequest) -> Vec<SurplusInstance> {
    let last_seen = |node: &Node| api.liveness.last_seen(fleet, node.number);
    let order = removal_order(fleet, &request.name, request.nodes, last_seen).into_iter();
    let line = |instance: &Arc<Instance>| {
        let node = fleet.node_of_instance(instance.id.as_str());
        SurplusInstance {
            instance_id: instance.id.to_string(),
            node_id: node.map(|node| node.id.to_string()).unwrap_or_default(),
        }
    };
    order.take(surplus(fleet, &request.name, request.nodes)).map(line).collect()
}

/// Returns the feature level that a scale request needs. A leader at level 0 would ignore `dry_run`
/// and really scale the pool.
pub(crate) fn level_of_scale(frame: &Bytes) -> u32 {
    let request = frame::decode::<ScalePoolRequest>(frame.clone());
    request.map_or(0, |request| u32::from(request.dry_run || !request.reason.is_empty()))
}
