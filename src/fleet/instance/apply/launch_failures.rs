//! Tracks a pool's instances that never became ready. Does nothing at level 0.

use std::sync::Arc;

use navarch_proto::fleet::{FleetSpec, PoolSpec};

use crate::{
    config::queries::find_pool,
    event::{Context, Event, EventKind, Subject},
    instance::{launch_failures::LaunchFailures, model::Instance},
    limits::{MAX_LAUNCH_FAILURES, MAX_REASON_BYTES},
    node::model::Node,
    outcome::Refusal,
    pool::model::Pool,
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    time::LogTime,
    wording::wording,
};

/// Returns whether an instance has been ready for less than `min_ready_ms`, or never was.
pub(super) fn is_new(state: &FleetState, instance: &Instance, now: LogTime) -> bool {
    instance.ready_at.is_none_or(|ready| ready.plus_ms(state.settings.min_ready_ms) > now)
}

/// Records a launch failure for a failed node, if its instance is new.
pub(crate) fn record_node(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) {
    let instance = state.instance_of(node).filter(|_| !state.is_outage_expected(node, context.now));
    if let Some(instance) = instance.filter(|one| is_new(state, one, context.now)).map(Arc::clone) {
        record_failure(state, context, &instance, reason);
    }
}

/// Counts an instance that never became ready toward its pool's launch backoff. A first failure is
/// ignored if another recent launch at the same location is healthy.
pub(crate) fn record_failure(
    state: &mut FleetState,
    context: &mut Context<'_>,
    instance: &Instance,
    reason: &str,
) {
    // Adopted machines are not new launches, so their failures do not count as launch failures.
    let pool = state.pools.get(instance.pool.as_str()).filter(|_| !instance.adopted);
    let Some(pool) = pool.map(Arc::clone) else { return };
    let place = instance.launch_place();
    let known = pool.launch_failures.iter().position(|one| one.place == place);
    let before = known.map(|index| &pool.launch_failures[index]);
    if !state.supports(Feature::LaunchFailures)
        || before.is_some_and(|before| before.last == instance.id)
    {
        return;
    }
    if before.is_none() && has_healthy_peer(state, instance) {
        return;
    }
    let reason = stored(reason, MAX_REASON_BYTES);
    let after = LaunchFailures::after(
        before,
        instance,
        reason,
        context.now,
        state.settings.launch_backoff_ms,
    );
    if before.is_none_or(|before| before.until != after.until) {
        let event = Event::new(EventKind::LaunchBackoff, Subject::Pool(pool.name.as_str()))
            .reason(&wording!(
                state.level(),
                never_became_ready(after.in_a_row(), &place, &after.reason)
            ))
            .change("machines", before.map_or(0, |before| before.machines), after.machines)
            .change("pause_ms", "", after.until.as_ms() - context.now.as_ms());
        context.emit(event);
    }
    let mut changed = (*pool).clone();
    match known {
        Some(index) => changed.launch_failures[index] = after,
        None if changed.launch_failures.len() < MAX_LAUNCH_FAILURES => {
            changed.launch_failures.push(after);
        }
        None => {}
    }
    state.pools.insert(changed.name.clone(), Arc::new(changed));
}

/// Returns whether another healthy instance at the same location became ready after `instance` was
/// requested.
fn has_healthy_peer(state: &FleetState, instance: &Instance) -> bool {
    let place = instance.launch_place();
    state.instances.in_pool(instance.pool.as_str()).any(|other| {
        other.ready_at.is_some_and(|ready| ready >= instance.created_at)
            && other.id != instance.id
            && !other.adopted
            && state.is_healthy(other)
            && other.launch_place() == place
    })
}

/// Rechecks that launches at the location are not in backoff: the proposal may be outdated.
pub(super) fn check(
    state: &FleetState,
    pool: &Pool,
    order: &Instance,
    now: LogTime,
) -> Result<(), Refusal> {
    match state.launch_hold(pool.name.as_str(), &order.launch_place(), now) {
        Some(reason) if state.supports(Feature::LaunchFailures) => {
            Err(Refusal::precondition(reason))
        }
        Some(_) | None => Ok(()),
    }
}

/// Clears launch failures whose pool launch settings or provider configuration changed, because the
/// change may fix them.
pub(crate) fn forget_changed(
    pools: &mut [Arc<Pool>],
    before: Option<&FleetSpec>,
    after: &FleetSpec,
) {
    let Some(before) = before else { return };
    let provider = |spec: &FleetSpec, name: &str| {
        spec.providers.iter().find(|provider| provider.name == name).cloned()
    };
    for pool in pools.iter_mut().filter(|pool| !pool.launch_failures.is_empty()) {
        let name = pool.name.as_str();
        let specs = find_pool(before, name).zip(find_pool(after, name));
        let same_settings =
            specs.is_some_and(|(before, after)| same_launch_settings(before, after));
        let mut kept = pool.launch_failures.clone();
        kept.retain(|failures| {
            let name = failures.place.provider.as_str();
            same_settings && provider(before, name) == provider(after, name)
        });
        if kept.len() < pool.launch_failures.len() {
            *pool = Arc::new(Pool { launch_failures: kept, ..(**pool).clone() });
        }
    }
}

pub(crate) fn same_launch_settings(left: &PoolSpec, right: &PoolSpec) -> bool {
    fn ordered_with(spec: &PoolSpec) -> impl PartialEq + '_ {
        (
            (&spec.providers, &spec.instance_type, &spec.region, &spec.zones),
            (&spec.ssh_keys, &spec.labels, &spec.bootstrap, &spec.boot_disk),
            (&spec.launch_options, spec.single_zone),
        )
    }
    ordered_with(left) == ordered_with(right)
}
