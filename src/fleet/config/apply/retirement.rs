//! Pools and providers that a new configuration omits stay in it, marked as retiring, until their
//! machines are terminated.

use std::sync::Arc;

use navarch_proto::fleet::{FleetSpec, NotifierSpec, PoolSpec, ProviderSpec};

use crate::{
    config::queries::find_pool, instance::model::Instance, outcome::Refusal,
    replay::feature::Feature, state::FleetState, time::LogTime, wording::wording,
};

/// Adds the omitted pools and providers that still have machines to `spec`, marked as retiring.
/// Starting a retirement requires `force`.
pub(super) fn with_retiring(
    state: &FleetState,
    mut spec: FleetSpec,
    force: bool,
    now: LogTime,
) -> Result<FleetSpec, Refusal> {
    let Some(before) = state.spec.as_deref() else {
        return Ok(spec);
    };
    let mut pools = Vec::new();
    for pool in &before.pools {
        if find_pool(&spec, &pool.name).is_none() {
            pools.extend(retiring_pool(state, &spec, pool, force)?);
        }
    }
    let mut providers = Vec::new();
    for provider in &before.providers {
        match spec.providers.iter().find(|kept| kept.name == provider.name) {
            None => {
                let stays = retiring_provider(state, &spec, provider, force)?;
                let used = || has_recent_machine(state, &provider.name, now);
                let late = || ProviderSpec { retiring: true, ..provider.clone() };
                providers.extend(stays.or_else(|| used().then(late)));
            }
            Some(_) if force => {}
            Some(kept) => check_same_cloud(state, provider, kept)?,
        }
    }
    spec.pools.extend(pools);
    spec.pools.sort_by(|left, right| left.name.cmp(&right.name));
    spec.providers.extend(providers);
    spec.providers.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(spec)
}

/// Returns an omitted pool marked as retiring, or `None` if it has no machines and can be removed
/// immediately.
fn retiring_pool(
    state: &FleetState,
    spec: &FleetSpec,
    pool: &PoolSpec,
    force: bool,
) -> Result<Option<PoolSpec>, Refusal> {
    let occupancy = state.instances.counts(&pool.name).occupancy();
    // An external pool stays for its nodes, whose mode would rise if they became standalone.
    if state.member_count(&pool.name).unwrap_or(occupancy) == 0 {
        return Ok(None);
    }
    if !pool.retiring && !force && pool.external.is_none() {
        return Err(Refusal::precondition(wording!(
            state.level(),
            omitted_pool_has_instances(&pool.name, occupancy)
        )));
    }
    // A pool that is being removed keeps its notifier even if the new configuration replaces or
    // removes it, because the pool's jobs still run in that workload system.
    let next = spec.settings.as_ref().and_then(|settings| settings.notifier.as_ref());
    let is_replaced = |old: &&NotifierSpec| {
        state.supports(Feature::RetiringNotifier)
            && old.is_workload_system()
            && next.is_none_or(|next| next.r#type != old.r#type)
    };
    let notifier = pool.notifier.as_ref().or(state.notifier_of(None).filter(is_replaced)).cloned();
    Ok(Some(PoolSpec { retiring: true, min_nodes: 0, notifier, ..pool.clone() }))
}

/// Returns an omitted provider marked as retiring so that it can terminate its machines, or `None`
/// if it has none.
fn retiring_provider(
    state: &FleetState,
    spec: &FleetSpec,
    provider: &ProviderSpec,
    force: bool,
) -> Result<Option<ProviderSpec>, Refusal> {
    let machines = state.instances.occupying(&provider.name);
    if machines == 0 {
        return Ok(None);
    }
    if !provider.retiring && !force {
        return Err(Refusal::precondition(wording!(
            state.level(),
            omitted_provider_has_instances(&provider.name, machines)
        )));
    }
    // A provider cannot be removed while a pool that stays configured has machines there.
    if !provider.retiring
        && let Some((pool, used)) = pool_using_provider(state, spec, &provider.name)
    {
        return Err(Refusal::precondition(wording!(
            state.level(),
            omitted_provider_is_in_use(&provider.name, used, pool)
        )));
    }
    Ok(Some(ProviderSpec { retiring: true, ..provider.clone() }))
}

/// Returns whether a provider's machine changed state so recently that it may reappear in a listing
/// and need termination. The window matches the leader's orphan detection. Always false at level 0.
fn has_recent_machine(state: &FleetState, provider: &str, now: LogTime) -> bool {
    let settings = &state.settings;
    let sweeps_ms = settings.orphan_sweep_interval_ms.saturating_mul(2);
    let grace_ms = settings.orphan_min_age_ms.saturating_add(sweeps_ms);
    let is_late = |one: &Arc<Instance>| {
        one.provider.as_str() == provider
            && one.provider_ref.is_some()
            && one.state_since.plus_ms(grace_ms) > now
    };
    state.supports(Feature::ProviderRetirement) && state.instances.iter().any(is_late)
}

impl FleetState {
    /// Returns why `wanted` needs `--force`, for each provider whose type, URL or project changes.
    #[doc(hidden)]
    pub fn changed_clouds(&self, wanted: &FleetSpec) -> Vec<String> {
        let refusals = wanted.providers.iter().filter_map(|after| {
            check_same_cloud(self, self.provider_spec(&after.name)?, after).err()
        });
        refusals.map(|refusal| refusal.rejection.message).collect()
    }
}

/// Rejects a change of type, URL or project while the provider has machines, because they would
/// become untracked.
fn check_same_cloud(
    state: &FleetState,
    before: &ProviderSpec,
    after: &ProviderSpec,
) -> Result<(), Refusal> {
    let endpoint = |spec: &ProviderSpec| {
        format!("type {} {} {}", spec.r#type, spec.url, spec.project).trim_end().to_owned()
    };
    let machines = state.instances.occupying(&before.name);
    if machines == 0 || endpoint(before) == endpoint(after) {
        return Ok(());
    }
    Err(Refusal::precondition(wording!(
        state.level(),
        provider_endpoint_changed(&before.name, machines, endpoint(before), endpoint(after))
    )))
}

/// Returns a pool in `spec` that has live instances on the provider, with their count.
fn pool_using_provider<'a>(
    state: &FleetState,
    spec: &'a FleetSpec,
    provider: &str,
) -> Option<(&'a str, usize)> {
    let used = |pool: &'a PoolSpec| {
        let machines = state.instances.in_pool(&pool.name);
        let used = machines.filter(|one| one.is_live() && one.provider.as_str() == provider);
        (pool.name.as_str(), used.count())
    };
    spec.pools.iter().map(used).find(|(_, used)| *used > 0)
}
