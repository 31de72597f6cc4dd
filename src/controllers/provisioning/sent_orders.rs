use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
};

use navarch_fleet::{FleetState, Instance, InstanceId};

/// Which orders of this session went to a provider, and which never will: an order is either sent or withdrawn. Dies with the
/// session.
#[derive(Clone, Default)]
pub(crate) struct SentOrders(Arc<Mutex<BTreeMap<InstanceId, Fate>>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Fate {
    Sent,
    Withdrawn,
}

impl SentOrders {
    /// Notes that an order is about to be sent; false: it was withdrawn.
    pub(crate) fn send(&self, id: &InstanceId) -> bool {
        self.decide(id, Fate::Sent)
    }

    /// Keeps an order from being sent; false: it was. What an earlier session did with an order nobody knows.
    pub(crate) fn withdraw(&self, fleet: &FleetState, order: &Instance) -> bool {
        order.created_at > fleet.session().opened_at && self.decide(&order.id, Fate::Withdrawn)
    }

    /// Notes that no attempt so far had an effect, so that the request can be withdrawn again.
    pub(crate) fn unsend(&self, id: &InstanceId) {
        let mut orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if orders.get(id) == Some(&Fate::Sent) {
            orders.remove(id);
        }
    }

    /// Whether it is certain that no provider has accepted the request.
    pub(crate) fn is_unsent(&self, fleet: &FleetState, order: &Instance) -> bool {
        let orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        order.created_at > fleet.session().opened_at && orders.get(&order.id) != Some(&Fate::Sent)
    }

    /// Orders that will never be sent, and may still be open in the log.
    pub(crate) fn withdrawn(&self) -> BTreeSet<InstanceId> {
        let orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let withdrawn = orders.iter().filter(|(_, fate)| **fate == Fate::Withdrawn);
        withdrawn.map(|(id, _)| id.clone()).collect()
    }

    fn decide(&self, id: &InstanceId, fate: Fate) -> bool {
        let mut orders = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        *orders.entry(id.clone()).or_insert(fate) == fate
    }

    /// Forgets all but those.
    pub(crate) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).retain(|id, _| is_open(id));
    }
}
