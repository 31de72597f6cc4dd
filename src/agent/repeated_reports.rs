//! Skips health reports that contain nothing new.

use navarch_host::{Mutex, MutexGuard};
use navarch_proto::api::{HealthStatus, ReportHealthRequest};

/// An unchanged report is still sent once in this many health check intervals.
const SEND_EVERY: u32 = 5;

/// Tracks a healthy node's last report, so that unchanged reports can be skipped.
pub(super) struct RepeatedReports(Mutex<State>);

struct State {
    /// The last report's summary, and the `health_version` with which the control plane
    /// acknowledged it.
    known: Option<(ReportHealthRequest, u64)>,
    /// Counts check intervals from a random offset, so that nodes that start together report at
    /// different times.
    turn: u32,
    /// Whether the next report is sent even during an outage.
    is_required: bool,
}

impl Default for RepeatedReports {
    fn default() -> Self {
        Self(Mutex::new(State {
            known: None,
            is_required: false,
            turn: rand::random_range(0..SEND_EVERY),
        }))
    }
}

impl RepeatedReports {
    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.lock()
    }

    /// Returns whether `report` can be skipped. During an outage, a healthy report can be skipped
    /// even if it has changed.
    pub(super) fn skips(&self, report: &ReportHealthRequest, is_outage: bool) -> bool {
        let mut state = self.lock();
        state.turn = (state.turn + 1) % SEND_EVERY;
        let is_required = std::mem::take(&mut state.is_required);
        let known = state.known.as_ref().map(|(known, _)| known);
        state.turn != 0
            && !is_required
            && summary(report).is_some_and(|summary| is_outage || known == Some(&summary))
    }

    /// Records the control plane's response to a report.
    pub(super) fn acknowledged(&self, report: &ReportHealthRequest, health_version: u64) {
        self.lock().known = summary(report).zip((health_version != 0).then_some(health_version));
    }

    pub(super) fn version(&self) -> Option<u64> {
        self.lock().known.as_ref().map(|(_, version)| *version)
    }

    /// Discards the cached health report if a heartbeat response shows a different
    /// `health_version`, so that the next report is sent. `before` is [`Self::version`] at the time
    /// the heartbeat was sent. A report that was acknowledged after that time is kept.
    pub(super) fn observe(&self, before: Option<u64>, health_version: u64) {
        self.lock().known.take_if(|(_, known)| Some(*known) == before && *known != health_version);
    }

    /// Forces the next health report to be sent, even if recent heartbeat failures suggest a
    /// control plane outage. For example, the control plane needs a report right after a
    /// registration.
    pub(super) fn require_next(&self) {
        self.lock().is_required = true;
    }

    /// Discards the cached health report, because the control plane's copy may no longer match it.
    pub(super) fn reset(&self) {
        self.lock().known = None;
    }
}

pub(super) fn is_healthy(report: &ReportHealthRequest) -> bool {
    report.results.iter().all(|one| one.status() == HealthStatus::Healthy)
        && report.notices.as_ref().is_none_or(|notices| notices.events.is_empty())
}

/// Returns the parts of a health report that the control plane acts on, or `None` if the report
/// shows any problem. Messages of passed checks are omitted, because they may contain measurements
/// that vary between reports.
fn summary(report: &ReportHealthRequest) -> Option<ReportHealthRequest> {
    let mut summary = is_healthy(report).then(|| report.clone())?;
    for result in &mut summary.results {
        (result.timestamp, result.message) = Default::default();
    }
    Some(summary)
}

#[cfg(test)]
mod tests {
    use navarch_proto::api::{HealthCheckResult, HealthEvent, NoticeSet};

    use super::*;

    fn report(status: HealthStatus) -> ReportHealthRequest {
        let result = HealthCheckResult { status: status.into(), ..Default::default() };
        ReportHealthRequest { results: vec![result], ..Default::default() }
    }

    /// Returns how many of ten identical `next` reports are sent after `last` was acknowledged.
    fn sent(last: &ReportHealthRequest, versions: [u64; 2], next: &ReportHealthRequest) -> usize {
        let reports = RepeatedReports::default();
        reports.acknowledged(last, versions[0]);
        reports.observe(None, 0);
        reports.observe(reports.version(), versions[1]);
        (0..10).filter(|_| !reports.skips(next, false)).count()
    }

    #[test]
    fn health_report_marked_as_required_is_not_skipped_during_a_control_plane_outage() {
        let reports = RepeatedReports::default();
        for _ in 0..SEND_EVERY {
            reports.require_next();
            assert!(!reports.skips(&report(HealthStatus::Healthy), true));
        }
    }

    #[test]
    fn during_an_outage_the_agent_skips_most_healthy_reports_but_no_degraded_report() {
        for (status, expected) in [(HealthStatus::Healthy, 2), (HealthStatus::Degraded, 10)] {
            let reports = RepeatedReports::default();
            assert_eq!((0..10).filter(|_| !reports.skips(&report(status), true)).count(), expected);
        }
    }

    #[test]
    fn agent_skips_a_health_report_only_if_it_is_healthy_and_the_server_already_has_it() {
        let healthy = report(HealthStatus::Healthy);
        assert_eq!(sent(&healthy, [7, 7], &healthy), 2);
        for versions in [[0, 0], [7, 0], [7, 9]] {
            assert_eq!(sent(&healthy, versions, &healthy), 10, "{versions:?}");
        }
        let notices = Some(NoticeSet { events: vec![HealthEvent::default()] });
        let problems = [HealthStatus::Unknown, HealthStatus::Degraded, HealthStatus::Unhealthy];
        let with_notice = ReportHealthRequest { notices, ..healthy.clone() };
        for problem in problems.map(report).iter().chain([&with_notice]) {
            assert_eq!(sent(&healthy, [7, 7], problem), 10);
            assert_eq!(sent(problem, [7, 7], problem), 10);
            assert_eq!(sent(problem, [7, 7], &healthy), 10);
        }
        let mut other_facts = healthy.clone();
        other_facts.machine_facts.insert("ports".to_owned(), "7".to_owned());
        assert_eq!(sent(&healthy, [7, 7], &other_facts), 10);
    }
}
