use std::cmp::Reverse;

use navarch_agent_protocol::machine_checks::{COMPONENT, HOLD, REPAIR};
use navarch_proto::{
    api::{HealthCheckResult, HealthEvent, HealthEventType, HealthStatus},
    fleet::Observation,
};

use super::{
    cards,
    deciding_rule::DecidingRule,
    verdict::{one_line, severity},
    xid,
};

/// Maximum number of health findings in one Raft proposal. The limit applies separately to events
/// and to checks.
const MAX_OBSERVATIONS: usize = 32;

/// The distinct findings of one health report, which the fleet state stores as node conditions.
#[derive(Default)]
pub(super) struct Observations {
    found: Vec<Observation>,
    /// Whether a cloud interruption or maintenance notice was dropped because the report had too
    /// many findings, so that the list of notices is incomplete.
    pub(super) has_dropped_notice: bool,
}

impl Observations {
    /// Returns one observation for each check that did not pass. Cards are named if `tracks_parts`.
    pub(super) fn of_checks(results: &[HealthCheckResult], tracks_parts: bool) -> Self {
        let mut checks = Self::default();
        for result in results.iter().filter(|result| result.status() != HealthStatus::Healthy) {
            let detail = |key| one_line(result.details.get(key).map_or("", String::as_str));
            checks.add(Observation {
                component: detail(COMPONENT),
                card: one_line(if tracks_parts { cards::of_counter(result) } else { "" }),
                repair: detail(REPAIR),
                only_holds: detail(HOLD) == "true",
                ..observation(DecidingRule::of_check(result))
            });
        }
        checks
    }

    /// Adds an event that the policy rated degraded or unhealthy.
    pub(super) fn add_event(&mut self, event: &HealthEvent, decided: DecidingRule) {
        let (is_reboot, window_end_ms) = (xid::is_reboot_notice(event), xid::window_end_ms(event));
        self.add(Observation { is_reboot, window_end_ms, ..observation(decided) });
    }

    /// Returns the findings. If `holds` is set, heat only holds the node, because the room may be its
    /// cause.
    pub(super) fn holding_for_heat(mut self, holds: bool) -> Vec<Observation> {
        for one in self.found.iter_mut().filter(|one| one.status() == HealthStatus::Unhealthy) {
            one.only_holds |= holds
                && one.event.as_ref().is_some_and(|event| {
                    event.event_type() == HealthEventType::Thermal && event.action.is_empty()
                });
        }
        self.found
    }

    pub(super) fn into_vec(self) -> Vec<Observation> {
        self.found
    }

    fn add(&mut self, new: Observation) {
        if let Some(known) = self.found.iter_mut().find(|known| is_same(known, &new)) {
            let window_end_ms = known.window_end_ms.max(new.window_end_ms);
            if severity(new.status()) > severity(known.status()) {
                *known = new;
            }
            known.window_end_ms = window_end_ms;
            return;
        }
        self.found.push(new);
        // If there are too many findings, drop the least urgent. Among equals, drop the newest.
        let positions = (0..self.found.len()).rev();
        if self.found.len() > MAX_OBSERVATIONS
            && let Some(least) = positions.min_by_key(|position| urgency(&self.found[*position]))
        {
            self.has_dropped_notice |= date(&self.found.remove(least)).is_some();
        }
    }
}

fn observation(decided: DecidingRule) -> Observation {
    Observation {
        rule: decided.name,
        message: decided.reason,
        status: decided.status.into(),
        event: decided.event,
        ..Observation::default()
    }
}

fn is_same(one: &Observation, other: &Observation) -> bool {
    let is_same_event = match (&one.event, &other.event) {
        (Some(one), Some(other)) => {
            (one.gpu_index, &one.gpu_uuid) == (other.gpu_index, &other.gpu_uuid)
                && (one.event_type, one.code) == (other.event_type, other.code)
                && (&one.action, one.leaves_at) == (&other.action, other.leaves_at)
        }
        (one, other) => one.is_none() && other.is_none(),
    };
    is_same_event
        && (&one.rule, &one.component) == (&other.rule, &other.component)
        && one.is_reboot == other.is_reboot
}

/// Returns the sort key of a health finding: its severity, then its cloud notice's date (earlier is
/// more urgent), then how disruptive its repair is.
fn urgency(observation: &Observation) -> impl Ord + use<> {
    let repair = observation.event.as_ref().and_then(|event| xid::repair_rank(&event.action));
    let severity = (severity(observation.status()), !observation.only_holds);
    (severity, date(observation).map(Reverse), !observation.is_reboot, repair)
}

/// Returns the time of the interruption or maintenance that a cloud notice announces, in Unix
/// seconds.
fn date(observation: &Observation) -> Option<i64> {
    Some(observation.event.as_ref()?.leaves_at?.seconds)
}

#[cfg(test)]
#[path = "observations_test.rs"]
mod tests;
