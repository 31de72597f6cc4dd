//! The metric for the list of problems. Only the leader exports it.

use navarch_fleet::{FleetState, LogTime, ProblemKind};
use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};

pub(super) fn register(registry: &mut Registry, fleet: &FleetState, now: LogTime) {
    let problems = Family::<[(&'static str, String); 3], Gauge>::default();
    let count = |kind: ProblemKind, pool: &str, is_firing: bool, count: i64| {
        let alert = if is_firing { "firing" } else { "pending" };
        let labels = [("kind", kind.name()), ("pool", pool), ("alert", alert)];
        problems.get_or_create(&labels.map(|(name, value)| (name, value.to_owned()))).inc_by(count);
    };
    // Export zeros, so that a `sum()` query returns 0 instead of no data.
    ProblemKind::ALL.iter().for_each(|kind| count(*kind, "", true, 0));
    for one in fleet.problems(now) {
        // An agent may report any pool name, so only configured pools get a series.
        let pool = fleet.pool_of(&one.subject).filter(|pool| fleet.pool_spec(pool).is_some());
        let is_firing =
            one.parts.iter().chain([&one.key]).any(|key| fleet.firing_since(key).is_some());
        count(one.kind, pool.unwrap_or_default(), is_firing, 1);
    }
    let help =
        "Problems that need an operator, and whether they have lasted long enough for an alert";
    registry.register("problems", help, problems);
}
