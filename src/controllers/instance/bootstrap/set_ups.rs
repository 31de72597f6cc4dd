use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{Instance, InstanceId};
use navarch_host::{Mutex, MutexGuard};

/// The setup progress of each machine, shared between the bootstrapper and the controller that
/// enforces registration timeouts. Discarded when the leader session closes.
#[derive(Clone, Default)]
pub(crate) struct SetUps(Arc<Mutex<BTreeMap<InstanceId, Progress>>>);

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// Setup is running, so the setup timeouts apply instead of the agent registration timeout.
    UnderWay,
    /// All setup commands have succeeded. The final command finished at `at_ms` on the replicated
    /// clock.
    Done { at_ms: u64 },
    /// This replica cannot start the setup, for the given reason.
    Held(String),
}

impl SetUps {
    pub(super) fn set(&self, id: &InstanceId, progress: Progress) {
        self.lock().insert(id.clone(), progress);
    }

    pub(super) fn is_done(&self, id: &InstanceId) -> bool {
        matches!(self.lock().get(id), Some(Progress::Done { .. }))
    }

    /// Drops the progress of every instance for which `is_open` returns false.
    pub(super) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        let mut known = self.lock();
        // An empty map is skipped so that the controller does no work while no machine is being set
        // up.
        if !known.is_empty() {
            known.retain(|id, _| is_open(id));
        }
    }

    /// Returns a machine's setup progress, or `None` if it needs no setup or setup has not started.
    pub(crate) fn progress(&self, id: &InstanceId) -> Option<Progress> {
        self.lock().get(id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<InstanceId, Progress>> {
        self.0.lock()
    }
}

/// Returns the failure reason for an instance that has reached its boot timeout.
pub(crate) fn still_booting(instance: &Instance, limit_s: u64) -> String {
    format!(
        "{} still reports the machine as booting {limit_s} s after the launch; if this instance \
         type needs longer, raise instance_manager.boot_timeout",
        instance.provider
    )
}
