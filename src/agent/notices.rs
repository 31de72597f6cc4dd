use std::{collections::BTreeSet, time::Duration};

use navarch_proto::{
    api::{HealthEvent, HealthEventType, NoticeSet},
    timestamp::from_unix_ms,
};

use super::{
    notice_dates::NoticeDates,
    notice_reader::{Notice, NoticeReader},
    notice_source::NoticeSource,
    outbox::{EventBatch, EventSource},
    shared::Shared,
    system::boot_id,
};

/// Polling interval for the metadata service, as recommended by AWS ("Spot Instance interruption
/// notices").
const POLL_INTERVAL: Duration = Duration::from_secs(5);
/// Number of consecutive failed polls before a warning is logged.
const WARN_AFTER_FAILURES: u32 = 12;

/// Polls for the cloud's interruption and maintenance notices until the agent stops. Every report
/// of check results lists all current notices. Each notice is also sent once as a health event, for
/// leaders that run an earlier release.
pub(super) async fn run(shared: &Shared) {
    let Some(NoticeSource { cloud, url }) = &shared.notices else { return };
    let boot = boot_id(&shared.config.proc_dir).unwrap_or_default();
    let dates = NoticeDates::open(shared.config.state_dir.as_deref(), boot);
    let mut reader = match NoticeReader::new(*cloud, url, shared.clock.clone(), dates) {
        Ok(reader) => reader,
        Err(error) => {
            return tracing::error!(
                error,
                "cannot create an HTTP client; the cloud's interruption and maintenance notices \
                 are not monitored"
            );
        }
    };
    let (mut listed, mut reported, mut failures) = (None, BTreeSet::new(), 0_u32);
    loop {
        let now_ms = shared.clock.wall_ms();
        let Some(problems) = shared.until_stopped(reader.poll(now_ms)).await else { return };
        failures = if problems.is_empty() { 0 } else { failures.saturating_add(1) };
        if failures == WARN_AFTER_FAILURES {
            tracing::warn!(
                url,
                error = problems.join("; "),
                "failed to read the cloud's interruption and maintenance notices"
            );
        }
        let current: BTreeSet<Notice> = reader.notices().cloned().collect();
        // Update the list of current notices before queuing the events. A report with the old list
        // would withdraw a notice that was just reported as an event.
        if reader.is_complete() && listed.as_ref() != Some(&current) {
            let events = current.iter().map(|notice| event(notice, now_ms)).collect();
            shared.set_notice_set(NoticeSet { events });
            listed = Some(current.clone());
        }
        let events = current.difference(&reported).map(|notice| event(notice, now_ms)).collect();
        let batch = EventBatch { events, ..EventBatch::by(EventSource::Cloud) };
        // If the event queue is full, the notices are not lost, because the next poll finds them
        // again.
        if shared.outbox.try_add(batch).is_ok() {
            reported = current;
        }
        if !shared.pause(POLL_INTERVAL).await {
            return;
        }
    }
}

fn event(notice: &Notice, now_ms: u64) -> HealthEvent {
    let at = from_unix_ms(notice.at_ms);
    let seconds = |ms: u64| (ms / 1_000).to_string();
    let metrics = [
        ("notice", Some(notice.kind.to_owned())),
        ("notice_at", Some(seconds(notice.at_ms))),
        ("notice_kind", notice.is_reboot.then(|| "reboot".to_owned())),
        ("notice_until", notice.until_ms.map(seconds)),
    ];
    let metrics = metrics.into_iter().filter_map(|(name, value)| Some((name.to_owned(), value?)));
    HealthEvent {
        timestamp: Some(from_unix_ms(now_ms)),
        gpu_index: -1,
        event_type: HealthEventType::Unknown.into(),
        message: format!("the cloud will interrupt the machine at {at}: {}", notice.summary),
        metrics: metrics.collect(),
        ..HealthEvent::default()
    }
}
