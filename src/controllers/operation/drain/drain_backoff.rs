use std::collections::BTreeMap;

use navarch_fleet::{EventKind, FleetState};
use navarch_util::doubled_ms;

use crate::notify::event_mapping::{node_of, time_ms};

/// Initial delay before a drain that the workload system refused is requested again, in
/// milliseconds.
const FIRST_PAUSE_MS: u64 = 60_000;
const LONGEST_PAUSE_MS: u64 = 1_800_000;

/// Tracks nodes whose drain the workload system recently refused, so that controllers delay
/// draining them again. The delay starts at one minute and doubles with each refusal, up to 30
/// minutes.
#[derive(Default)]
pub(crate) struct DrainBackoff {
    read_to: u64,
    refused: BTreeMap<String, Refusal>,
}

struct Refusal {
    times: u32,
    until_ms: u64,
}

impl DrainBackoff {
    /// Updates the backoff from the events added since the last call.
    pub(crate) fn read(&mut self, fleet: &FleetState) {
        for event in fleet.events_since(self.read_to, usize::MAX) {
            let Some(node_id) = node_of(event) else { continue };
            let is = |kind: EventKind| event.kind == kind.as_str();
            let refused = is(EventKind::NodeDrainRefused) && event.actor == "controller:drainer";
            let resumed =
                is(EventKind::NodeUncordoned) && event.actor == "controller:scheduler-nodes";
            if refused || resumed {
                self.refuse(node_id, time_ms(event));
            } else if is(EventKind::NodeDrainAccepted)
                || is(EventKind::NodeTerminated)
                || is(EventKind::NodeForgotten)
            {
                self.refused.remove(node_id);
            }
        }
        self.read_to = fleet.last_event_index();
    }

    /// Returns whether the node is still in its backoff period.
    pub(crate) fn hold(&self, node_id: &str, now_ms: u64) -> bool {
        self.refused.get(node_id).is_some_and(|refusal| now_ms < refusal.until_ms)
    }

    fn refuse(&mut self, node_id: &str, at_ms: u64) {
        let refusal = self.refused.entry(node_id.to_owned());
        let refusal = refusal.or_insert(Refusal { times: 0, until_ms: 0 });
        let pause_ms = doubled_ms(FIRST_PAUSE_MS, refusal.times);
        refusal.times = refusal.times.saturating_add(1);
        refusal.until_ms = at_ms.saturating_add(pause_ms.min(LONGEST_PAUSE_MS));
    }
}

#[cfg(test)]
#[path = "drain_backoff_test.rs"]
mod tests;
