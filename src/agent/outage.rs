//! Delays command polls and health reports during a control plane outage until a heartbeat
//! succeeds. The fleet's heartbeats are spread over a whole interval, so agents reconnect
//! gradually. Independent retries would triple the initial rate of TLS handshakes.

use std::time::Duration;

use navarch_host::Clock;
use tokio::sync::{Notify, watch};

use super::jitter::jittered;

/// The number of consecutive failed heartbeats that indicates an outage. One failure is normal
/// during an election.
const MIN_FAILURES: u32 = 2;
/// The longest time that command polls and health reports wait for a successful heartbeat. Those
/// calls have longer timeouts, and may succeed although every heartbeat fails.
const MAX_WAIT: Duration = Duration::from_secs(300);

/// Detects a control plane outage from consecutive heartbeat failures.
#[derive(Default)]
pub(super) struct Outage {
    failures: watch::Sender<u32>,
    recovered: Notify,
}

impl Outage {
    /// Records the number of consecutive failed heartbeats.
    pub(super) fn record(&self, failures: u32) {
        if self.failures.send_replace(failures) > 0 && failures == 0 {
            self.recovered.notify_one();
        }
    }

    /// Waits for the first successful heartbeat after a failure. Completes once per recovery.
    pub(super) async fn recovered(&self) {
        self.recovered.notified().await;
    }

    pub(super) fn is_ongoing(&self) -> bool {
        *self.failures.borrow() >= MIN_FAILURES
    }

    /// Waits until a heartbeat succeeds, but only for a few minutes.
    pub(super) async fn wait(&self, clock: &Clock) {
        let mut failures = self.failures.subscribe();
        let ended = async { drop(failures.wait_for(|count| *count < MIN_FAILURES).await) };
        let _ = clock.timeout(jittered(MAX_WAIT, 0.5), ended).await;
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use futures::FutureExt as _;
    use navarch_host::FakeClock;

    use super::*;

    #[tokio::test]
    async fn agent_delays_calls_after_two_failed_heartbeats_until_a_heartbeat_succeeds_or_timeout()
    {
        let (fake, outage) = (FakeClock::new(0), Outage::default());
        let clock = Clock::fake(Arc::clone(&fake));
        outage.record(1);
        assert!(outage.wait(&clock).now_or_never().is_some());
        for (failures, time) in [(0, Duration::ZERO), (9, MAX_WAIT)] {
            outage.record(2);
            let mut wait = Box::pin(outage.wait(&clock));
            assert!(wait.as_mut().now_or_never().is_none());
            outage.record(failures);
            fake.advance(time).await;
            assert!(wait.now_or_never().is_some());
        }
    }
}
