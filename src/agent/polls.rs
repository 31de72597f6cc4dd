//! Long polls for commands. The agent detects a dead replica by its heartbeats, not by HTTP/2
//! pings.

use std::time::Duration;

use navarch_client::{CallOptions, rpc::PollCommands};
use navarch_proto::api::{NodeCommand, PollCommandsRequest};
use tonic::Code;

use super::{jitter::jittered, shared::Shared};

/// The maximum duration of a long poll that a replica allows.
const MAX_POLL: Duration = Duration::from_secs(300);
const MIN_POLL: Duration = Duration::from_secs(30);
/// The number of successful polls after which a shortened poll duration is doubled.
const POLLS_BEFORE_GROWTH: u32 = 100;
/// The minimum number of heartbeat intervals between reconnections for load rebalancing. It
/// prevents a reconnect loop if a load balancer chooses the same replica every time.
const INTERVALS_BETWEEN_RECONNECTS: u32 = 4;

/// Moves the agent to a new connection, unless it did so recently.
pub(super) fn reconnect(shared: &Shared) {
    let (route, now) = (&shared.poll_route, shared.clock.now());
    let pause = shared.settings().heartbeat * INTERVALS_BETWEEN_RECONNECTS;
    let mut moved_at = route.moved_at.lock();
    if moved_at.is_none_or(|at| now.since(at) >= pause) {
        tracing::info!(
            "reconnecting, because this replica serves more than its share of the agents"
        );
        *moved_at = Some(now);
        shared.client().reconnect();
        route.restart();
    }
}

/// Sends long polls, adapting their length to any proxy timeout. Many proxies end a call after
/// 60 s.
pub(super) struct Poller {
    limit: Duration,
    /// The number of successful polls since the poll duration was last adjusted.
    successes: u32,
}

impl Poller {
    pub(super) fn new() -> Self {
        Self { limit: MAX_POLL, successes: 0 }
    }

    /// Waits for commands. Returns `None` if the call failed.
    pub(super) async fn poll(&mut self, shared: &Shared) -> Option<Vec<NodeCommand>> {
        shared.outage.wait(&shared.clock).await;
        let (registrations, started) = (shared.settings().registrations, shared.clock.now());
        let request = PollCommandsRequest { node_id: shared.config.node_id.clone() };
        // The first long poll has a random duration, so that nodes that start together do not keep
        // polling at the same time.
        let timeout = if self.successes == 0 { jittered(self.limit, 0.1) } else { self.limit };
        let options = CallOptions { tries: 1, ..CallOptions::within(timeout.max(MIN_POLL)) };
        let client = shared.client();
        let polled = tokio::select! {
            biased;
            polled = client.call::<PollCommands>(request, &options) => polled,
            () = shared.poll_route.changed.notified() => return Some(Vec::new()),
        };
        match polled {
            Ok(answer) => {
                self.succeeded();
                if answer.message.wants_heartbeat {
                    shared.process_reports.wanted.notify_one();
                }
                Some(answer.message.commands)
            }
            // `Aborted` means that the node's secret was rotated during the poll, which is not a
            // failure.
            Err(error) if error.code() == Code::Aborted => Some(Vec::new()),
            Err(error) => {
                if shared.is_unknown(&error) {
                    shared.may_be_forgotten(registrations, error.retry_after());
                }
                self.failed_after(shared.clock.now().since(started));
                tracing::debug!(node = shared.config.node_id, %error, "command poll failed");
                None
            }
        }
    }

    fn succeeded(&mut self) {
        self.successes += 1;
        if self.successes > POLLS_BEFORE_GROWTH {
            *self = Self { limit: (self.limit * 2).min(MAX_POLL), successes: 1 };
        }
    }

    fn failed_after(&mut self, waited: Duration) {
        if waited >= MIN_POLL {
            *self = Self { limit: (self.limit / 2).max(MIN_POLL), successes: 0 };
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn long_poll_duration_shrinks_after_proxy_timeouts_and_grows_after_successful_polls() {
        let mut poller = Poller::new();
        poller.failed_after(Duration::from_secs(1));
        assert_eq!(poller.limit, MAX_POLL, "a refused connection says nothing about timeouts");
        for expected in [150, 75, 37, 30, 30] {
            poller.failed_after(MIN_POLL);
            assert_eq!(poller.limit.as_secs(), expected);
        }
        (0..5 * POLLS_BEFORE_GROWTH).for_each(|_| poller.succeeded());
        assert_eq!(poller.limit, MAX_POLL);
    }
}
