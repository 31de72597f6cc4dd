//! Tracks the replica on which the command poll waits.

use std::sync::Arc;

use navarch_host::{Instant, Mutex};
use tokio::sync::Notify;

/// Ends the current command poll when a heartbeat fails or is answered by a different replica,
/// because the poll may then be waiting on the wrong connection.
#[derive(Default)]
pub(super) struct PollRoute {
    pub(super) changed: Notify,
    /// The replica that answered the last heartbeat.
    endpoint: Mutex<Option<Arc<str>>>,
    pub(super) moved_at: Mutex<Option<Instant>>,
}

impl PollRoute {
    /// Ends the current poll, if there is one.
    pub(super) fn restart(&self) {
        self.changed.notify_waiters();
    }

    /// Records the replica that answered a heartbeat, or `None` if it failed.
    pub(super) fn follow(&self, endpoint: Option<&Arc<str>>) {
        let mut last = self.endpoint.lock();
        if endpoint.is_none() || last.as_ref().is_some_and(|last| Some(last) != endpoint) {
            self.restart();
        }
        *last = endpoint.cloned().or(last.take());
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn long_poll_for_commands_is_canceled_when_a_heartbeat_fails_or_switches_replicas() {
        let route = PollRoute::default();
        for (endpoint, ends) in [
            (Some("a"), false),
            (Some("a"), false),
            (None, true),
            (Some("b"), true),
            (Some("b"), false),
        ] {
            let changed = route.changed.notified();
            route.follow(endpoint.map(Arc::from).as_ref());
            assert_eq!(changed.now_or_never().is_some(), ends, "{endpoint:?}");
        }
    }
}
