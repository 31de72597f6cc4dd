use std::sync::Arc;

use navarch_proto::{
    api::ConfigRevision,
    fleet::{Accepted, ApplyFleetSpec, FleetSpec, PoolSpec},
};

use super::{ownership, retirement, spec_check};
use crate::{
    access::apply::user_sessions,
    config::{
        queries::find_pool,
        settings::{default_settings, effective},
    },
    event::{Context, Event, EventKind, Subject},
    ids::{PoolName, Revision},
    instance::apply::{instances, launch_failures},
    limits::MAX_REASON_BYTES,
    outcome::Refusal,
    pool::{apply::record_pool_demand, cooldown::Cooldown, mode::Mode, model::Pool},
    scheduler::apply::record_scheduler_nodes,
    state::FleetState,
    text::stored,
    wording::wording,
};

/// Replaces the fleet's configuration atomically. New pools start at their minimum. Existing pools
/// keep their target, clamped to the new limits. Omitted pools and providers that have instances
/// start retiring.
pub(crate) fn apply(
    proposal: ApplyFleetSpec,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let mut spec = proposal
        .spec
        .ok_or_else(|| Refusal::invalid("the proposal carries no specification; send one"))?;
    if proposal.only_if_unset && state.spec.is_some() {
        return Err(Refusal::already_exists(
            "the fleet is configured already; change it with `navarch apply`",
        ));
    }
    let compared = proposal.compared_revision == state.spec_revision;
    if proposal.if_unchanged && !compared {
        return Err(Refusal::stale("the configuration was changed at the same time; try again"));
    }
    spec.providers.sort_by(|left, right| left.name.cmp(&right.name));
    spec.pools.sort_by(|left, right| left.name.cmp(&right.name));
    spec_check::check(&spec, state.level())?;
    ownership::check(state, &spec)?;
    let spec = retirement::with_retiring(state, spec, proposal.force, context.now)?;
    spec_check::check_size(&spec)?;
    let mut pools = checked_pools(state, &spec, context)?;
    launch_failures::forget_changed(&mut pools, state.spec.as_deref(), &spec);
    let before = state.spec.clone();
    if let Some(before) = &before {
        record_pool_demand::forget_changed(&mut pools, before, &spec);
    }
    if before.as_deref() != Some(&spec) {
        let before = before.unwrap_or_default();
        // The caller's diff is outdated if another configuration was applied after it was computed.

        let changes = if compared { proposal.changes.as_str() } else { "" };
        let reason = stored(&proposal.reason, MAX_REASON_BYTES).to_string();
        let separator = if reason.is_empty() { "" } else { ": " };
        emit_events(state, context, &before, &spec, &format!("{reason}{separator}{changes}"));
        if state.spec_history.is_empty() {
            state.remember_spec(ConfigRevision::default(), "");
        }
        user_sessions::end_outdated(state, context, &spec);
        cancel_replacements(state, context, &before, &spec);
        ownership::close_removed(state, &before, &spec);
        state.remember_machine_settings(&spec);
        if before.policy_yaml != spec.policy_yaml {
            state.policy_revision += 1;
            // The stored notices about health rules are cleared, because they refer to the previous
            // policy's rules.
            state.rule_notices.clear();
        }
        state.spec_revision += 1;
        state.settings = Arc::new(spec.settings.as_ref().map_or_else(default_settings, effective));
        state.pools = pools.into_iter().map(|pool| (pool.name.clone(), pool)).collect();
        let metrics = std::mem::take(&mut state.pool_metrics).into_iter();
        state.pool_metrics = metrics.filter(|(name, _)| state.pools.contains_key(name)).collect();
        state.spec = Some(Arc::new(spec));
        let changes = changes.split_terminator("; ").map(str::to_owned).collect();
        let (applied_at, actor) = (Some(context.now.to_timestamp()), context.actor.to_owned());
        let info = ConfigRevision { applied_at, actor, reason, changes, revision: 0 };
        state.remember_spec(info, context.request_id);
        record_scheduler_nodes::forget_unchecked(state, context, &before);
        ownership::follow(state, context, &before);
    }
    Ok(Accepted { revision: state.spec_revision, ..Accepted::default() })
}

/// Returns the pool records that result from a new specification.
fn checked_pools(
    state: &FleetState,
    spec: &FleetSpec,
    context: &Context<'_>,
) -> Result<Vec<Arc<Pool>>, Refusal> {
    let before = state.spec.as_deref();
    let mut pools = Vec::with_capacity(spec.pools.len());
    for after in &spec.pools {
        let pool = match state.pools.get(after.name.as_str()) {
            None => new_pool(after)?,
            Some(pool) => {
                let known = before.and_then(|spec| find_pool(spec, &after.name));
                let same = known.is_some_and(|known| !is_changed(known, after));
                let size = state.instances.counts(&after.name).size();
                match same {
                    true => pool.clone(),
                    false => changed_pool(pool, size, known, after, context, state.level()),
                }
            }
        };
        pools.push(pool);
    }
    Ok(pools)
}

/// Returns whether a pool's configuration changed. Changes to a pool that is being removed, such as
/// an inherited notifier, are ignored so that they do not restart the removal.
fn is_changed(before: &PoolSpec, after: &PoolSpec) -> bool {
    before != after && !(before.retiring && after.retiring)
}

/// Returns the reason for a new pool's target. An external pool has no target, and shows its mode.
fn first_reason(spec: &PoolSpec) -> Arc<str> {
    match spec.external {
        Some(_) => Arc::from(format!("external pool in {} mode", Mode::of(spec))),
        None => Arc::from("its minimum"),
    }
}

fn new_pool(spec: &PoolSpec) -> Result<Arc<Pool>, Refusal> {
    Ok(Arc::new(Pool {
        name: PoolName::new(&spec.name)?,
        target: spec.min_nodes,
        revision: Revision(1),
        reason: first_reason(spec),
        held_reason: Arc::default(),
        held_kind: Arc::default(),
        replacement_held: Arc::default(),
        scale_down_held: Arc::default(),
        demand: None,
        shapes: None,
        backoffs: Arc::default(),
        spare_totals: None,
        launch_groups: None,
        check_gpu_ms: 0,
        external: None,
        jobs_counted_ms: 0,
        paused: false,
        paused_until: None,
        decision: None,
        cooldown: Cooldown::default(),
        hold_until: None,
        scaled_down_at: None,
        choices: 0,
        replaced_at: Vec::new(),
        launch_failures: Vec::new(),
        grown_to: 0,
        relaunched_at: Vec::new(),
    }))
}

fn changed_pool(
    pool: &Pool,
    size: u32,
    known: Option<&PoolSpec>,
    spec: &PoolSpec,
    context: &Context<'_>,
    level: u32,
) -> Arc<Pool> {
    let revision = pool.revision.next();
    if spec.external.is_some() || known.is_some_and(|known| known.external.is_some()) {
        return Arc::new(Pool {
            target: spec.min_nodes,
            reason: first_reason(spec),
            revision,
            decision: None,
            hold_until: None,
            cooldown: Cooldown::default(),
            launch_failures: Vec::new(),
            grown_to: 0,
            ..pool.clone()
        });
    }
    if spec.retiring {
        let reason = Arc::from(format!("{} removed it from the configuration", context.actor));
        // The pool is unpaused so that its removal can proceed. An operator may pause it again.
        let (target, paused) = (0, false);
        return Arc::new(Pool {
            target,
            reason,
            paused,
            paused_until: None,
            revision,
            hold_until: None,
            ..pool.clone()
        });
    }
    let taken_back = known.is_some_and(|known| known.retiring);
    // Removing a pool sets its target to 0, so a pool that is added back to the configuration uses
    // its remaining size as its target.
    let target = if taken_back { size } else { pool.target };
    let target = target.clamp(spec.min_nodes, spec.max_nodes);
    let reason = if taken_back {
        Arc::from(wording!(level, pool_added_back(context.actor)))
    } else if target == pool.target {
        pool.reason.clone()
    } else {
        Arc::from(wording!(level, target_clamped(context.actor)))
    };
    Arc::new(Pool { target, reason, revision, ..pool.clone() })
}

/// Cancels pending replacements in pools that start retiring, so that both instances are
/// terminated.
fn cancel_replacements(
    state: &mut FleetState,
    context: &mut Context<'_>,
    before: &FleetSpec,
    after: &FleetSpec,
) {
    for pool in after.pools.iter().filter(|pool| pool.retiring) {
        if find_pool(before, &pool.name).is_some_and(|known| known.retiring) {
            continue;
        }
        let instances = state.instances.in_pool(&pool.name);
        let marked: Vec<_> =
            instances.filter(|one| one.is_being_replaced()).map(|one| one.id.clone()).collect();
        for id in marked {
            instances::keep_instance(state, context, id.as_str(), "its pool is being removed");
        }
    }
}

/// Emits the events that describe a configuration change.
fn emit_events(
    state: &FleetState,
    context: &mut Context<'_>,
    before: &FleetSpec,
    after: &FleetSpec,
    changes: &str,
) {
    let event = Event::new(EventKind::FleetSpecApplied, Subject::Fleet).reason(changes).change(
        "spec_revision",
        state.spec_revision,
        state.spec_revision + 1,
    );
    context.emit(event);
    if before.policy_yaml != after.policy_yaml {
        let event = Event::new(EventKind::PolicyChanged, Subject::Fleet).change(
            "policy_revision",
            state.policy_revision,
            state.policy_revision + 1,
        );
        context.emit(event);
    }
    emit_provider_events(context, before, after, state.level());
    emit_pool_events(state, context, before, after);
}

fn emit_provider_events(
    context: &mut Context<'_>,
    before: &FleetSpec,
    after: &FleetSpec,
    level: u32,
) {
    for provider in &after.providers {
        let subject = Subject::Provider(&provider.name);
        match before.providers.iter().find(|known| known.name == provider.name) {
            None => context.emit(Event::new(EventKind::ProviderAdded, subject).change(
                "type",
                "",
                &provider.r#type,
            )),
            Some(known) if provider.retiring && !known.retiring => context.emit(
                Event::new(EventKind::ProviderRetiring, subject)
                    .reason(wording!(level, retirement_began()))
                    .change("retiring", false, true),
            ),
            Some(known) if known != provider => context.emit(
                Event::new(EventKind::ProviderChanged, subject)
                    .change("retiring", known.retiring, provider.retiring)
                    .change("type", &known.r#type, &provider.r#type)
                    .change("region", &known.region, &provider.region)
                    .change("zone", &known.zone, &provider.zone)
                    .change("url", &known.url, &provider.url),
            ),
            Some(_) => {}
        }
    }
    for provider in &before.providers {
        if !after.providers.iter().any(|kept| kept.name == provider.name) {
            let subject = Subject::Provider(&provider.name);
            context.emit(Event::new(EventKind::ProviderRemoved, subject));
        }
    }
}

fn emit_pool_events(
    state: &FleetState,
    context: &mut Context<'_>,
    before: &FleetSpec,
    after: &FleetSpec,
) {
    for pool in &after.pools {
        let subject = Subject::Pool(&pool.name);
        match find_pool(before, &pool.name) {
            None if pool.external.is_some() => context
                .emit(Event::new(EventKind::PoolCreated, subject).reason(&first_reason(pool))),
            None => context.emit(
                Event::new(EventKind::PoolCreated, subject)
                    .change("target", "", pool.min_nodes)
                    .change("min_nodes", "", pool.min_nodes)
                    .change("max_nodes", "", pool.max_nodes),
            ),
            Some(known) if is_changed(known, pool) => {
                let target = state.pools.get(pool.name.as_str()).map_or(0, |pool| pool.target);
                if pool.retiring {
                    let reason = match pool.external {
                        Some(_) => "removed from the configuration; its machines keep running",
                        None => wording!(state.level(), retirement_began()),
                    };
                    let event = Event::new(EventKind::PoolRetiring, subject).reason(reason);
                    context.emit(event.change("target", target, 0));
                    continue;
                }
                context.emit(
                    Event::new(EventKind::PoolChanged, subject)
                        .change("target", target, target.clamp(pool.min_nodes, pool.max_nodes))
                        .change("retiring", known.retiring, pool.retiring)
                        .change("min_nodes", known.min_nodes, pool.min_nodes)
                        .change("max_nodes", known.max_nodes, pool.max_nodes)
                        .change("instance_type", &known.instance_type, &pool.instance_type)
                        .change("mode", Mode::of(known), Mode::of(pool))
                        .change("strategy", &known.strategy, &pool.strategy),
                );
            }
            Some(_) => {}
        }
    }
    for pool in &before.pools {
        if find_pool(after, &pool.name).is_none() {
            context.emit(Event::new(EventKind::PoolRemoved, Subject::Pool(&pool.name)));
        }
    }
}
