//! Notices a controller whose pass neither ends nor proposes anything. A panic only fails a pass, but
//! a pass that hangs would stop the controller for the rest of the session.

use std::{collections::BTreeMap, time::Duration};

use navarch_host::Mutex;
use tokio::sync::Notify;

use super::{Reports, crash_point};

/// After this many seconds, a pass has stalled. A provider may ask for a pause of five minutes.
const STALLED_SECONDS: u32 = 360;
/// After this time, no other replica has taken over, and the session starts again.
const RESTART_SECONDS: u32 = STALLED_SECONDS + 15;
/// After this time, the pass has outlived its session, so its thread is blocked.
const BLOCKED_SECONDS: u32 = RESTART_SECONDS + 45;

/// The passes that are running.
#[derive(Debug, Default)]
pub(super) struct Passes {
    /// For each controller in a pass, the number of checks since its last progress.
    checks: Mutex<BTreeMap<&'static str, u32>>,
    /// Asks for a new leader session.
    pub(super) restart: Notify,
}

/// A controller's pass, which ends when this is dropped.
pub(super) struct Pass<'a>(&'a Passes, &'static str);

impl Passes {
    pub(super) fn begin(&self, controller: &'static str) -> Pass<'_> {
        self.checks.lock().insert(controller, 0);
        Pass(self, controller)
    }

    pub(super) fn record_progress(&self, controller: &'static str) {
        self.checks.lock().entry(controller).and_modify(|checks| *checks = 0);
    }
}

impl Drop for Pass<'_> {
    fn drop(&mut self) {
        self.0.checks.lock().remove(self.1);
    }
}

/// A controller that has stopped working.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("its controller `{controller}` has made no progress for {} minutes", STALLED_SECONDS / 60)]
pub struct Stall {
    controller: &'static str,
    /// Whether only the end of the process can free the controller.
    pub is_fatal: bool,
}

/// Watches the controllers of one replica.
pub struct Watchdog {
    /// The reports of the controllers.
    pub reports: Reports,
    /// The replica's name.
    pub replica: String,
}

impl Watchdog {
    /// How often to call [`Self::check`]. Counting the calls leaves out a pause of the whole process.
    pub const INTERVAL: Duration = Duration::from_secs(1);

    /// Returns the oldest stall, and restarts the controllers if it lasts.
    pub fn check(&self) -> Option<Stall> {
        crash_point::pass_task(&self.replica);
        let passes = self.reports.passes();
        let mut checks = passes.checks.lock();
        checks.values_mut().for_each(|count| *count = count.saturating_add(1));
        let (&controller, &seconds) = checks.iter().max_by_key(|(_, count)| **count)?;
        if seconds == RESTART_SECONDS {
            passes.restart.notify_waiters();
        }
        let is_fatal = seconds >= BLOCKED_SECONDS;
        (seconds >= STALLED_SECONDS).then_some(Stall { controller, is_fatal })
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;

    use futures::FutureExt as _;

    use super::*;

    #[test]
    fn pass_without_progress_is_reported_then_restarted_and_then_fatal() {
        let watchdog = Watchdog { reports: Reports::default(), replica: "r1".to_owned() };
        let after = |seconds| (0..seconds).fold(None, |_, _| watchdog.check());
        let passes = watchdog.reports.passes();
        let mut restart = pin!(passes.restart.notified());
        let pass = passes.begin("orphans");
        assert_eq!(after(300), None);
        passes.record_progress("orphans");
        assert_eq!(after(359), None);
        assert_eq!(after(1), Some(Stall { controller: "orphans", is_fatal: false }));
        assert!((&mut restart).now_or_never().is_none());
        assert!(!after(15).unwrap().is_fatal);
        assert!(restart.now_or_never().is_some());
        assert!(after(45).unwrap().is_fatal);
        drop(pass);
        assert_eq!(after(1), None);
    }
}
