use std::time::Duration;

use navarch_agent_protocol::EARLIER;
use navarch_client::{Backoff, CallError, CallOptions, rpc::ReportHealth};
use navarch_host::Instant;
use navarch_proto::api::ReportHealthRequest;
use tonic::Code;

use super::{
    checks::check_all, closed_driver, evidence, jitter::jittered, outbox::Batch,
    recent_events::RecentEvents, repeated_reports::is_healthy, shared::Shared,
};

/// Maximum number of events in one health report.
const MAX_BATCH: usize = 500;
/// How long the agent waits after a health event, so that further events are sent in the same
/// report.
const COALESCE: Duration = Duration::from_millis(200);
/// Timeout for one health report. A retry sends the same events with the same request ID.
const CALL_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of replicas tried per report. This limits the load when a whole fleet reconnects
/// after an outage.
const TRIES: u32 = 3;
/// Initial and maximum backoff after a failed event report.
const BACKOFF_RANGE: (Duration, Duration) = (Duration::from_secs(2), Duration::from_secs(60));
/// Maximum wait for collected events to reach the queue. It expires only if the disk hangs.
const WRITE_TIMEOUT: Duration = Duration::from_secs(5);

/// State of the health reporting loop.
struct Reporter {
    /// When the next health checks are due.
    due: Instant,
    /// Earliest time at which a failed event report is retried.
    not_before: Instant,
    backoff: Backoff,
    first: bool,
    /// Whether the last checks found a problem that the control plane has not acknowledged.
    has_unsent_problem: bool,
    /// The sequence number of the latest repair for which all queued health events have been sent.
    repair: u64,
    recent: RecentEvents,
}

/// Reports health until the agent stops. Checks run once per interval and on request, and events are
/// reported shortly after they occur.
pub(super) async fn run(shared: &Shared) {
    let mut reporter = Reporter::new(shared.clock.now());
    while shared.until_stopped(reporter.next(shared)).await.is_some() {}
}

impl Reporter {
    fn new(now: Instant) -> Self {
        Self {
            due: now,
            not_before: now,
            backoff: Backoff::new(BACKOFF_RANGE.0, BACKOFF_RANGE.1),
            first: true,
            has_unsent_problem: false,
            repair: 0,
            recent: RecentEvents::default(),
        }
    }

    /// Sends the reports that are due, and then waits for new events or the next deadline.
    async fn next(&mut self, shared: &Shared) {
        if shared.check_requests.take_request() {
            shared.repeated_reports.require_next();
            self.due = shared.clock.now();
        }
        if shared.check_requests.take_notice_request() {
            let request =
                ReportHealthRequest { notices: shared.notice_set(), ..Default::default() };
            // If the report of the cloud's notices fails, they are sent with the next health check
            // results.
            let _ = report(shared, request, None).await;
        }
        let released = shared.check_requests.released_repair();
        if let Some(repair) = released.filter(|repair| *repair != self.repair)
            && shared.clock.now() >= self.not_before
            && self.report_all_events(shared).await
        {
            self.repair = repair;
        }
        let (now, is_held) = (shared.clock.now(), released != Some(self.repair));
        let checks_due = !is_held && now >= self.due;
        if shared.outbox.counts().0 > 0 && (checks_due || now >= self.not_before) {
            // Report events first, because a hung driver delays the checks.
            self.report_batch(shared).await;
        }
        if checks_due {
            closed_driver::before_checks(shared).await;
            self.has_unsent_problem = report_checks(shared, self.repair).await;
            closed_driver::after_checks(shared).await;
            let interval = shared.settings().health_check;
            let step = if self.first { jittered(interval, 0.5) } else { interval };
            self.due = shared.clock.now() + step;
            self.first = false;
        }
        let has_events = shared.outbox.counts().0 > 0 || (is_held && released.is_some());
        let deadlines = [(!is_held).then_some(self.due), has_events.then_some(self.not_before)];
        let next = deadlines.into_iter().flatten().min();
        tokio::select! {
            () = shared.clock.sleep_until(next.unwrap_or(now)), if next.is_some() => {}
            () = shared.check_requests.changed() => {}
            () = shared.outbox.added() => shared.clock.sleep(COALESCE).await,
            // Report unsent health problems immediately. Once heartbeats resume, the control plane
            // treats the node as healthy until it receives such a report.
            () = shared.outage.recovered() => {
                self.update_backoff(shared, true);
                if self.has_unsent_problem {
                    self.due = shared.clock.now();
                }
            }
        }
    }

    /// Resends the events that occurred after the latest repair, and then reports all queued
    /// events. Returns `false` if a report failed.
    async fn report_all_events(&mut self, shared: &Shared) -> bool {
        let repaired_ms = shared.check_requests.repaired_ms();
        let mut events = repaired_ms.map(|at| self.recent.after(at)).unwrap_or_default();
        // No reset can have repaired what has happened since the last one.
        events.iter_mut().for_each(|event| drop(event.metrics.remove(EARLIER)));
        if !events.is_empty() {
            let request = ReportHealthRequest { events, ..Default::default() };
            let delivered = report(shared, request, None).await.is_ok();
            if !self.update_backoff(shared, delivered) {
                return false;
            }
        }
        shared.check_requests.set_repaired_ms(None);
        let _ = shared.clock.timeout(WRITE_TIMEOUT, shared.outbox.written()).await;
        // Bound the loop by the number of event batches that are queued now. Allow one extra,
        // because the first batch may be a retry that is not full.
        for _ in 0..=shared.outbox.counts().0.div_ceil(MAX_BATCH) {
            if !self.report_batch(shared).await {
                return false;
            }
        }
        true
    }

    /// Reports one batch of events. After a failure, backs off and returns `false`.
    async fn report_batch(&mut self, shared: &Shared) -> bool {
        let delivered = report_events(shared, &mut self.recent).await;
        self.update_backoff(shared, delivered)
    }

    /// Delays the next event report by a backoff if the last report was not `delivered`, and resets
    /// the backoff otherwise. Returns `delivered`.
    fn update_backoff(&mut self, shared: &Shared, delivered: bool) -> bool {
        self.not_before = match delivered {
            true => {
                self.backoff.reset();
                shared.clock.now()
            }
            false => shared.clock.now() + self.backoff.next_delay(rand::random()),
        };
        delivered
    }
}

/// Reports the oldest queued events. Returns `true` if they were acknowledged or the queue is
/// empty. Events are sent without check results, because the control plane deduplicates a retry by
/// request ID and would discard any new results in it.
async fn report_events(shared: &Shared, recent: &mut RecentEvents) -> bool {
    let Some(batch) = shared.outbox.batch(MAX_BATCH) else { return true };
    let request = ReportHealthRequest { events: batch.events.clone(), ..Default::default() };
    match report(shared, request, Some(batch.request_id.clone())).await {
        Ok(_) => {
            shared.outbox.acknowledged(&batch);
            recent.extend(&batch.events);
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

/// Runs the health checks and reports the results and the cloud notices under a new request ID. The
/// results are discarded if a repair newer than number `repair` has ended meanwhile. Returns
/// whether the checks found a problem that could not be reported.
async fn report_checks(shared: &Shared, repair: u64) -> bool {
    if shared.is_resetting_gpus() {
        return false;
    }
    let results = check_all(shared, &shared.settings()).await;
    let mut request = ReportHealthRequest { results, ..Default::default() };
    if let Some(machine) = &shared.machine {
        machine.add_to_report(shared, repair, &mut request).await;
    }
    request.notices = shared.notice_set();
    let is_empty =
        request.results.is_empty() && request.notices.is_none() && !shared.memo.is_wanted();
    if is_empty || shared.repeated_reports.skips(&request, shared.outage.is_ongoing()) {
        return false;
    }
    let mut has_unsent_problem = false;
    let send = async {
        // Do not retry a failed report, because the next check results supersede it.
        match report(shared, request.clone(), None).await {
            Ok(health_version) => shared.repeated_reports.acknowledged(&request, health_version),
            Err(_) => has_unsent_problem = !is_healthy(&request),
        }
    };
    shared.check_requests.send_unless_held(repair, send).await;
    has_unsent_problem
}

/// Sends a health report. Returns the response's `health_version`, which the agent uses to skip
/// later reports that have not changed.
async fn report(
    shared: &Shared,
    mut request: ReportHealthRequest,
    request_id: Option<String>,
) -> Result<u64, CallError> {
    shared.repeated_reports.reset();
    let registrations = shared.settings().registrations;
    request.node_id.clone_from(&shared.config.node_id);
    request.memo = shared.memo.get();
    let options = CallOptions { request_id, tries: TRIES, ..CallOptions::within(CALL_TIMEOUT) };
    let answer = shared.client().call::<ReportHealth>(request, &options).await;
    match &answer {
        Ok(answer) => {
            tracing::debug!(status = ?answer.message.node_status(), "health reported");
            shared.set_health_check_interval(answer.message.health_check_interval_seconds);
            evidence::request(shared, answer.message.wanted_evidence);
            answer.message.memo.iter().for_each(|memo| shared.memo.set(memo));
            let digest = answer.message.machine_checks_digest;
            if shared.machine.as_ref().is_some_and(|machine| machine.set_digest(digest)) {
                shared.check_requests.request();
            }
        }
        Err(error) if shared.is_unknown(error) => {
            shared.may_be_forgotten(registrations, error.retry_after());
        }
        Err(error) => {
            tracing::warn!(node = shared.config.node_id, %error, "failed to report health");
        }
    }
    answer.map(|answer| answer.message.health_version)
}

/// Returns whether the error is permanent, so that resending the same events would fail again.
fn is_refused(error: &CallError) -> bool {
    matches!(error, CallError::TooLarge { .. }) || error.code() == Code::InvalidArgument
}

fn refused(shared: &Shared, batch: &Batch, error: &CallError) {
    if let Some(event) = shared.outbox.refused(batch) {
        let (id, message) = (&event.event_id, &event.message);
        tracing::error!(event = id, message, %error, "the replica group rejected a health event; dropping it");
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use navarch_host::{Clock, FakeClock};

    use super::*;

    #[tokio::test]
    async fn agent_rechecks_health_on_reconnect_only_if_it_has_an_unreported_problem() {
        let clock = Clock::fake(FakeClock::new(0));
        let shared = crate::heartbeat::tests::node(&clock, &Default::default());
        let (now, later) = (clock.now(), clock.now() + BACKOFF_RANGE.1);
        shared.check_requests.take_request();
        shared.check_requests.changed().now_or_never();
        for (has_unsent_problem, due) in [(false, later), (true, now)] {
            let mut reporter = Reporter { has_unsent_problem, ..Reporter::new(later) };
            shared.outage.record(0);
            shared.outage.record(1);
            assert!(reporter.next(&shared).now_or_never().is_none());
            shared.outage.record(0);
            assert!(reporter.next(&shared).now_or_never().is_some());
            assert_eq!((reporter.not_before, reporter.due), (now, due));
        }
    }
}
