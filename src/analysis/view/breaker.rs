//! Converts circuit breakers to API messages.

use navarch_fleet::{Breaker, BreakerKey, BreakerOverride, BreakerScope, FleetState, LogTime};
use navarch_proto::api::BreakerInfo;

/// Returns open or overridden breakers, omitting switches below a switch whose breaker is open.
pub fn breakers_to_show(fleet: &FleetState, now: LogTime) -> impl Iterator<Item = BreakerInfo> {
    let shown =
        fleet.breakers().filter(move |(_, one)| one.is_open(now) || one.force(now).is_some());
    let shown = shown.filter(move |(key, _)| !fleet.is_part_of_open_domain(key, now));
    shown.map(move |(key, _)| breaker_info(fleet, key, now))
}

/// Returns the number of nodes that a breaker covers and that are not terminated.
fn live_size(fleet: &FleetState, key: &BreakerKey) -> usize {
    let size = fleet.group_size(key).unwrap_or(0);
    if key.scope == BreakerScope::Domain {
        return size;
    }
    let gone = fleet.inactive_nodes().filter(|node| node.is_gone());
    size - gone.filter(|node| node.breaker_keys().any(|own| own == *key)).count()
}

/// Returns the API form of a breaker.
pub fn breaker_info(fleet: &FleetState, key: &BreakerKey, now: LogTime) -> BreakerInfo {
    let none = Breaker::default();
    let breaker = fleet.breaker(key).map_or(&none, |breaker| breaker);
    let (opening, forced) = (breaker.opening.as_ref(), breaker.force(now));
    let counts = opening.map(|opening| opening.counts).unwrap_or_default();
    let calm_since = opening.and_then(|opening| opening.calm_since);
    let window_ms = fleet.settings().breaker_window_ms;
    BreakerInfo {
        scope: key.scope.as_str().to_owned(),
        name: key.name.to_string(),
        open: breaker.is_open(now),
        open_since: breaker.open_since(now).map(LogTime::to_timestamp),
        reason: opening.map(|opening| opening.reason.to_string()).unwrap_or_default(),
        lost: counts.lost,
        silent: counts.silent,
        unhealthy: counts.unhealthy,
        size: counts.size,
        calm_since: calm_since.map(LogTime::to_timestamp),
        closes_at: calm_since.map(|at| at.plus_ms(window_ms).to_timestamp()),
        r#override: forced.map_or("", override_name).to_owned(),
        override_since: forced.map(|forced| forced.at.to_timestamp()),
        override_until: forced.map(|forced| forced.until.to_timestamp()),
        override_reason: forced.map(|forced| forced.reason.to_string()).unwrap_or_default(),
        override_by: forced.map(|forced| forced.actor.to_string()).unwrap_or_default(),
        nodes: u32::try_from(fleet.group_size(key).unwrap_or(0)).unwrap_or(u32::MAX),
        live_nodes: Some(u32::try_from(live_size(fleet, key)).unwrap_or(u32::MAX)),
    }
}

fn override_name(forced: &BreakerOverride) -> &'static str {
    if forced.open { "open" } else { "closed" }
}
