//! The hourly limit on relaunches, which are launches that replace lost machines instead of growing
//! the pool. Does not apply at level 0.

use std::sync::Arc;

use crate::{
    instance::{launches::relaunches_per_hour, model::Instance},
    outcome::Refusal,
    pool::model::Pool,
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

/// Returns the pool with one more launch counted. It counts as a relaunch if a machine was lost and
/// the hourly limit allows, and otherwise as growth.
pub(super) fn with_launch(state: &FleetState, pool: &Pool, now: LogTime) -> Result<Pool, Refusal> {
    let choices = pool.choices.saturating_add(1);
    let mut after = Pool { choices, ..pool.clone() };
    if !state.supports(Feature::RelaunchLimit) {
        return Ok(after);
    }
    let limit = state
        .pool_spec(pool.name.as_str())
        .map_or(u32::MAX, |spec| relaunches_per_hour(spec, pool));
    let minimum = state.pool_spec(pool.name.as_str()).map_or(0, |spec| spec.min_nodes);
    let size = state.instances.counts(pool.name.as_str()).size();
    let is_used_up = pool.relaunches(now) >= limit as usize && size >= minimum;
    if pool.grown_to < state.wanted_size(pool) && (size >= pool.grown_to || is_used_up) {
        after.grown_to += 1;
        return Ok(after);
    }
    if is_used_up {
        return Err(Refusal::exhausted(wording!(
            state.level(),
            relaunch_limit_reached(&pool.name, limit)
        )));
    }
    let an_hour = pool.relaunches(now);
    let old = after.relaunched_at.len() - an_hour;
    after.relaunched_at.drain(..old);
    after.relaunched_at.push(now);
    Ok(after)
}

/// Raises the pool's `grown_to` size to include instances that were adopted or launched at feature
/// level 0, so that replacing them counts against the hourly relaunch limit.
pub(crate) fn count_known(state: &mut FleetState, name: &str) {
    let Some(pool) = state.pools.get(name).filter(|_| state.supports(Feature::RelaunchLimit))
    else {
        return;
    };
    let size = state.instances.counts(name).size();
    let grown_to = pool.grown_to.max(size.min(state.wanted_size(pool)));
    if grown_to != pool.grown_to {
        let after = Pool { grown_to, ..(**pool).clone() };
        state.pools.insert(after.name.clone(), Arc::new(after));
    }
}

/// Undoes the counting of a failed launch request, so that it uses none of the hourly limit.
pub(super) fn refund(state: &mut FleetState, order: &Instance) {
    if !state.supports(Feature::RelaunchLimit) || order.replaces.is_some() {
        return;
    }
    let Some(pool) = state.pools.get(order.pool.as_str()) else { return };
    let mut after = (**pool).clone();
    match after.relaunched_at.iter().position(|at| *at == order.created_at) {
        Some(index) => drop(after.relaunched_at.remove(index)),
        None => after.grown_to = after.grown_to.saturating_sub(1),
    }
    state.pools.insert(after.name.clone(), Arc::new(after));
}

/// Lowers the pool's recorded peak size after a scale-down, so that scaling up again does not count
/// against the hourly limit on replacing lost machines.
pub(super) fn shrink(state: &mut FleetState, machine: &Instance) {
    let Some(pool) = state.pools.get(machine.pool.as_str()) else { return };
    let size = state.instances.counts(machine.pool.as_str()).size();
    let grown_to = pool.grown_to.min(state.wanted_size(pool).max(size));
    if state.supports(Feature::RelaunchLimit)
        && size >= state.wanted_size(pool)
        && grown_to != pool.grown_to
    {
        let after = Pool { grown_to, ..(**pool).clone() };
        state.pools.insert(after.name.clone(), Arc::new(after));
    }
}
