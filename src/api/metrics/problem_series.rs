//! The metrics for the list of problems. Only the leader exports them.

use navarch_analysis::{Problem, ProblemKind, list_problems};
use navarch_fleet::{FleetState, LogTime};
use prometheus_client::{
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};

type Counts = Family<[(&'static str, String); 3], Gauge>;

pub(super) fn register(registry: &mut Registry, fleet: &FleetState, now: LogTime) {
    // The severity has a metric of its own, because the labels of a released one cannot change.
    let (problems, alerts) = (Counts::default(), Counts::default());
    let count = |kind: ProblemKind, pool: &str, alert: &str, count: i64| {
        let labels = |last| {
            [("kind", kind.name()), ("pool", pool), last].map(|(name, text)| (name, text.into()))
        };
        problems.get_or_create(&labels(("alert", alert))).inc_by(count);
        if alert == "firing" {
            alerts.get_or_create(&labels(("severity", kind.severity().name()))).inc_by(count);
        }
    };
    // Export zeros, so that a `sum()` query returns 0 instead of no data.
    ProblemKind::ALL.iter().for_each(|kind| count(*kind, "", "firing", 0));
    for one in list_problems(fleet, now) {
        // An agent may report any pool name, so only configured pools get a series.
        let pool = fleet.pool_of(&one.subject).filter(|pool| fleet.pool_spec(pool).is_some());
        count(one.kind, pool.unwrap_or_default(), alert_state(fleet, &one), 1);
    }
    let help = "Problems that need an operator, and whether their alert is pending, firing or \
                acknowledged";
    registry.register("problems", help, problems);
    registry.register("alerts", "Problems whose alert is firing, by severity", alerts);
}

fn alert_state(fleet: &FleetState, problem: &Problem) -> &'static str {
    let mut keys = problem.parts.iter().chain([&problem.key]);
    match problem.acknowledgment {
        Some(_) => "acknowledged",
        None if problem.needs_alert() && keys.any(|key| fleet.firing_since(key).is_some()) => {
            "firing"
        }
        None => "pending",
    }
}
