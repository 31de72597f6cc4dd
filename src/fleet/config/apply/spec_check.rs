//! Validation of a fleet specification before any of it takes effect.

use std::fmt::Display;

use navarch_proto::fleet::{FleetSpec, PoolSpec, ProviderSpec, Settings};
use prost::Message as _;

use crate::{
    config::settings::effective,
    ids::{PoolName, ProviderName},
    limits::{MAX_POOL_NODES, MAX_POOLS, MAX_PROVIDERS, MAX_SPEC_BYTES},
    outcome::Refusal,
    pool::mode::Mode,
    wording::wording,
};

/// The valid provider selection strategies. Empty means `priority`.
const STRATEGIES: [&str; 5] = ["", "priority", "cost", "availability", "round-robin"];

/// Validates a specification whose providers and pools are sorted by name.
pub(super) fn check(spec: &FleetSpec, level: u32) -> Result<(), Refusal> {
    check_size(spec)?;
    if let Some(settings) = &spec.settings {
        check_settings(&effective(settings), level)?;
    }
    for provider in &spec.providers {
        check_provider(provider)?;
    }
    unique("provider", spec.providers.iter().map(|provider| &provider.name), level)?;
    for pool in &spec.pools {
        check_pool(pool, spec, level)?;
    }
    unique("pool", spec.pools.iter().map(|pool| &pool.name), level)
}

pub(super) fn check_size(spec: &FleetSpec) -> Result<(), Refusal> {
    at_most("bytes of the specification", spec.encoded_len(), MAX_SPEC_BYTES)?;
    at_most("providers", spec.providers.len(), MAX_PROVIDERS)?;
    at_most("pools", spec.pools.len(), MAX_POOLS)
}

fn at_most(what: &str, is: usize, limit: usize) -> Result<(), Refusal> {
    if is <= limit {
        return Ok(());
    }
    Err(Refusal::invalid(format!("{is} {what}; the limit is {limit}")))
}

fn unique<'a>(
    what: &str,
    names: impl Iterator<Item = &'a String>,
    level: u32,
) -> Result<(), Refusal> {
    let mut before: Option<&String> = None;
    for name in names {
        if before == Some(name) {
            return Err(Refusal::invalid(wording!(level, duplicate_name(what, name))));
        }
        before = Some(name);
    }
    Ok(())
}

fn check_settings(settings: &Settings, level: u32) -> Result<(), Refusal> {
    if settings.heartbeat_timeout_ms <= settings.heartbeat_interval_ms {
        return Err(Refusal::invalid(wording!(
            level,
            heartbeat_timeout_too_short(
                settings.heartbeat_timeout_ms,
                settings.heartbeat_interval_ms
            )
        )));
    }
    Ok(())
}

fn check_provider(provider: &ProviderSpec) -> Result<(), Refusal> {
    ProviderName::new(&provider.name)?;
    if provider.retiring {
        return Err(retiring_flag_error("provider", &provider.name));
    }
    if provider.r#type.is_empty() {
        return Err(Refusal::invalid(format!("provider {} has no type", provider.name)));
    }
    Ok(())
}

/// Builds the rejection for a configuration that sets `retiring`, which only the state machine may
/// set.
fn retiring_flag_error(what: &str, name: &str) -> Refusal {
    Refusal::invalid(format!(
        "{what} {name} is marked as retiring; leave it out of the file instead"
    ))
}

fn check_pool(pool: &PoolSpec, spec: &FleetSpec, level: u32) -> Result<(), Refusal> {
    PoolName::new(&pool.name)?;
    let invalid = |why: &dyn Display| Err(Refusal::invalid(format!("pool {}: {why}", pool.name)));
    if pool.retiring {
        return Err(retiring_flag_error("pool", &pool.name));
    }
    if !pool.mode.is_empty() && Mode::named(&pool.mode).is_none() {
        return invalid(&format_args!("mode is {:?}; use observe, cordon or repair", pool.mode));
    }
    if pool.external.is_some() {
        if pool.providers.is_empty() && pool.min_nodes == 0 && pool.max_nodes == 0 {
            return Ok(());
        }
        return invalid(&"an external pool launches nothing; remove its providers and size limits");
    }
    if pool.instance_type.is_empty() {
        return invalid(&"instance_type is missing");
    }
    if pool.max_nodes == 0 || pool.max_nodes > MAX_POOL_NODES {
        return invalid(&wording!(level, invalid_max_nodes(pool.max_nodes)));
    }
    if pool.min_nodes > pool.max_nodes {
        return invalid(&format_args!(
            "min_nodes, {}, is above max_nodes, {}",
            pool.min_nodes, pool.max_nodes
        ));
    }
    if !STRATEGIES.contains(&pool.strategy.as_str()) {
        return invalid(&wording!(level, invalid_strategy(&pool.strategy)));
    }
    if pool.providers.is_empty() {
        return invalid(&wording!(level, pool_without_provider()));
    }
    let known =
        |name: &String| spec.providers.binary_search_by(|provider| provider.name.cmp(name)).is_ok();
    match pool.providers.iter().find(|provider| !known(&provider.name)) {
        Some(provider) => invalid(&format_args!("provider {:?} is not configured", provider.name)),
        None => Ok(()),
    }
}
