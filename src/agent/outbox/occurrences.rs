use std::collections::VecDeque;

use navarch_proto::{
    api::{HealthEvent, HealthEventType},
    timestamp::to_unix_ms,
};
use navarch_reports::REPEAT_OF;

use super::sighting::Seen;

/// A burst ends when its XID is not seen for this long. A process needs longer than this to start and crash again.
pub(crate) const BURST_GAP_MS: u64 = 1_000;
/// A burst that goes on is reported again at this interval, so that a repair that did not end it is noticed.
pub(crate) const REPEAT_AFTER_MS: u64 = 60_000;

/// How far apart the times may be that NVML and the kernel log give the same XID.
const WINDOW_MS: u64 = 5_000;
/// DCGM gives no time, so its XID has the time of the poll. That is much later if DCGM did not respond for a while.
const BEFORE_DCGM_MS: u64 = 3_600_000;
/// A line of a log file has the time at which it was read, which can be after DCGM's poll.
const AFTER_DCGM_MS: u64 = 30_000;
/// Beyond this many occurrences the oldest is forgotten, and its XID may be reported twice.
const MAX_REMEMBERED: usize = 1_024;
/// The index of a GPU that is not known.
const UNKNOWN_GPU: i32 = -1;

/// Recent XIDs, and which sources have reported each. A source joins an occurrence only once, so two crashes on one GPU stay
/// two events. Occurrences are matched by when they happened, because one source may be read long after another.
#[derive(Debug, Default)]
pub(super) struct Occurrences(VecDeque<Occurrence>);

#[derive(Debug)]
struct Occurrence {
    /// The report that became the event.
    first: Report,
    /// The sources that reported it later, with the IDs of their reports.
    others: Vec<(Seen, String)>,
    /// The time of NVML's latest report.
    last_nvml_ms: Option<u64>,
    reported_ms: u64,
}

/// One source's report of an XID.
#[derive(Debug)]
struct Report {
    seen: Seen,
    event_id: String,
    at_ms: u64,
    gpu_index: i32,
    gpu_uuid: String,
    code: String,
}

/// Returns the part of a driver's message that changes how severe its XID is: the recovery action of XID 154, whether a link
/// error is fatal, or whether a memory error requires a reset.
pub(crate) fn severity_detail(message: &str) -> Option<&str> {
    if let Some((_, change)) = message.split_once("recovery action changed") {
        return Some(change.rsplit_once(" to ").map_or(change, |(_, action)| action));
    }
    ["Fatal", "D-RST: Yes", "RST: Yes"].into_iter().find(|detail| message.contains(detail))
}

impl Occurrences {
    /// Returns the event to report, or `None` if it adds nothing to an earlier one. An event without a time happened now.
    pub(super) fn add(
        &mut self,
        event: &HealthEvent,
        seen: Seen,
        now_ms: u64,
    ) -> Option<HealthEvent> {
        if event.event_type() != HealthEventType::Xid {
            return Some(event.clone());
        }
        if let Some(earlier) = event.metrics.get(REPEAT_OF) {
            // The first line of its burst may have been merged into another source's event.
            let merged =
                self.0.iter().find(|known| known.others.iter().any(|(_, id)| id == earlier));
            return Some(merged.map_or_else(|| event.clone(), |known| known.repeat(event)));
        }
        let id = &event.event_id;
        if !id.is_empty() && self.0.iter().any(|known| known.first.event_id == *id) {
            // The intake is retrying after a panic.
            return Some(event.clone());
        }
        let report = Report::of(event, seen, now_ms);
        // Without times of their own, nothing shows that two events belong to one burst.
        let nvml_ms = time_of(event).filter(|_| seen == Seen::Driver);
        let mut recent = self.0.iter_mut().rev();
        if let Some(known) = recent.find(|known| nvml_ms.is_some() && known.has_burst_of(&report)) {
            known.last_nvml_ms = nvml_ms;
            if report.at_ms.abs_diff(known.reported_ms) < REPEAT_AFTER_MS {
                return None;
            }
            known.reported_ms = report.at_ms;
            return Some(known.repeat(event));
        }
        let matches = self.matches(&report);
        for &index in &matches {
            let known = &mut self.0[index];
            known.others.push((seen, id.clone()));
            known.last_nvml_ms = nvml_ms.or(known.last_nvml_ms);
        }
        if let Some(&index) = matches.first() {
            // NVML gives only the number, and for some XIDs the text decides.
            return severity_detail(&event.message).map(|_| self.0[index].repeat(event));
        }
        if self.0.len() == MAX_REMEMBERED {
            self.0.pop_front();
        }
        let (others, reported_ms) = (Vec::new(), report.at_ms);
        self.0.push_back(Occurrence { first: report, others, last_nvml_ms: nvml_ms, reported_ms });
        Some(event.clone())
    }

    /// Returns the nearest occurrence on the same GPU, or all of them for DCGM, which lists an XID once however often it
    /// occurred. If a GPU is unknown, only a single candidate matches, because a guess could lose another GPU's XID.
    fn matches(&self, report: &Report) -> Vec<usize> {
        let (mut same, mut perhaps) = (Vec::new(), Vec::new());
        for (index, known) in self.0.iter().enumerate().filter(|(_, known)| known.awaits(report)) {
            match report.is_on_gpu_of(&known.first) {
                Some(true) => same.push(index),
                Some(false) => {}
                None => perhaps.push(index),
            }
        }
        same.sort_by_key(|&index| self.0[index].first.at_ms.abs_diff(report.at_ms));
        if report.seen != Seen::Dcgm {
            same.truncate(1);
        }
        if same.is_empty() && perhaps.len() == 1 { perhaps } else { same }
    }
}

impl Occurrence {
    /// Whether the report has this XID and a matching time, and comes from a source that has not reported it yet.
    fn awaits(&self, report: &Report) -> bool {
        let first = &self.first;
        let fits_poll = |at_ms: u64, poll_ms: u64| {
            let earliest_ms = poll_ms.saturating_sub(BEFORE_DCGM_MS);
            (earliest_ms..=poll_ms.saturating_add(AFTER_DCGM_MS)).contains(&at_ms)
        };
        let is_near = match (first.seen, report.seen) {
            (_, Seen::Dcgm) => fits_poll(first.at_ms, report.at_ms),
            (Seen::Dcgm, _) => fits_poll(report.at_ms, first.at_ms),
            _ => first.at_ms.abs_diff(report.at_ms) <= WINDOW_MS,
        };
        let has_source =
            first.seen == report.seen || self.others.iter().any(|(seen, _)| *seen == report.seen);
        is_near && !has_source && first.code == report.code
    }

    fn has_burst_of(&self, report: &Report) -> bool {
        self.last_nvml_ms.is_some_and(|last_ms| last_ms.abs_diff(report.at_ms) < BURST_GAP_MS)
            && self.first.code == report.code
            && report.is_on_gpu_of(&self.first).unwrap_or(self.first.gpu_index == report.gpu_index)
    }

    fn repeat(&self, event: &HealthEvent) -> HealthEvent {
        let mut event = event.clone();
        event.metrics.insert(REPEAT_OF.to_owned(), self.first.event_id.clone());
        event
    }
}

impl Report {
    fn of(event: &HealthEvent, seen: Seen, now_ms: u64) -> Self {
        Self {
            seen,
            event_id: event.event_id.clone(),
            at_ms: time_of(event).unwrap_or(now_ms),
            gpu_index: event.gpu_index,
            gpu_uuid: event.gpu_uuid.clone(),
            code: event.metrics.get("xid_code").cloned().unwrap_or_default(),
        }
    }

    /// Returns `None` if one of the two could not be mapped to a GPU.
    fn is_on_gpu_of(&self, other: &Self) -> Option<bool> {
        if !self.gpu_uuid.is_empty() && !other.gpu_uuid.is_empty() {
            return Some(self.gpu_uuid == other.gpu_uuid);
        }
        let known = self.gpu_index != UNKNOWN_GPU && other.gpu_index != UNKNOWN_GPU;
        known.then_some(self.gpu_index == other.gpu_index)
    }
}

/// Returns milliseconds since the Unix epoch, or `None` for an earlier time.
fn time_of(event: &HealthEvent) -> Option<u64> {
    event.timestamp.as_ref().filter(|time| time.seconds >= 0).map(to_unix_ms)
}

#[cfg(test)]
#[path = "occurrences_test.rs"]
mod tests;
