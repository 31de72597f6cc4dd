use navarch_proto::{api::FleetEvent, timestamp::to_unix_ms};

use super::Invariant;
use crate::{checkers::Findings, evidence::Evidence};

/// Checks that event timestamps never decrease, even if replica clocks jump.
#[derive(Clone, Copy, Debug)]
pub struct TimeForward;

impl Invariant for TimeForward {
    fn name(&self) -> &'static str {
        "time-forward"
    }

    fn claim(&self) -> &'static str {
        "event timestamps never decrease"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        for (replica, events) in &evidence.journals {
            findings.checked(events.len());
            for pair in events.windows(2) {
                let [before, after] = [&pair[0], &pair[1]].map(time_ms);
                findings.expect(before <= after, || {
                    format!(
                        "{replica} has event {} at {after}, before the previous event at {before}",
                        pair[1].index
                    )
                });
            }
        }
        findings.add_statistic(format!(
            "checked the timestamps in the event logs of {} replicas",
            evidence.journals.len()
        ));
        findings
    }
}

/// Returns the event's timestamp in milliseconds since the Unix epoch.
fn time_ms(event: &FleetEvent) -> u64 {
    event.time.as_ref().map_or(0, to_unix_ms)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{event, evidence_from},
        record::Verdict::{Held, Violated},
    };

    #[test]
    fn decreasing_event_timestamp_is_a_violation() {
        for (second, expected) in [(5, Held), (4, Violated)] {
            let mut events = vec![event(5, "fleet", "a", ""), event(second, "fleet", "b", "")];
            events[1].index = 6;
            assert_eq!(TimeForward.check(&evidence_from(events, Vec::new())).verdict(), expected);
        }
    }
}
