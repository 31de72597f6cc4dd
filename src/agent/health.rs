use std::time::Duration;

use navarch_client::{Backoff, CallError, CallOptions, rpc::ReportHealth};
use navarch_host::Instant;
use navarch_proto::api::{HealthCheckResult, HealthEvent, ReportHealthRequest};
use tonic::Code;

use super::{
    checks::check_all,
    outbox::Batch,
    shared::{Shared, jittered},
};

/// Maximum number of events in one health report.
const MAX_BATCH: usize = 500;
/// Events that arrive within this time after an event are sent in the same report.
const COALESCE: Duration = Duration::from_millis(200);
/// Timeout for one health report. A retry sends the same events with the same request ID.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of replicas tried per report. This limits the load when a whole fleet reconnects
/// after an outage.
const TRIES: u32 = 3;
/// Initial and maximum backoff after a failed event report.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));

/// State of the health reporting loop.
struct Reporter {
    /// When the next health checks are due.
    due: Instant,
    /// Earliest time at which a failed event report is retried.
    not_before: Instant,
    backoff: Backoff,
    first: bool,
}

/// Reports health until the agent stops. Checks are reported once per interval, and events shortly
/// after they occur.
pub(super) async fn run(shared: &Shared) {
    let now = shared.clock.now();
    let backoff = Backoff::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1);
    let mut reporter = Reporter { due: now, not_before: now, backoff, first: true };
    while shared.until_stopped(reporter.next(shared)).await.is_some() {}
}

impl Reporter {
    /// Sends the reports that are due, and then waits for new events or the next deadline.
    async fn next(&mut self, shared: &Shared) {
        let now = shared.clock.now();
        let checks_due = now >= self.due;
        if shared.outbox.counts().0 > 0 && (checks_due || now >= self.not_before) {
            // Report events first, because a hung driver delays the checks.
            let delivered = report_events(shared).await;
            self.not_before = match delivered {
                true => {
                    self.backoff.reset();
                    shared.clock.now()
                }
                false => shared.clock.now() + self.backoff.next_delay(rand::random()),
            };
        }
        if checks_due {
            report_checks(shared).await;
            let interval = shared.settings().health_check;
            let step = if self.first { jittered(interval, 0.5) } else { interval };
            self.due = shared.clock.now() + step;
            self.first = false;
        }
        let next = match shared.outbox.counts().0 {
            0 => self.due,
            _ => self.due.min(self.not_before),
        };
        tokio::select! {
            () = shared.clock.sleep_until(next) => {}
            () = shared.outbox.added() => shared.clock.sleep(COALESCE).await,
        }
    }
}

/// Reports the oldest queued events. Returns `true` if they were acknowledged or the queue is
/// empty. Events are sent without check results, because the group deduplicates a retry by request
/// ID and would discard any new results in it.
async fn report_events(shared: &Shared) -> bool {
    let Some(batch) = shared.outbox.batch(MAX_BATCH) else { return true };
    let events = batch.events.clone();
    match report(shared, Vec::new(), events, Some(batch.request_id.clone())).await {
        Ok(()) => {
            shared.outbox.acknowledged(&batch);
            true
        }
        Err(error) => {
            if is_refused(&error) {
                refused(shared, &batch, &error);
            }
            false
        }
    }
}

/// Runs the health checks and reports the results under a new request ID.
async fn report_checks(shared: &Shared) {
    if shared.is_resetting_gpus() {
        return;
    }
    let results = check_all(shared, &shared.settings()).await;
    if !results.is_empty() {
        // Do not retry a failed report, because the next check results supersede it.
        let _ = report(shared, results, Vec::new(), None).await;
    }
}

async fn report(
    shared: &Shared,
    results: Vec<HealthCheckResult>,
    events: Vec<HealthEvent>,
    request_id: Option<String>,
) -> Result<(), CallError> {
    let registrations = shared.settings().registrations;
    let request = ReportHealthRequest { node_id: shared.config.node_id.clone(), results, events };
    let options = CallOptions { request_id, tries: TRIES, ..CallOptions::within(CALL_TIMEOUT) };
    let answer = shared.client().call::<ReportHealth>(request, &options).await;
    match &answer {
        Ok(answer) => {
            tracing::debug!(status = ?answer.message.node_status(), "health reported");
        }
        Err(error) if shared.is_unknown(error) => {
            shared.may_be_forgotten(registrations, error.retry_after());
        }
        Err(error) => {
            tracing::warn!(node = shared.config.node_id, %error, "failed to report health");
        }
    }
    answer.map(drop)
}

/// Returns whether the error is permanent, so that resending the same events would fail again.
fn is_refused(error: &CallError) -> bool {
    matches!(error, CallError::TooLarge { .. }) || error.code() == Code::InvalidArgument
}

fn refused(shared: &Shared, batch: &Batch, error: &CallError) {
    if let Some(event) = shared.outbox.refused(batch) {
        let (id, message) = (&event.event_id, &event.message);
        tracing::error!(event = id, message, %error, "the group rejected a health event; dropping it");
    }
}
