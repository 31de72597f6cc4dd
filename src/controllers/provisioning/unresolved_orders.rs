use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use navarch_fleet::{FleetState, Instance, InstanceId, LogTime};

/// Orders that may have bought a machine or not, of clouds that forget orders and would sell a second one. The
/// provisioner, which asks, and the orphan sweep, which gives them up, share it; it dies with the session.
#[derive(Clone, Default)]
pub(crate) struct UnresolvedOrders(Arc<Mutex<Known>>);

#[derive(Default)]
struct Known {
    since: BTreeMap<InstanceId, LogTime>,
    /// Those that the provider refuses now, while an earlier attempt may have bought a machine.
    refused: BTreeSet<InstanceId>,
    /// Requests that are not sent again, because their pool no longer needs them.
    unneeded: BTreeSet<InstanceId>,
}

impl UnresolvedOrders {
    /// An order was asked, and what it came to is not known, or not recorded.
    pub(crate) fn note(&self, id: &InstanceId, now: LogTime) {
        self.lock().since.entry(id.clone()).or_insert(now);
    }

    /// Since when it is in doubt; none: it was not asked, or is being asked. What an earlier session did with an order
    /// nobody knows.
    pub(crate) fn since(&self, fleet: &FleetState, instance: &Instance) -> Option<LogTime> {
        let opened_at = fleet.session().opened_at;
        if instance.created_at <= opened_at {
            return Some(opened_at);
        }
        self.lock().since.get(&instance.id).copied()
    }

    /// Whether the provider's last answer was that it would not deal with the order.
    pub(crate) fn set_refused(&self, id: &InstanceId, is_refused: bool) {
        let mut known = self.lock();
        if is_refused {
            known.refused.insert(id.clone());
        } else {
            known.refused.remove(id);
        }
    }

    /// See [`set_refused`](Self::set_refused).
    pub(crate) fn is_refused(&self, id: &InstanceId) -> bool {
        self.lock().refused.contains(id)
    }

    /// Replaces the set of requests that only a listing can settle, because sending them again could launch an unneeded machine.
    pub(crate) fn set_unneeded(&self, ids: BTreeSet<InstanceId>) {
        self.lock().unneeded = ids;
    }

    /// See [`set_unneeded`](Self::set_unneeded).
    pub(crate) fn is_unneeded(&self, id: &InstanceId) -> bool {
        self.lock().unneeded.contains(id)
    }

    /// Forgets all but those.
    pub(crate) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        let mut known = self.lock();
        known.since.retain(|id, _| is_open(id));
        known.refused.retain(is_open);
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, Known> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
