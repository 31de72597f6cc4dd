use std::sync::Arc;

use bytes::Bytes;
use navarch_fleet::{FleetState, Instance, LogTime, Node};
use navarch_proto::{
    api::{ScalePoolRequest, ScalePoolResponse, SurplusInstance},
    fleet::{ScalePool, proposal::Kind},
    frame,
};
use navarch_scaling::{can_be_surplus, removal_order, surplus};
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
        let pool = pool_info(&call, &view.fleet, &request.name)?;
        let surplus = leaving(&call.api, &view.fleet, &request);
        let warning = warning(&view.fleet, &request, &surplus, call.now());
        let message = ScalePoolResponse { pool: Some(pool), surplus, warning };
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
    let surplus = leaving(&call.api, &fleet, &request);
    let warning = warning(&fleet, &request, &surplus, call.now());
    Ok(Answer { message: ScalePoolResponse { pool, surplus, warning }, index: committed.index })
}

/// Returns why the pool may not change as the response describes, or an empty string.
pub(super) fn warning(
    fleet: &FleetState,
    request: &ScalePoolRequest,
    surplus: &[SurplusInstance],
    now: LogTime,
) -> String {
    let growth = growth_obstacle(fleet, request, now);
    let growth = growth.map(|why| format!("the pool cannot add machines now: {why}"));
    growth.or_else(|| removal_caveat(fleet, &request.name, surplus)).unwrap_or_default()
}

/// Returns why the instances in `surplus` may not be the ones that are terminated next.
fn removal_caveat(fleet: &FleetState, name: &str, surplus: &[SurplusInstance]) -> Option<String> {
    let pool = fleet.pool(name).filter(|_| !surplus.is_empty())?;
    let mut instances = surplus.iter().filter_map(|one| fleet.instance(&one.instance_id));
    if pool.paused {
        Some(format!("a paused pool does not shrink; run `navarch pool resume {name}`"))
    } else if fleet.adoption().is_some() {
        Some("the fleet is in adopt mode, in which nothing is terminated".to_owned())
    } else if let Some(one) = instances.find(|one| fleet.is_observed(one)) {
        Some(format!(
            "provider {} is in observe mode, in which nothing is terminated",
            one.provider
        ))
    } else {
        let text = "other machines may be chosen, because those that the scheduler reports as idle go first";
        let notifier = fleet.notifier_of(Some(&pool.name))?;
        (notifier.slurm.is_some() || notifier.kubernetes.is_some()).then(|| text.to_owned())
    }
}

/// Returns what keeps the pool from growing to the requested size.
fn growth_obstacle(fleet: &FleetState, request: &ScalePoolRequest, now: LogTime) -> Option<String> {
    let name = &request.name;
    let pool = fleet.pool(name).filter(|_| {
        fleet.pool_counts(name).size() < request.nodes + fleet.wanted_spares(name, request.nodes)
    })?;
    let budget = fleet.pool_spec(name)?.budget.as_ref().filter(|budget| budget.hold);
    match budget.map(|budget| budget.dollars_a_month) {
        Some(dollars) if fleet.spent_this_month(name, now) >= dollars => Some(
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
    let order = order.filter(|one| can_be_surplus(fleet, one));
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
