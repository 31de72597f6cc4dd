use std::{
    collections::BTreeMap,
    sync::{Mutex, PoisonError},
};

use navarch_proto::peer;

/// The disk and certificate health that a replica reports to its peers. A value of 0 means unknown.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Vitals {
    /// The free space on the disk that holds the data directory.
    pub disk_free_bytes: u64,
    /// The total size of the disk that holds the data directory.
    pub disk_size_bytes: u64,
    /// The earliest expiry of the replica's certificates, in seconds since the Unix epoch.
    pub certificate_ends: i64,
}

/// This replica's vitals and the latest vitals reported by each peer.
#[derive(Debug, Default)]
pub(crate) struct AllVitals {
    own: Mutex<Option<Vitals>>,
    others: Mutex<BTreeMap<u64, Vitals>>,
}

impl AllVitals {
    pub(crate) fn set_own(&self, vitals: Vitals) {
        *self.own.lock().unwrap_or_else(PoisonError::into_inner) = Some(vitals);
    }

    pub(crate) fn own(&self) -> Option<Vitals> {
        *self.own.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn of(&self, id: u64) -> Option<Vitals> {
        self.others.lock().unwrap_or_else(PoisonError::into_inner).get(&id).copied()
    }

    /// Records a peer's vitals. If the peer reported none, its previous values are kept.
    pub(crate) fn remember(&self, id: u64, reported: Option<&peer::Vitals>) {
        if let Some(reported) = reported {
            let mut others = self.others.lock().unwrap_or_else(PoisonError::into_inner);
            others.insert(id, Vitals::from(reported));
        }
    }
}

impl From<Vitals> for peer::Vitals {
    fn from(vitals: Vitals) -> Self {
        let Vitals { disk_free_bytes, disk_size_bytes, certificate_ends } = vitals;
        Self { disk_free_bytes, disk_size_bytes, certificate_ends }
    }
}

impl From<&peer::Vitals> for Vitals {
    fn from(reported: &peer::Vitals) -> Self {
        let peer::Vitals { disk_free_bytes, disk_size_bytes, certificate_ends } = *reported;
        Self { disk_free_bytes, disk_size_bytes, certificate_ends }
    }
}
