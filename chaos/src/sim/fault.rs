use std::{fmt, time::Duration};

use navarch_fake_cloud::faults::FaultKind as RequestFault;
use navarch_provider::fake::CloudFault;
use serde::{Deserialize, Serialize};

/// A kind of simulated fault. Its serialized name is also used by the tests with real processes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FaultKind {
    /// The leader's host crashes and loses its unsynced data.
    KillLeader,
    /// A follower's host crashes.
    KillFollower,
    /// The hosts of the leader and one follower crash.
    KillMajority,
    /// All replica hosts crash.
    KillAll,
    /// Each replica is restarted in turn.
    RollingRestart,
    /// The leader is partitioned from all other hosts.
    IsolateLeader,
    /// The leader is partitioned from the other replicas, but not from clients, nodes or the cloud.
    LeaderInMinority,
    /// Two replicas are partitioned from each other, but both reach the third.
    Bridge,
    /// Messages from the leader to the followers are dropped, in that direction only.
    OneWay,
    /// The leader is partitioned from one follower.
    LeaderFollower,
    /// Clients are partitioned from all replicas.
    ClientsOnly,
    /// Nodes are partitioned from all replicas.
    NodesOnly,
    /// The leader cannot reach the cloud.
    CloudOnly,
    /// All messages between replicas are delayed.
    SlowNetwork,
    /// The leader's network links are repeatedly blocked and unblocked, which delays messages
    /// without losing them.
    Flapping,
    /// A replica's log sync fails, after which the replica must stop.
    SyncFailure,
    /// One replica's syncs are slow.
    SlowDisk,
    /// The leader's wall clock jumps forward by an hour until the fault is healed.
    ClockForward,
    /// The leader's wall clock jumps back by an hour until the fault is healed.
    ClockBack,
    /// The leader's wall clock jumps back and forth repeatedly.
    ClockStrobe,
    /// The cloud returns a mix of errors, timeouts and delays.
    RestlessCloud,
    /// The cloud has no capacity.
    NoCapacity,
    /// The cloud returns stale instance lists.
    StaleList,
    /// The cloud accepts launch requests, but the new instances are terminated from the start.
    SoldDead,
    /// Newly launched instances never boot.
    NeverBoots,
    /// The cloud rejects all requests, as it would for an expired key.
    CloudRefuses,
    /// Newly launched instances reuse the IDs of terminated ones.
    ReusedIds,
    /// Some entries in the cloud's instance lists cannot be parsed.
    OddListing,
    /// The syncs of any one replica never end.
    HungDisk,
    /// The syncs of all replicas take longer than an election timeout.
    AllDisksSlow,
    /// The data directory of any one replica disappears while it runs.
    MissingDirectory,
    /// Any one replica can call its peers, but they cannot call it.
    InboundBlocked,
    /// Large packets to the peer port of any one replica are dropped.
    LargePacketsDropped,
}

impl FaultKind {
    /// All kinds of simulated fault.
    pub const ALL: [Self; 33] = [
        Self::KillLeader,
        Self::KillFollower,
        Self::KillMajority,
        Self::KillAll,
        Self::RollingRestart,
        Self::IsolateLeader,
        Self::LeaderInMinority,
        Self::Bridge,
        Self::OneWay,
        Self::LeaderFollower,
        Self::ClientsOnly,
        Self::NodesOnly,
        Self::CloudOnly,
        Self::SlowNetwork,
        Self::Flapping,
        Self::SyncFailure,
        Self::SlowDisk,
        Self::ClockForward,
        Self::ClockBack,
        Self::ClockStrobe,
        Self::RestlessCloud,
        Self::NoCapacity,
        Self::StaleList,
        Self::SoldDead,
        Self::NeverBoots,
        Self::CloudRefuses,
        Self::ReusedIds,
        Self::OddListing,
        Self::HungDisk,
        Self::AllDisksSlow,
        Self::MissingDirectory,
        Self::InboundBlocked,
        Self::LargePacketsDropped,
    ];

    /// The faults with which a replica half works. Every seed draws one in addition to its other
    /// faults, and tries another one alone at the end.
    pub(super) const PARTIAL_FAULTS: [Self; 5] = [
        Self::HungDisk,
        Self::AllDisksSlow,
        Self::MissingDirectory,
        Self::InboundBlocked,
        Self::LargePacketsDropped,
    ];

    /// The faults that affect instance launches. For half of all seeds, one of them is drawn in
    /// addition to the seed's other faults.
    pub(super) const LAUNCH_FAULTS: [Self; 5] =
        [Self::SoldDead, Self::NeverBoots, Self::CloudRefuses, Self::ReusedIds, Self::OddListing];

    /// Returns the subsystem that the fault affects. Faults in the same subsystem must not overlap,
    /// because healing one would heal the other.
    pub(super) fn subsystem(self) -> Subsystem {
        match self {
            Self::KillLeader
            | Self::KillFollower
            | Self::KillMajority
            | Self::KillAll
            | Self::RollingRestart
            | Self::SyncFailure => Subsystem::Hosts,
            Self::IsolateLeader
            | Self::LeaderInMinority
            | Self::Bridge
            | Self::OneWay
            | Self::LeaderFollower
            | Self::ClientsOnly
            | Self::NodesOnly
            | Self::SlowNetwork
            | Self::Flapping => Subsystem::Network,
            Self::SlowDisk
            | Self::HungDisk
            | Self::AllDisksSlow
            | Self::MissingDirectory
            | Self::InboundBlocked
            | Self::LargePacketsDropped => Subsystem::Machines,
            Self::ClockForward | Self::ClockBack | Self::ClockStrobe => Subsystem::Clocks,
            Self::CloudOnly
            | Self::RestlessCloud
            | Self::NoCapacity
            | Self::StaleList
            | Self::SoldDead
            | Self::NeverBoots
            | Self::CloudRefuses
            | Self::ReusedIds
            | Self::OddListing => Subsystem::Cloud,
        }
    }

    /// Returns the fault to enable for the whole simulated cloud, rather than for single requests,
    /// if this kind of fault has one.
    pub(super) fn cloud_fault(self) -> Option<CloudFault> {
        match self {
            Self::SoldDead => Some(CloudFault::SellsDead),
            Self::NeverBoots => Some(CloudFault::NeverBoots),
            Self::CloudRefuses => Some(CloudFault::Refuses),
            Self::ReusedIds => Some(CloudFault::ReusesIds),
            Self::OddListing => Some(CloudFault::OddListing),
            _ => None,
        }
    }

    /// Returns the per-request cloud faults that this kind enables, as (kind, probability, delay in
    /// milliseconds).
    pub(super) fn cloud_faults(self) -> &'static [(RequestFault, f64, u64)] {
        match self {
            Self::RestlessCloud => &[
                (RequestFault::SuccessThenTimeout, 0.1, 3_000),
                (RequestFault::DelayedCommit, 0.1, 2_000),
                (RequestFault::RateLimited, 0.1, 1_000),
                (RequestFault::ErrorBefore, 0.1, 0),
                (RequestFault::ErrorAfter, 0.1, 0),
                (RequestFault::Spurious404, 0.05, 0),
                (RequestFault::Slow, 0.3, 1_500),
            ],
            Self::NoCapacity => &[(RequestFault::NoCapacity, 1.0, 0)],
            Self::StaleList => &[(RequestFault::StaleList, 0.7, 30_000)],
            _ => &[],
        }
    }

    /// Returns the fault's name in reports.
    pub fn name(self) -> String {
        let name = serde_json::to_value(self).ok();
        name.and_then(|name| name.as_str().map(str::to_owned)).unwrap_or_default()
    }
}

impl fmt::Display for FaultKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.name())
    }
}

/// The subsystem that a fault affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Subsystem {
    Hosts,
    Network,
    /// The disks and the firewalls of the replicas.
    Machines,
    Clocks,
    Cloud,
}

/// One scheduled fault in a simulation plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Fault {
    /// The kind of fault.
    pub kind: FaultKind,
    /// The injection time, relative to the start of the run.
    pub from: Duration,
    /// The time at which the fault is healed.
    pub until: Duration,
}
