use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use navarch_fleet::{FleetState, Instance, InstanceId};
use navarch_host::Mutex;

/// Tracks which launch requests this leader has sent or withdrawn, and guarantees that no request
/// is both. Discarded when the leader session closes.
#[derive(Clone, Default)]
pub(crate) struct SentLaunches(Arc<Mutex<BTreeMap<InstanceId, LaunchStatus>>>);

#[derive(Clone, Copy, PartialEq, Eq)]
enum LaunchStatus {
    Sent,
    Withdrawn,
}

impl SentLaunches {
    /// Marks a launch request as sent. Returns false if it was already withdrawn.
    pub(crate) fn send(&self, id: &InstanceId) -> bool {
        self.decide(id, LaunchStatus::Sent)
    }

    /// Marks a launch request as withdrawn. Returns false if it was sent, or if an earlier leader
    /// session created it and may have sent it.
    pub(crate) fn withdraw(&self, fleet: &FleetState, request: &Instance) -> bool {
        self.is_unsent(fleet, request) && self.decide(&request.id, LaunchStatus::Withdrawn)
    }

    /// Records that no attempt so far launched a machine, so that the launch request can be
    /// withdrawn again.
    pub(crate) fn unsend(&self, id: &InstanceId) {
        let mut statuses = self.0.lock();
        if statuses.get(id) == Some(&LaunchStatus::Sent) {
            statuses.remove(id);
        }
    }

    /// Returns whether it is certain that no provider has accepted the launch request.
    pub(crate) fn is_unsent(&self, fleet: &FleetState, request: &Instance) -> bool {
        let statuses = self.0.lock();
        request.created_at > fleet.session().opened_at
            && statuses.get(&request.id) != Some(&LaunchStatus::Sent)
    }

    /// Returns the withdrawn launch requests, some of which may still be pending in the log.
    pub(crate) fn withdrawn(&self) -> BTreeSet<InstanceId> {
        let statuses = self.0.lock();
        let withdrawn = statuses.iter().filter(|(_, status)| **status == LaunchStatus::Withdrawn);
        withdrawn.map(|(id, _)| id.clone()).collect()
    }

    fn decide(&self, id: &InstanceId, status: LaunchStatus) -> bool {
        let mut statuses = self.0.lock();
        *statuses.entry(id.clone()).or_insert(status) == status
    }

    /// Drops every launch request for which `is_open` returns false.
    pub(crate) fn retain(&self, is_open: impl Fn(&InstanceId) -> bool) {
        self.0.lock().retain(|id, _| is_open(id));
    }
}
