use navarch_proto::api::{HealthEvent, ReportHealthRequest};
use navarch_util::truncated;

use super::ReportError;

/// Maximum number of events in one report.
const MAX_EVENTS: usize = 1_000;
/// Maximum number of check results in one report.
const MAX_RESULTS: usize = 10_000;
/// Maximum number of metrics in one event.
pub(super) const MAX_METRICS: usize = 256;
/// Maximum length of a metric name, in bytes.
pub(super) const MAX_METRIC_NAME: usize = 128;
/// Maximum length of a metric value, in bytes.
pub(super) const MAX_METRIC_VALUE: usize = 1024;
/// Maximum total size of an event's strings, including its metrics, in bytes.
pub(super) const MAX_EVENT: usize = 64 * 1024;

/// Checks that a health report is within the size limits.
pub(super) fn check(report: &ReportHealthRequest) -> Result<(), ReportError> {
    let count = report.results.len();
    if count > MAX_RESULTS {
        let limit = MAX_RESULTS;
        return Err(ReportError::TooManyResults { count, limit });
    }
    check_events(&report.events)
}

/// Checks that a report's events, or its cloud notices, are within the size limits.
pub(super) fn check_events(events: &[HealthEvent]) -> Result<(), ReportError> {
    let count = events.len();
    if count > MAX_EVENTS {
        let limit = MAX_EVENTS;
        return Err(ReportError::TooManyEvents { count, limit });
    }
    events.iter().enumerate().try_for_each(|(position, event)| check_event(position, event))
}

fn check_event(position: usize, event: &HealthEvent) -> Result<(), ReportError> {
    let count = event.metrics.len();
    if count > MAX_METRICS {
        let limit = MAX_METRICS;
        return Err(ReportError::TooManyMetrics { position, count, limit });
    }
    let mut bytes = event.message.len() + event.gpu_uuid.len();
    for (name, value) in &event.metrics {
        for (what, bytes, limit) in
            [("name", name.len(), MAX_METRIC_NAME), ("value", value.len(), MAX_METRIC_VALUE)]
        {
            if bytes > limit {
                let metric = truncated(name, 40).to_owned();
                return Err(ReportError::MetricTooLong { position, metric, what, bytes, limit });
            }
        }
        bytes += name.len() + value.len();
    }
    if bytes > MAX_EVENT {
        let limit = MAX_EVENT;
        return Err(ReportError::EventTooLarge { position, bytes, limit });
    }
    Ok(())
}
