use std::sync::Arc;

use navarch_proto::fleet;

use crate::{
    breaker::model::{Breaker, BreakerKey, BreakerScope},
    event::Subject,
    instance::model::Instance,
    limits::MAX_BREAKER_NAME_BYTES,
    node::model::Node,
    outcome::Refusal,
    replay::feature::Feature,
    state::FleetState,
    time::LogTime,
    wording::wording,
};

/// Validates a proposal's breaker scope and name, and returns the key.
pub(super) fn key(scope: i32, name: &str, level: u32) -> Result<BreakerKey, Refusal> {
    let scope = match fleet::BreakerScope::try_from(scope) {
        Ok(fleet::BreakerScope::Fleet) => BreakerScope::Fleet,
        Ok(fleet::BreakerScope::Pool) => BreakerScope::Pool,
        Ok(fleet::BreakerScope::Zone) => BreakerScope::Zone,
        Ok(fleet::BreakerScope::Domain) if Feature::Topology.is_in(level) => BreakerScope::Domain,
        Ok(fleet::BreakerScope::Unspecified | fleet::BreakerScope::Domain) | Err(_) => {
            return Err(Refusal::invalid(wording!(level, invalid_breaker_scope(scope))));
        }
    };
    if scope == BreakerScope::Fleet && !name.is_empty() {
        return Err(Refusal::invalid(wording!(level, named_fleet_breaker(name))));
    }
    if name.len() > MAX_BREAKER_NAME_BYTES {
        return Err(Refusal::invalid(format!(
            "the name of the breaker is {} bytes long; the limit is {MAX_BREAKER_NAME_BYTES}",
            name.len()
        )));
    }
    Ok(BreakerKey { scope, name: Arc::from(name) })
}

/// Checks that the breaker's pool or zone exists.
pub(super) fn check_group(state: &FleetState, key: &BreakerKey) -> Result<(), Refusal> {
    if state.has_breaker(key) {
        return Ok(());
    }
    let known = [state.all_breakers(), state.domain_breakers()].concat();
    let known = known.iter().filter(|one| one.scope == key.scope && !one.name.is_empty());
    let names: Vec<&str> = known.take(20).map(|one| &*one.name).collect();
    let names = if names.is_empty() { "there are none".to_owned() } else { names.join(", ") };
    let hint = match key.scope {
        BreakerScope::Zone => wording!(state.level(), known_zones_prefix()),
        BreakerScope::Domain => "domains: ",
        BreakerScope::Fleet | BreakerScope::Pool => "pools: ",
    };
    Err(Refusal::not_found(format!(
        "there is no {} {:?}; {hint}{names}",
        key.scope.as_str(),
        &*key.name
    )))
}

/// Checks that the breaker is still at the revision that the proposer read. 0 means no record.
pub(super) fn check_revision(
    key: &BreakerKey,
    seen: u64,
    breaker: &Breaker,
) -> Result<(), Refusal> {
    if breaker.revision.0 == seen {
        return Ok(());
    }
    Err(Refusal::stale(format!(
        "the breaker of {key} is at revision {}, but the proposal is based on revision {seen}; \
         read it again",
        breaker.revision
    )))
}

pub(super) fn subject(key: &BreakerKey) -> Subject<'_> {
    match key.scope {
        BreakerScope::Fleet => Subject::Fleet,
        BreakerScope::Pool => Subject::Pool(&key.name),
        BreakerScope::Zone => Subject::Zone(&key.name),
        BreakerScope::Domain => Subject::Domain(&key.name),
    }
}

/// Checks that no open breaker blocks declaring the node lost.
pub(crate) fn check_node(state: &FleetState, node: &Node, now: LogTime) -> Result<(), Refusal> {
    refused(state.stopped_by(node, now), "declared lost", now)
}

/// Checks that no open breaker blocks replacing the instance.
pub(crate) fn check_instance(
    state: &FleetState,
    instance: &Instance,
    now: LogTime,
) -> Result<(), Refusal> {
    refused(state.instance_stopped_by(instance, now), "replaced", now)
}

fn refused(
    stopped: Option<(BreakerKey, &Arc<Breaker>)>,
    what: &str,
    now: LogTime,
) -> Result<(), Refusal> {
    let Some((key, breaker)) = stopped else { return Ok(()) };
    Err(Refusal::precondition(format!(
        "the breaker of {key} is open, so nothing is {what} there: {}; `navarch breaker override` closes it",
        breaker.reason(now)
    )))
}
