use std::collections::VecDeque;

use navarch_proto::{api::HealthEvent, timestamp::to_unix_ms};

/// The maximum number of delivered health events that are kept for resending after a repair.
const KEPT: usize = 64;

/// The latest events that the control plane has received.
///
/// The acknowledgment of a repair clears the faults that were reported before it. A fault that
/// returned between the repair and its acknowledgment must therefore be reported again.
#[derive(Default)]
pub(super) struct RecentEvents(VecDeque<HealthEvent>);

impl RecentEvents {
    /// Keeps delivered events, except those that their sources report again by themselves: cloud
    /// notices and DCGM's findings.
    pub(super) fn extend(&mut self, events: &[HealthEvent]) {
        let is_one_off = |event: &&HealthEvent| {
            !event.metrics.contains_key("notice") && !event.metrics.contains_key("dcgm_result")
        };
        self.0.extend(events.iter().filter(is_one_off).cloned());
        self.0.drain(..self.0.len().saturating_sub(KEPT));
    }

    /// Returns the events that occurred after `since_ms`, oldest first.
    pub(super) fn after(&self, since_ms: u64) -> Vec<HealthEvent> {
        let is_later = |event: &&HealthEvent| {
            event.timestamp.as_ref().is_some_and(|at| to_unix_ms(at) > since_ms)
        };
        self.0.iter().filter(is_later).cloned().collect()
    }
}
