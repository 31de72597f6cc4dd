//! The health of replicas. A replica is healthy if it makes durable progress and can be reached.
//!
//! | module | purpose |
//! |---|---|
//! | this module | [`Health`]: what the health checks have shown |
//! | `check` | the health check, which each replica sends to every other once a second |
//! | `own` | the problems that a replica detects in itself |
//! | `verdict` | [`ReplicaState`]: the one definition of health |
//! | `links` | which followers cannot reach each other |
//! | `monitor` | the loop that runs the checks, and makes an unhealthy leader resign |
//! | `log` | log lines about changes, with rate limits |
//! | `restores` | how a group learns that a restored group has replaced it |
//! | `marker` | problems that outlast a restart |

mod check;
mod links;
mod log;
mod marker;
mod monitor;
mod own;
mod restores;
mod verdict;

use std::{
    collections::BTreeMap,
    error::Error as _,
    path::Path,
    sync::{
        OnceLock,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_host::{Instant, Mutex, MutexGuard};
use navarch_proto::peer;
use tonic::Status;

use self::marker::Marker;
pub(crate) use self::{
    check::{check_all, receive_check},
    links::unreached_by,
    monitor::monitor,
    own::{own_problem, own_report},
    verdict::{MAX_MISSING_ENTRIES, assess},
};
pub use self::{restores::record_former_replicas, verdict::ReplicaState};

/// How long a peer's report counts. It covers a round of checks that waits for a timeout.
const REPORT_LIFETIME: Duration = Duration::from_secs(4);

/// What this replica knows about its own health and that of its peers.
pub(crate) struct Health {
    peers: Mutex<BTreeMap<u64, PeerRecord>>,
    lineage: Mutex<Option<peer::Lineage>>,
    /// The clients that this replica has turned away.
    refusals: AtomicU64,
    /// The bytes of snapshots that this replica has received.
    pub(crate) snapshot_bytes: AtomicU64,
    /// Why the program that runs this replica considers it unhealthy.
    pub(crate) outer_problem: Mutex<Option<String>>,
    /// Set once this replica's state has differed from that of a majority.
    pub(crate) diverged: Marker,
    /// Set once a restored group has replaced this replica's group.
    pub(crate) superseded: Marker,
    /// The address of a restored group that has called this replica as a former one.
    pub(crate) restored_at: OnceLock<String>,
}

/// The results of the checks of one peer.
#[derive(Clone, Debug, Default)]
struct PeerRecord {
    /// The peer's last report, and when it arrived.
    report: Option<(peer::HealthReport, Instant)>,
    /// Whether the peer answered the last check.
    has_answered: bool,
    /// The checks that have failed in a row although Raft's heartbeats got through.
    one_way: Option<Failures>,
    /// The peer's last entry while it lacks later ones, and since when that has not changed.
    waiting: Option<(Option<u64>, Instant)>,
    /// The live replicas that the peer does not reach, and for how many rounds of checks.
    unreached: BTreeMap<u64, u32>,
    raft_error: String,
    newcomer: Option<Newcomer>,
}

#[derive(Clone, Copy, Debug)]
struct Failures {
    first_sent: Instant,
    last_ended: Instant,
    count: u32,
}

/// A replica without a group that answers at a member's address, under that member's name.
#[derive(Clone, Debug)]
pub(crate) struct Newcomer {
    pub(crate) hello: peer::HelloResponse,
    pub(crate) since: Instant,
}

impl Newcomer {
    pub(crate) fn store_id(&self) -> &str {
        store_id(&self.hello)
    }
}

impl Health {
    /// Loads the markers in the data directory.
    pub(crate) fn open(directory: &Path) -> Self {
        Self {
            peers: Mutex::default(),
            lineage: Mutex::default(),
            refusals: AtomicU64::new(0),
            snapshot_bytes: AtomicU64::new(0),
            outer_problem: Mutex::default(),
            diverged: Marker::open(directory.join("diverged")),
            superseded: Marker::open(directory.join("superseded")),
            restored_at: OnceLock::new(),
        }
    }

    /// Returns the report of peer `id`, if it is recent.
    pub(crate) fn report(&self, id: u64, now: Instant) -> Option<peer::HealthReport> {
        self.record(id).current_report(now).cloned()
    }

    /// Returns the bytes of snapshots that peer `id` has received, according to its last report.
    pub(crate) fn snapshot_bytes_of(&self, id: u64) -> u64 {
        self.record(id).report.map_or(0, |(report, _)| report.snapshot_bytes)
    }

    pub(crate) fn exchange_refusals(&self, own: u64) -> u64 {
        self.refusals.store(own, Ordering::Relaxed);
        let peers = self.peers();
        let reports = peers.values().filter_map(|record| record.report.as_ref());
        reports.map(|(report, _)| report.refusals).fold(0, u64::saturating_add)
    }

    pub(crate) fn newcomer(&self, id: u64) -> Option<Newcomer> {
        self.record(id).newcomer
    }

    /// Records why a Raft call to peer `id` failed.
    pub(crate) fn record_raft_error(&self, id: u64, status: &Status) {
        let causes = std::iter::successors(status.source(), |cause| (*cause).source());
        let reason = causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string);
        self.peers().entry(id).or_default().raft_error = reason;
    }

    pub(crate) fn lineage(&self) -> Option<peer::Lineage> {
        self.lineage.lock().clone()
    }

    pub(crate) fn set_lineage(&self, lineage: peer::Lineage) {
        *self.lineage.lock() = Some(lineage);
    }

    fn record(&self, id: u64) -> PeerRecord {
        self.peers().get(&id).cloned().unwrap_or_default()
    }

    fn peers(&self) -> MutexGuard<'_, BTreeMap<u64, PeerRecord>> {
        self.peers.lock()
    }
}

impl PeerRecord {
    /// How long checks must fail. A single failure can be a stall of this replica.
    const ONE_WAY_LIMIT: Duration = Duration::from_secs(3);

    fn current_report(&self, now: Instant) -> Option<&peer::HealthReport> {
        let (report, at) = self.report.as_ref()?;
        (now.since(*at) <= REPORT_LIFETIME).then_some(report)
    }

    /// Returns whether checks keep failing although Raft's heartbeats get through.
    fn is_one_way(&self) -> bool {
        self.one_way.is_some_and(|Failures { first_sent, last_ended, count }| {
            count > 1 && last_ended.since(first_sent) >= Self::ONE_WAY_LIMIT
        })
    }
}

fn store_id(hello: &peer::HelloResponse) -> &str {
    hello.identity.as_ref().map_or("", |identity| &identity.store_id)
}
