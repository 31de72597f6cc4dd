//! Keeps brief changes of the coverage out of health reports, because each costs a Raft log entry.

use navarch_fleet::CoverageState;
use navarch_proto::api::SourceCoverage;

#[derive(Default)]
pub(super) struct SettledCoverage {
    reported: Vec<SourceCoverage>,
    previous: Vec<SourceCoverage>,
}

impl SettledCoverage {
    /// Returns the coverage to report. A new or watched source is reported at once, and any other
    /// change if the previous call has seen it too.
    pub(super) fn next(&mut self, current: Vec<SourceCoverage>) -> Vec<SourceCoverage> {
        let settle = |now: &SourceCoverage| {
            let [reported, previous] = [&self.reported, &self.previous]
                .map(|all| all.iter().find(|one| one.source == now.source));
            let Some((reported, previous)) = reported.zip(previous) else { return now.clone() };
            let has_lasted =
                previous == now || (previous.state == now.state && reported.state != now.state);
            if has_lasted || CoverageState::Watched.matches(now) { now } else { reported }.clone()
        };
        self.reported = current.iter().map(settle).collect();
        self.previous = current;
        self.reported.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn brief_blind_spot_or_changing_reason_does_not_change_the_report() {
        let mut settled = SettledCoverage::default();
        let reported = ["", "a", "", "a", "b", "c", "d", "d", ""].map(|reason| {
            let state =
                if reason.is_empty() { CoverageState::Watched } else { CoverageState::Unreadable };
            settled.next(vec![state.of("bmc", reason)]).remove(0).reason
        });
        assert_eq!(reported, ["", "", "", "", "b", "b", "b", "d", ""]);
    }
}
