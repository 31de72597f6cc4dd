//! Plans launch requests for pools that are below their target. Planning is pure, apart from
//! generating instance IDs.

use std::collections::{BTreeMap, BTreeSet};

use navarch_fleet::{FleetState, InstanceState, LaunchFailures, PoolCounts};
use navarch_host::{
    SharedRng,
    planted::{self, Bug},
};
use navarch_proto::fleet::{HoldPool, PoolSpec, RetryPool, proposal::Kind};
use navarch_provider::{drift::lacks_zone, launch::PlacementState};
use navarch_scaling::LaunchHold;
use uuid::Builder;

use super::launch_planner::LaunchPlanner;
use crate::{cost, instance::objections, reasons::truncate_reason};

/// Maximum number of launch requests per run of the provisioner. The next run plans the rest.
const LAUNCHES_PER_PASS: usize = 256;

/// Plans launch requests for every pool below its target, within its maximum, and records why any
/// pool's launches are blocked. A pool's size includes requested and booting instances, so that
/// none is launched twice.
pub(crate) fn plan(planner: &LaunchPlanner<'_>, mut new_id: impl FnMut() -> String) -> Vec<Kind> {
    let Some(spec) = planner.fleet.spec() else { return Vec::new() };
    let short = spec.pools.iter().filter(|pool| missing(planner.fleet, pool) > 0).count();
    let mut open = pending_launches(planner.fleet);
    // The launch limit for one provisioner run is split between pools, so that a large pool does
    // not starve the others.
    let share = (LAUNCHES_PER_PASS / short.max(1)).max(1);
    let plan_pool = |pool| {
        let (mut steps, held) = plan_launches(planner, pool, share, &mut open, &mut new_id);
        let held = held.or_else(|| planner.launch_error(&pool.name));
        steps.extend(hold(planner.fleet, pool, held));
        steps.extend(serving(planner, pool));
        steps
    };
    spec.pools.iter().flat_map(plan_pool).collect()
}

/// Returns the providers whose instance types and prices are needed to choose a provider or zone
/// for a pool below its target.
pub(crate) fn offers_wanted(fleet: &FleetState) -> BTreeSet<&str> {
    let specs = fleet.spec().map_or(&[][..], |spec| &spec.pools);
    let mut wanted = BTreeSet::new();
    for pool in specs.iter().filter(|pool| missing(fleet, pool) > 0) {
        let by_offer = matches!(pool.strategy.as_str(), "cost" | "availability");
        let names = pool.providers.iter().map(|entry| entry.name.as_str());
        wanted.extend(names.filter(|name| {
            by_offer || fleet.provider_spec(name).is_some_and(|spec| lacks_zone(pool, spec))
        }));
    }
    wanted
}

/// Returns whether any pool is below its target.
pub(crate) fn is_any(fleet: &FleetState) -> bool {
    fleet.spec().is_some_and(|spec| spec.pools.iter().any(|pool| missing(fleet, pool) > 0))
}

/// Returns how many instances a pool is short of its target.
pub(super) fn missing(fleet: &FleetState, spec: &PoolSpec) -> u32 {
    let target = fleet.pool(&spec.name).map_or(0, |pool| fleet.wanted_size(pool));
    let counts = fleet.pool_counts(&spec.name);
    let size = if planted::is(Bug::CountOnlyRegistered) { counts.running } else { counts.size() };
    match target.saturating_sub(size) {
        0 => 0,
        missing => missing.saturating_sub(objections::returning(fleet, &spec.name)),
    }
}

/// Returns how many instances can be launched before occupancy exceeds `max_nodes`.
fn room(counts: PoolCounts, spec: &PoolSpec) -> u32 {
    spec.max_nodes.saturating_sub(counts.occupancy())
}

/// Plans up to `limit` launch requests for a pool. Also returns why launches are blocked, if so.
fn plan_launches(
    planner: &LaunchPlanner<'_>,
    pool: &PoolSpec,
    limit: usize,
    open: &mut BTreeMap<(String, String), u32>,
    new_id: &mut impl FnMut() -> String,
) -> (Vec<Kind>, Option<LaunchHold>) {
    let mut missing = missing(planner.fleet, pool);
    if missing > 0
        && let Some(pause) = planner.fleet.pause_of(&pool.name)
    {
        return (Vec::new(), Some(LaunchHold::Paused(pause.cause())));
    }
    // An open breaker still allows launches up to the pool's minimum.
    let to_minimum = pool.min_nodes.saturating_sub(planner.fleet.pool_counts(&pool.name).size());
    if missing > to_minimum && planner.fleet.pool_stopped_by(&pool.name, planner.now).is_some() {
        missing = to_minimum;
        if missing == 0 {
            return (Vec::new(), Some(LaunchHold::BreakerOpen));
        }
    }
    let mut over_budget = None;
    if missing > 0
        && let Some((replacements, reason)) = cost::hold(planner.fleet, pool, planner.now)
        && replacements < missing
    {
        if replacements == 0 {
            return (Vec::new(), Some(reason));
        }
        (missing, over_budget) = (replacements, Some(reason));
    }
    let room = room(planner.fleet.pool_counts(&pool.name), pool);
    let left = planner.fleet.orders_left(pool, planner.now).max(to_minimum);
    let held = match (room < missing, left < missing) {
        (true, _) => Some(LaunchHold::AtMaxNodes),
        (false, true) => Some(LaunchHold::RelaunchLimit { pool: pool.name.clone() }),
        (false, false) => over_budget,
    };
    let mut requests = Vec::new();
    let count = (missing.min(room).min(left) as usize).min(limit);
    if count == 0 {
        return (requests, held);
    }
    let mut placement = PlacementState::first(planner.fleet, pool, planner.now);
    for _ in 0..count {
        match planner.request(pool, &new_id(), &mut placement) {
            Ok(request) => {
                let open =
                    open.entry((request.pool.clone(), request.provider.clone())).or_default();
                if planner.is_busy(&request.provider, *open) {
                    break;
                }
                *open += 1;
                requests.push(Kind::RequestInstance(request));
            }
            Err(reason) => return (requests, Some(reason)),
        }
    }
    (requests, held)
}

/// Counts the pending launch requests by pool and provider.
fn pending_launches(fleet: &FleetState) -> BTreeMap<(String, String), u32> {
    let mut open = BTreeMap::new();
    for request in fleet.instances_in_state(InstanceState::Provisioning) {
        *open.entry((request.pool.to_string(), request.provider.to_string())).or_default() += 1;
    }
    open
}

/// Returns proposals that clear a pool's launch backoff in each location where an instance has
/// since become ready.
fn serving(planner: &LaunchPlanner<'_>, spec: &PoolSpec) -> Vec<Kind> {
    let failures = planner.fleet.pool(&spec.name).map_or(&[][..], |pool| &pool.launch_failures);
    let retry = |one: &LaunchFailures| {
        let machine = planner.fleet.served_since(&spec.name, one, planner.now)?;
        Some(Kind::RetryPool(RetryPool {
            pool: spec.name.clone(),
            reason: format!("{} became ready", machine.id),
            instance_id: machine.id.to_string(),
        }))
    };
    failures.iter().filter_map(retry).collect()
}

/// Returns the proposal that sets or clears the reason why a pool's launches are on hold, if the
/// reason has changed.
fn hold(fleet: &FleetState, pool: &PoolSpec, reason: Option<LaunchHold>) -> Option<Kind> {
    let kind = reason.as_ref().filter(|_| fleet.records_machines()).map_or("", LaunchHold::label);
    let reason = truncate_reason(reason.map(|reason| reason.to_string()).unwrap_or_default());
    let stored = fleet.pool(&pool.name)?;
    ((&*stored.held_reason, &*stored.held_kind) != (&reason, kind)).then(|| {
        Kind::HoldPool(HoldPool { pool: pool.name.clone(), reason, kind: kind.to_owned() })
    })
}

/// Generates a unique instance ID that sorts by time (UUID v7).
pub(crate) fn new_instance_id(wall_ms: u64, rng: &SharedRng) -> String {
    let random: [u8; 10] = rng.bytes();
    format!("i-{}", Builder::from_unix_timestamp_millis(wall_ms, &random).into_uuid().simple())
}

#[cfg(test)]
#[path = "shortage_test.rs"]
mod tests;
