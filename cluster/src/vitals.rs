use std::{collections::BTreeMap, time::Duration};

use navarch_host::{Mutex, MutexGuard};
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

/// A peer's clock offset and certificate file errors, taken from its last response.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct PeerReport {
    /// How far the peer's wall clock is ahead of this replica's. An offset that the call's latency
    /// can explain is not counted.
    pub clock_ahead_ms: i64,
    /// The reasons why the peer cannot load its changed certificate files.
    pub certificate_problems: Vec<String>,
    /// What the peer has set with [`Replica::set_backups`](crate::Replica::set_backups).
    pub backups: Vec<String>,
}

impl PeerReport {
    /// Builds the report from a peer's hello response, which arrived at `now_ms`.
    pub(crate) fn new(hello: &peer::HelloResponse, now_ms: u64, took: Duration) -> Self {
        let sent_ms = now_ms.saturating_sub(took.as_millis().try_into().unwrap_or(u64::MAX));
        let nearest_ms = hello.wall_clock_ms.clamp(sent_ms, now_ms);
        Self {
            clock_ahead_ms: hello.wall_clock_ms.wrapping_sub(nearest_ms).cast_signed(),
            certificate_problems: hello.certificate_problems.clone(),
            backups: hello.backups.clone(),
        }
    }
}

/// The number of samples whose minimum is reported as the round-trip time. A single sample may be
/// inflated by a handshake or a load spike.
const ROUND_TRIP_SAMPLES: usize = 3;

/// The latest disk and certificate health of every replica, and the round-trip time to each peer.
#[derive(Debug, Default)]
pub(crate) struct AllVitals {
    own: Mutex<Option<Vitals>>,
    others: Mutex<BTreeMap<u64, Vitals>>,
    round_trips: Mutex<BTreeMap<u64, Vec<Duration>>>,
    certificate_problems: Mutex<Vec<String>>,
    pub(crate) backups: Mutex<Vec<String>>,
    reports: Mutex<BTreeMap<u64, Option<PeerReport>>>,
}

impl AllVitals {
    /// Locks and returns this replica's certificate load errors.
    pub(crate) fn certificate_problems(&self) -> MutexGuard<'_, Vec<String>> {
        self.certificate_problems.lock()
    }

    /// Locks and returns the peers' reports. A report is `None` if the last call to that peer
    /// failed.
    pub(crate) fn reports(&self) -> MutexGuard<'_, BTreeMap<u64, Option<PeerReport>>> {
        self.reports.lock()
    }

    /// Records the duration of a call to a peer, or `None` if the call failed.
    pub(crate) fn record_round_trip(&self, id: u64, took: Option<Duration>) {
        let mut all = self.round_trips.lock();
        let Some(took) = took else { return drop(all.remove(&id)) };
        let samples = all.entry(id).or_default();
        samples.insert(0, took);
        samples.truncate(ROUND_TRIP_SAMPLES);
    }

    pub(crate) fn round_trip(&self, id: u64) -> Option<Duration> {
        let all = self.round_trips.lock();
        all.get(&id).filter(|samples| samples.len() == ROUND_TRIP_SAMPLES)?.iter().min().copied()
    }

    pub(crate) fn set_own(&self, vitals: Vitals) {
        *self.own.lock() = Some(vitals);
    }

    pub(crate) fn own(&self) -> Option<Vitals> {
        *self.own.lock()
    }

    pub(crate) fn of(&self, id: u64) -> Option<Vitals> {
        self.others.lock().get(&id).copied()
    }

    /// Records a peer's disk and certificate health. If the peer reported none, its previous values
    /// are kept.
    pub(crate) fn remember(&self, id: u64, reported: Option<&peer::Vitals>) {
        if let Some(reported) = reported {
            let mut others = self.others.lock();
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
