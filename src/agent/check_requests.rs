use navarch_host::{Mutex, MutexGuard};
use tokio::sync::Notify;

/// Lets the agent's loops request a report of health check results, and delays that report after a
/// repair.
///
/// The control plane verifies a repair with the first check results that arrive after the repair is
/// acknowledged. Those results must therefore be sent after the health events that show whether the
/// fault remains.
#[derive(Default)]
pub(super) struct CheckRequests {
    state: Mutex<State>,
    changed: Notify,
    /// Locked while check results are being sent.
    sending: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct State {
    is_requested: bool,
    has_notice_change: bool,
    /// The sequence number of this node's latest repair, starting at 1.
    repair: u64,
    /// The sequence number of the latest repair after which the health event sources were polled.
    polled: u64,
    /// When the latest repair took effect, in Unix milliseconds.
    repaired_ms: Option<u64>,
}

impl CheckRequests {
    /// Requests an immediate report of the health checks, ahead of the next interval.
    pub(super) fn request(&self) {
        self.lock().is_requested = true;
        self.changed.notify_one();
    }

    /// Returns whether an immediate health report was requested since the last call.
    pub(super) fn take_request(&self) -> bool {
        std::mem::take(&mut self.lock().is_requested)
    }

    /// Requests a health report that lists only the cloud's interruption and maintenance notices.
    /// The report omits check results, because every reported check failure counts toward
    /// `unhealthy_after`.
    pub(super) fn request_notices(&self) {
        self.lock().has_notice_change = true;
        self.changed.notify_one();
    }

    /// Returns whether a report of the cloud notices was requested since the last call.
    pub(super) fn take_notice_request(&self) -> bool {
        std::mem::take(&mut self.lock().has_notice_change)
    }

    /// Records a new repair, and delays health check results until [`Self::polled_after`] reports
    /// that GPU faults were polled again. Returns once any results that are already in flight have
    /// been sent.
    pub(super) async fn hold_for_repair(&self) {
        self.lock().repair += 1;
        drop(self.sending.lock().await);
    }

    /// Sets the time at which the current repair took effect, if known. A later fault shows that
    /// the repair did not help.
    pub(super) fn set_repaired_ms(&self, repaired_ms: Option<u64>) {
        self.lock().repaired_ms = repaired_ms;
    }

    pub(super) fn repaired_ms(&self) -> Option<u64> {
        self.lock().repaired_ms
    }

    /// Sends health check results that were collected after repair number `repair`. They are
    /// discarded as outdated if the node has been repaired again since.
    pub(super) async fn send_unless_held(&self, repair: u64, send: impl Future) {
        let _sending = self.sending.lock().await;
        if self.repair() == repair {
            send.await;
        }
    }

    /// Returns the sequence number of this node's latest repair.
    pub(super) fn repair(&self) -> u64 {
        self.lock().repair
    }

    /// Records that the health event sources were polled after repair number `repair`, and requests
    /// a health report.
    pub(super) fn polled_after(&self, repair: u64) {
        self.lock().polled = repair;
        self.request();
    }

    /// Returns the sequence number of the latest repair, or `None` while health check results must
    /// wait for the event sources to be polled after that repair.
    pub(super) fn released_repair(&self) -> Option<u64> {
        let state = self.lock();
        (state.polled == state.repair).then_some(state.repair)
    }

    /// Waits until a health report may have been requested. The caller must check for a request.
    pub(super) async fn changed(&self) {
        self.changed.notified().await;
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }
}
