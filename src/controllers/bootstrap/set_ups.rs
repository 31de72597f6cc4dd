use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use navarch_fleet::{Instance, InstanceId};

/// How far the set-up of each machine is. The bootstrapper, which does it, and whoever waits for agents to register share it; it dies
/// with the session.
#[derive(Clone, Default)]
pub(crate) struct SetUps(Arc<Mutex<BTreeMap<InstanceId, Progress>>>);

/// How far a machine is.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Progress {
    /// It has limits of its own, after which the machine is failed.
    UnderWay,
    /// All commands have ended well, the last one at this time, in milliseconds of `LogTime`.
    Done { at_ms: u64 },
    /// It cannot begin from here, and why.
    Held(String),
}

impl SetUps {
    pub(super) fn set(&self, id: &InstanceId, progress: Progress) {
        self.lock().insert(id.clone(), progress);
    }

    pub(super) fn is_done(&self, id: &InstanceId) -> bool {
        matches!(self.lock().get(id), Some(Progress::Done { .. }))
    }

    /// Forgets all machines but those.
    pub(super) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        let mut known = self.lock();
        // An empty map must cost nothing.
        if !known.is_empty() {
            known.retain(|id, _| is_open(id));
        }
    }

    /// How far a machine's set-up is; none: it has none, or it has not begun.
    pub(crate) fn progress(&self, id: &InstanceId) -> Option<Progress> {
        self.lock().get(id).cloned()
    }

    fn lock(&self) -> MutexGuard<'_, BTreeMap<InstanceId, Progress>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The reason for failing an instance that has reached its boot timeout.
pub(crate) fn still_booting(instance: &Instance, limit_s: u64) -> String {
    format!(
        "{} still reports it as booting {limit_s} s after the launch; if this type needs longer, raise instance_manager.boot_timeout",
        instance.provider
    )
}
