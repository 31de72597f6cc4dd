//! Stops a replica whose background task has panicked, or whose controller is blocked for good.

use std::{error::Error, sync::Arc};

use navarch_cluster::{FatalHook, Replica, StopReason};
use navarch_host::{Clock, supervise};
use navarch_store::leader::Watchdog;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

use super::Host;

/// Reports a fatal fault outside Raft. If the hook does not end the process, the replica stops.
#[derive(Clone)]
pub(super) struct Supervision {
    fatal: FatalHook,
    fault: Arc<watch::Sender<Option<String>>>,
}

impl Supervision {
    /// Supervises everything that the host's spawner starts from now on.
    pub(super) fn of(host: &mut Host) -> Self {
        let supervision = Self { fatal: host.fatal.clone(), fault: Arc::default() };
        let reporter = supervision.clone();
        host.spawner = supervise(Arc::clone(&host.spawner), move |panic| reporter.report(&panic));
        supervision
    }

    fn report(&self, fault: &(dyn Error + 'static)) {
        self.fatal.report(fault);
        self.fault.send_modify(|first| *first = first.take().or_else(|| Some(fault.to_string())));
    }

    /// Waits for the first fault.
    pub(super) async fn failed(&self) -> StopReason {
        let mut faults = self.fault.subscribe();
        let fault = faults.wait_for(Option::is_some).await.ok().and_then(|fault| fault.clone());
        StopReason::Failed(fault.unwrap_or_default())
    }

    /// Marks the replica as unhealthy while a controller has stalled, until `stop` is canceled.
    pub(super) async fn watch_controllers(
        self,
        watchdog: Watchdog,
        replica: Replica,
        timers: Clock,
        stop: CancellationToken,
    ) {
        while stop.run_until_cancelled(timers.sleep(Watchdog::INTERVAL)).await.is_some() {
            let stall = watchdog.check();
            replica.set_problem(stall.as_ref().map(ToString::to_string));
            if let Some(stall) = stall.filter(|stall| stall.is_fatal) {
                return self.report(&stall);
            }
        }
    }
}
