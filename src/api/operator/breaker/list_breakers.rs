use std::sync::Arc;

use navarch_analysis::breaker_info;
use navarch_fleet::{BreakerKey, BreakerScope, FleetState};
use navarch_proto::{
    api::{BreakerInfo, ListBreakersRequest, ListBreakersResponse},
    fleet,
};
use tonic::Status;

use crate::call::{Answer, Call};

/// Lists all possible circuit breakers, starting with the fleet breaker. There can be many switch
/// and NVLink domains, so their breakers are listed only if they have stored state.
pub(crate) async fn list_breakers(
    call: Call,
    _: ListBreakersRequest,
) -> Result<Answer<ListBreakersResponse>, Status> {
    let view = call.view().await?;
    let now = call.api.store.log_time();
    let scope = call.context.principal.scope();
    let keys = view.fleet.all_breakers();
    let keys = keys
        .iter()
        .filter(|key| scope.is_all() || (key.scope == BreakerScope::Pool && scope.has(&key.name)));
    let breakers = keys.map(|key| breaker_info(&view.fleet, key, now)).collect();
    Ok(Answer { message: ListBreakersResponse { breakers }, index: view.index })
}

/// Resolves a breaker's scope and name to its key. A bare zone name is accepted if it is
/// unambiguous. The state machine checks that the pool or zone exists.
pub(crate) fn named(fleet: &FleetState, scope: &str, name: &str) -> Result<BreakerKey, Status> {
    let scope = BreakerScope::named(scope).ok_or_else(|| {
        Status::invalid_argument(format!(
            "{scope:?} is not a circuit breaker scope; use fleet, pool, zone or domain"
        ))
    })?;
    let key = BreakerKey { scope, name: Arc::from(name) };
    if scope != BreakerScope::Zone || fleet.breaker(&key).is_some() {
        return Ok(key);
    }
    let bare: Vec<_> = fleet.zones().filter(|(zone, _)| *zone.zone == *name).collect();
    match bare.as_slice() {
        [(zone, _)] => Ok(BreakerKey::zone(zone)),
        [] => Ok(key),
        several => {
            let names: Vec<_> = several.iter().map(|(zone, _)| zone.to_string()).collect();
            Err(Status::invalid_argument(format!(
                "{} zones are called {name:?}; use one of the full names: {}",
                several.len(),
                names.join(", ")
            )))
        }
    }
}

/// Converts a breaker scope to its protobuf enum.
pub(crate) fn wire_scope(scope: BreakerScope) -> fleet::BreakerScope {
    match scope {
        BreakerScope::Fleet => fleet::BreakerScope::Fleet,
        BreakerScope::Pool => fleet::BreakerScope::Pool,
        BreakerScope::Zone => fleet::BreakerScope::Zone,
        BreakerScope::Domain => fleet::BreakerScope::Domain,
    }
}

/// Returns a suffix for an open breaker's reason that states when the breaker will close. The
/// suffix is empty if the breaker is overridden or has no closing time yet.
pub(crate) fn recovery(info: &BreakerInfo) -> String {
    let closes_at = info.closes_at.filter(|_| info.r#override.is_empty());
    closes_at.map_or_else(String::new, |at| {
        format!("; few nodes are failing now, so the breaker closes at {at}")
    })
}

/// Summarizes a breaker in one line, such as `pool training is open: 6 silent of 9 ...`.
pub(crate) fn line(info: &BreakerInfo) -> String {
    let scope = BreakerScope::named(&info.scope);
    let name =
        BreakerKey { scope: scope.unwrap_or(BreakerScope::Fleet), name: Arc::from(&*info.name) };
    let state = if info.open { "open" } else { "closed" };
    if info.r#override.is_empty() {
        let name = format!("{name:#}");
        let prefix = if name.starts_with("the nodes") { "the breaker of " } else { "" };
        return format!("{prefix}{name} is {state}: {}{}", info.reason, recovery(info));
    }
    let (by, reason) = (&info.override_by, &info.override_reason);
    format!("the circuit breaker of {name:#} was forced {state} by {by}: {reason}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn open_circuit_breaker_summary_shows_when_it_will_close_after_the_nodes_recover() {
        let mut info =
            BreakerInfo { open: true, reason: "6 of 9".into(), ..BreakerInfo::default() };
        assert_eq!(line(&info), "the fleet is open: 6 of 9");
        info.closes_at = Some(navarch_fleet::LogTime::from_ms(60_000).to_timestamp());
        assert!(
            line(&info).ends_with("failing now, so the breaker closes at 1970-01-01T00:01:00Z")
        );
    }

    #[test]
    fn circuit_breaker_key_is_built_from_scope_and_name_and_unknown_scope_is_rejected() {
        let fleet = FleetState::default();
        assert_eq!(named(&fleet, "pool", "a").unwrap(), BreakerKey::pool("a"));
        assert_eq!(&*named(&fleet, "zone", "a/b/c").unwrap().name, "a/b/c");
        assert!(named(&fleet, "node", "a").unwrap_err().message().contains("pool, zone or domain"));
    }

    #[test]
    fn breaker_of_nodes_without_a_location_is_named_in_words() {
        let (scope, name) = ("zone".to_owned(), "//".to_owned());
        let text = line(&BreakerInfo { scope, name, open: true, ..BreakerInfo::default() });
        assert!(text.starts_with("the breaker of the nodes without a zone is open"), "{text}");
    }
}
