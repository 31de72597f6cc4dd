use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fleet::{FleetState, Instance, InstanceId, LogTime};
use navarch_host::{Mutex, MutexGuard};

/// Launch requests that may or may not have launched a machine. Shared by the provisioner, which
/// sends them, and the orphans controller, which looks for their machines at the provider.
/// Discarded when the leader session closes.
#[derive(Clone, Default)]
pub(crate) struct UnresolvedLaunches(Arc<Mutex<LaunchSets>>);

#[derive(Default)]
struct LaunchSets {
    since: BTreeMap<InstanceId, LogTime>,
    last_attempt: BTreeMap<InstanceId, LogTime>,
    /// Requests that the provider currently rejects, although an earlier attempt may have launched
    /// a machine.
    refused: BTreeSet<InstanceId>,
    /// Requests that are not sent again, because their pool no longer needs them.
    unneeded: BTreeSet<InstanceId>,
}

impl UnresolvedLaunches {
    /// Records that a launch request was sent and its outcome is unknown or not yet committed.
    pub(crate) fn note(&self, id: &InstanceId, now: LogTime) {
        self.lock().since.entry(id.clone()).or_insert(now);
    }

    /// Returns since when a launch request's outcome has been unknown, or `None` if no finished
    /// attempt can have launched a machine. A request from an earlier session counts as unknown
    /// since this session opened.
    pub(crate) fn since(&self, fleet: &FleetState, instance: &Instance) -> Option<LogTime> {
        let opened_at = fleet.session().opened_at;
        if instance.created_at <= opened_at {
            return Some(opened_at);
        }
        self.lock().since.get(&instance.id).copied()
    }

    /// Records that an attempt that may have launched a machine ended at `now`.
    pub(crate) fn note_attempt(&self, id: &InstanceId, now: LogTime) {
        self.lock().last_attempt.insert(id.clone(), now);
    }

    /// Like [`since`](Self::since), but for the last attempt that may have launched a machine.
    pub(crate) fn last_attempt(&self, fleet: &FleetState, instance: &Instance) -> Option<LogTime> {
        let last = self.lock().last_attempt.get(&instance.id).copied();
        last.or_else(|| self.since(fleet, instance))
    }

    /// Records whether the last attempt of a launch request was rejected as unauthorized or could
    /// not reach the provider.
    pub(crate) fn set_refused(&self, id: &InstanceId, is_refused: bool) {
        let mut sets = self.lock();
        if is_refused {
            sets.refused.insert(id.clone());
        } else {
            sets.refused.remove(id);
        }
    }

    /// Returns whether the launch's last attempt was unauthorized or did not reach the provider.
    pub(crate) fn is_refused(&self, id: &InstanceId) -> bool {
        self.lock().refused.contains(id)
    }

    /// Replaces the set of launch requests that must be resolved by listing the provider's
    /// machines, because resending them could launch an unneeded machine.
    pub(crate) fn set_unneeded(&self, ids: BTreeSet<InstanceId>) {
        self.lock().unneeded = ids;
    }

    /// Returns whether the launch request is no longer needed, and so must not be resent.
    pub(crate) fn is_unneeded(&self, id: &InstanceId) -> bool {
        self.lock().unneeded.contains(id)
    }

    /// Drops every launch request for which `is_open` returns false.
    pub(crate) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        let mut sets = self.lock();
        sets.since.retain(|id, _| is_open(id));
        sets.last_attempt.retain(|id, _| is_open(id));
        sets.refused.retain(is_open);
    }

    fn lock(&self) -> MutexGuard<'_, LaunchSets> {
        self.0.lock()
    }
}
