use navarch_proto::{api::HealthEvent, timestamp::to_unix_ms};

use crate::{category::Category, fair_queue::FairQueue};

/// The maximum number of delivered health events that are kept for resending after a repair.
const KEPT: usize = 256;

/// The latest events that the control plane has received.
///
/// The acknowledgment of a repair clears the faults that were reported before it. A fault that
/// returned between the repair and its acknowledgment must therefore be reported again.
#[derive(Default)]
pub(super) struct RecentEvents(FairQueue<HealthEvent>);

impl RecentEvents {
    /// Keeps delivered events, except those that their sources report again by themselves: cloud
    /// notices and DCGM's findings.
    pub(super) fn extend(&mut self, events: &[HealthEvent]) {
        let is_one_off = |event: &&HealthEvent| {
            !event.metrics.contains_key("notice") && !event.metrics.contains_key("dcgm_result")
        };
        for event in events.iter().filter(is_one_off) {
            self.0.push_within(KEPT, Category::of_event(event), event.clone());
        }
    }

    /// Returns the events that occurred after `since_ms`, oldest first.
    pub(super) fn after(&self, since_ms: u64) -> Vec<HealthEvent> {
        let is_later = |event: &&HealthEvent| {
            event.timestamp.as_ref().is_some_and(|at| to_unix_ms(at) > since_ms)
        };
        self.0.iter().filter(is_later).cloned().collect()
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::timestamp::from_unix_ms;

    use super::*;
    use crate::category::xid;

    #[test]
    fn fault_that_returned_after_a_repair_is_resent_despite_a_flood() {
        let event =
            |code, ms| HealthEvent { timestamp: Some(from_unix_ms(ms)), ..xid(code, 0, "") };
        let mut recent = RecentEvents::default();
        recent.extend(&[event(79, 1), event(79, 3)]);
        recent.extend(&vec![event(31, 4); 4 * KEPT]);
        assert_eq!(recent.after(2)[0], event(79, 3));
    }
}
