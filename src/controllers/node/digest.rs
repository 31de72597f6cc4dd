use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::FleetState;
use navarch_proto::fleet::{RecordDigest, proposal::Kind};
use navarch_store::{
    leader::{Controller, LeaderSession, Report},
    liveness::{DigestLine, Liveness},
};

const NAME: &str = "digest";
/// How often the leader writes a batch of recent heartbeats (a digest) to the Raft log.
const PERIOD: Duration = Duration::from_secs(5);

/// The controller that writes batches of heartbeats (digests) to the Raft log, so that every
/// replica knows when each node was last seen and a new leader starts with that history.
pub(crate) struct Digest {
    liveness: Arc<Liveness>,
}

impl Digest {
    pub(crate) fn new(liveness: Arc<Liveness>) -> Self {
        Self { liveness }
    }
}

/// Encodes a batch of heartbeats. Their times are stored as ages instead of timestamps, because
/// small numbers encode more compactly.
fn encode(lines: &[DigestLine], now_ms: u64) -> RecordDigest {
    let age =
        |line: &DigestLine| u32::try_from(now_ms.saturating_sub(line.seen_ms)).unwrap_or(u32::MAX);
    RecordDigest {
        at_ms: now_ms,
        numbers: lines.iter().map(|line| line.number).collect(),
        ages_ms: lines.iter().map(age).collect(),
        utilization: lines.iter().map(|line| line.utilization).collect::<Vec<_>>().into(),
    }
}

#[async_trait]
impl Controller for Digest {
    fn name(&self) -> &'static str {
        NAME
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        PERIOD
    }

    fn works_while_adopting(&self) -> bool {
        true
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let mut report = Report::default();
        self.liveness.forget_gone(&leader.view().fleet, leader.now_ms());
        for lines in self.liveness.take_digest() {
            let digest = encode(&lines, leader.now_ms());
            let proposed = leader.propose(Kind::RecordDigest(digest)).await;
            if proposed.is_err() {
                // The heartbeats are requeued even if the Raft write may have succeeded, because a
                // duplicate is harmless but a gap is not.
                self.liveness.put_back(&lines);
            }
            // An error does not stop the loop, because the remaining chunks of heartbeats have
            // already been dequeued.
            let _ = report.proposed(proposed);
        }
        report
    }
}

#[cfg(test)]
#[path = "digest_test.rs"]
mod tests;
