use std::{
    collections::{HashMap, VecDeque},
    time::Duration,
};

use navarch_host::Mutex;
use navarch_provider::timestamp::{self, millis};
use serde::{Deserialize, Serialize};

/// Maximum number of nodes in the heartbeat log, which exceeds the largest fleet tested. The oldest
/// node is evicted first.
const NODE_LIMIT: usize = 200_000;
/// Maximum number of uninterrupted heartbeat periods stored per node. The oldest is evicted first.
const PERIOD_LIMIT: usize = 16;
/// A gap of this many heartbeat intervals is recorded as an interruption of a node's heartbeats.
/// The control plane considers a node lost after three intervals.
const LONGEST_GAP: u32 = 2;

/// A period in which a node sent heartbeats without a gap, as recorded by its agent. Times are
/// milliseconds since the Unix epoch, serialized as RFC 3339.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct HeartbeatPeriod {
    /// The time at which the period's first heartbeat was sent.
    #[serde(rename = "from", with = "timestamp::required")]
    pub from_ms: u64,
    /// The deadline by which the next heartbeat must be acknowledged to extend the period.
    #[serde(rename = "until", with = "timestamp::required")]
    pub until_ms: u64,
}

/// Records the periods in which each simulated node sent heartbeats.
#[derive(Debug, Default)]
pub struct HeartbeatLog(Mutex<Records>);

#[derive(Debug, Default)]
struct Records {
    stretches: HashMap<String, VecDeque<HeartbeatPeriod>>,
    order: VecDeque<String>,
}

impl HeartbeatLog {
    /// Returns each node's heartbeat periods, ordered by the node's first heartbeat.
    pub fn all(&self) -> Vec<(String, Vec<HeartbeatPeriod>)> {
        let records = self.0.lock();
        let of = |node: &String| {
            let stretches = records.stretches.get(node)?;
            Some((node.clone(), stretches.iter().copied().collect()))
        };
        records.order.iter().filter_map(of).collect()
    }

    /// Records a heartbeat with its send and acknowledgment times. `interval` is the node's current
    /// heartbeat interval.
    pub(super) fn note(&self, node: &str, interval: Duration, sent_ms: u64, acked_ms: u64) {
        let mut records = self.0.lock();
        let Records { stretches, order } = &mut *records;
        if !stretches.contains_key(node) {
            order.push_back(node.to_owned());
            stretches.insert(node.to_owned(), VecDeque::new());
            if order.len() > NODE_LIMIT
                && let Some(oldest) = order.pop_front()
            {
                stretches.remove(&oldest);
            }
        }
        let Some(stretches) = stretches.get_mut(node) else { return };
        // The next heartbeat's deadline counts from when this one was sent, which is the earliest
        // that the control plane can have received it.
        let until_ms = sent_ms.saturating_add(millis(interval * LONGEST_GAP));
        match stretches.back_mut() {
            Some(last) if acked_ms <= last.until_ms => last.until_ms = until_ms,
            Some(_) | None => {
                stretches.push_back(HeartbeatPeriod { from_ms: sent_ms, until_ms });
                if stretches.len() > PERIOD_LIMIT {
                    stretches.pop_front();
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn heartbeat_log_records_a_break_in_liveness_when_a_heartbeat_is_acknowledged_late() {
        let log = HeartbeatLog::default();
        let second = Duration::from_secs(1);
        for (sent_ms, acked_ms) in [(0, 10), (1_000, 1_900), (2_000, 2_990), (3_000, 4_001)] {
            log.note("a", second, sent_ms, acked_ms);
        }
        log.note("b", second, 500, 600);
        let stretches: Vec<_> = log
            .all()
            .into_iter()
            .map(|(node, of)| {
                (node, of.iter().map(|one| (one.from_ms, one.until_ms)).collect::<Vec<_>>())
            })
            .collect();
        let expected = [
            ("a".to_owned(), vec![(0, 4_000), (3_000, 5_000)]),
            ("b".to_owned(), vec![(500, 2_500)]),
        ];
        assert_eq!(stretches, expected);
    }
}
