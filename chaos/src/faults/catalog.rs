//! The catalog of all faults, by name.

use std::time::Duration;

use navarch_fake_cloud::faults::FaultKind;

use super::{
    Fault, KillTarget, PowerLoss, PowerLossTarget, WorkInProgress,
    changed_launch_request::ChangedLaunchRequest,
    clock::ClockJump,
    cloud::CloudApiFault,
    crash_point::CrashPoint,
    directory::{Directory, DirectoryFault},
    disk::{Disk, DiskFault},
    firewall::Firewall,
    flipped_bit::FlippedBit,
    kill::Kill,
    membership::{MembershipChange, WipedReplica},
    partition::{Partition, PartitionScope},
    pause::PauseLeader,
    restart::{RollingRestart, TwoVersions},
    slow_snapshot::SlowSnapshot,
    snapshots::FrequentSnapshots,
    surroundings::{HostFault, Incident},
    upgrade::{RaiseLevel, Upgrade},
};
use crate::proc::links::Effect;

/// The name of the fault that every test suite must cover: the leader is partitioned into a
/// minority but stays reachable for clients.
pub const LEADER_IN_MINORITY: &str = "leader-in-minority";

/// One hour in milliseconds.
const HOUR_MS: i64 = 3_600_000;

/// Returns all faults, in the order in which the fault coverage report lists them.
pub fn all() -> Vec<Box<dyn Fault>> {
    let mut all = processes();
    all.extend(network());
    all.extend(machines());
    all.extend([KillTarget::Leader, KillTarget::Follower].into_iter().flat_map(partial));
    all.extend(cloud());
    all
}

/// Returns the fault called `name`.
pub fn find(name: &str) -> Option<Box<dyn Fault>> {
    all().into_iter().find(|fault| fault.name() == name)
}

/// Returns the names of all faults.
pub fn names() -> Vec<String> {
    all().iter().map(|fault| fault.name()).collect()
}

fn processes() -> Vec<Box<dyn Fault>> {
    vec![
        Box::new(Kill::new(KillTarget::Leader)),
        Box::new(Kill::new(KillTarget::Follower)),
        Box::new(Kill::new(KillTarget::Majority)),
        Box::new(Kill::new(KillTarget::All)),
        Box::new(PauseLeader::default()),
        Box::new(RollingRestart),
        Box::new(TwoVersions::default()),
        Box::new(Upgrade::new(false)),
        Box::new(Upgrade::new(true)),
        Box::new(RaiseLevel),
        Box::new(WorkInProgress::default()),
        Box::new(WipedReplica::default()),
        Box::new(MembershipChange::default()),
        Box::new(CrashPoint::default()),
        Box::new(FrequentSnapshots::default()),
        Box::new(SlowSnapshot::default()),
    ]
}

fn network() -> Vec<Box<dyn Fault>> {
    let slow = Effect::Delay(Duration::from_millis(60));
    let flap = Effect::Flap(Duration::from_millis(700));
    let table = [
        ("isolate-leader", PartitionScope::IsolateLeader, Effect::Stall),
        (LEADER_IN_MINORITY, PartitionScope::LeaderInMinority, Effect::Stall),
        ("bridge", PartitionScope::Bridge, Effect::Stall),
        ("one-way-leader-mute", PartitionScope::LeaderOutbound, Effect::Stall),
        ("one-way-leader-deaf", PartitionScope::LeaderInbound, Effect::Stall),
        ("leader-follower", PartitionScope::LeaderFollower, Effect::Stall),
        ("clients-cut-off", PartitionScope::Clients, Effect::Stall),
        ("nodes-cut-off", PartitionScope::Nodes, Effect::Stall),
        ("cloud-cut-off", PartitionScope::Cloud, Effect::Stall),
        ("slow-network", PartitionScope::Everywhere, slow),
        ("narrow-network", PartitionScope::Replicas, Effect::Rate(256 * 1024)),
        ("flapping-network", PartitionScope::Replicas, flap),
        ("reset-connections", PartitionScope::Replicas, Effect::Reset),
        ("half-open-connections", PartitionScope::LeaderFollower, Effect::HalfOpen),
    ];
    let fault = |(name, scope, effect)| Box::new(Partition::new(name, scope, effect)) as _;
    table.into_iter().map(fault).collect()
}

fn machines() -> Vec<Box<dyn Fault>> {
    vec![
        Box::new(DiskFault::new(Disk::SyncError, KillTarget::Leader)),
        Box::new(DiskFault::new(Disk::SyncError, KillTarget::Follower)),
        Box::new(DiskFault::new(Disk::Full, KillTarget::Leader)),
        Box::new(DiskFault::new(Disk::Full, KillTarget::Follower)),
        Box::new(DiskFault::new(Disk::VerySlow, KillTarget::All)),
        Box::new(PowerLoss::torn_tail()),
        Box::new(FlippedBit::default()),
        Box::new(PowerLoss::new("power-loss-one", PowerLossTarget::One)),
        Box::new(PowerLoss::new("power-loss-two", PowerLossTarget::Two)),
        Box::new(PowerLoss::new("power-loss-all", PowerLossTarget::All)),
        Box::new(ClockJump::new("clock-forward", HOUR_MS, 0)),
        Box::new(ClockJump::new("clock-back", -HOUR_MS, 0)),
        Box::new(ClockJump::new("clock-strobe", HOUR_MS, 50)),
    ]
}

/// Returns the faults with which one replica half works.
fn partial(target: KillTarget) -> Vec<Box<dyn Fault>> {
    vec![
        Box::new(DiskFault::new(Disk::Slow, target)),
        Box::new(DiskFault::new(Disk::Hung, target)),
        Box::new(DiskFault::new(Disk::FullLog, target)),
        Box::new(DiskFault::new(Disk::UnreadLog, target)),
        Box::new(HostFault::new(Incident::Hangup, target)),
        Box::new(HostFault::new(Incident::TaskPanic, target)),
        Box::new(HostFault::new(Incident::PeerFlood, target)),
        Box::new(Firewall::blocking(target)),
        Box::new(Firewall::dropping_large_packets(target)),
        Box::new(DirectoryFault::new(Directory::Deleted, target)),
        Box::new(DirectoryFault::new(Directory::Outdated, target)),
    ]
}

fn cloud() -> Vec<Box<dyn Fault>> {
    let ms = Duration::from_millis;
    let table = [
        (FaultKind::SuccessThenTimeout, ms(300)),
        (FaultKind::DelayedCommit, ms(700)),
        (FaultKind::RateLimited, ms(1_000)),
        (FaultKind::ErrorBefore, ms(0)),
        (FaultKind::ErrorAfter, ms(0)),
        (FaultKind::NoCapacity, ms(0)),
        (FaultKind::StaleList, ms(3_000)),
        (FaultKind::Spurious404, ms(0)),
        (FaultKind::Slow, ms(500)),
    ];
    let fault = |(kind, delay)| Box::new(CloudApiFault::new(kind, delay)) as Box<dyn Fault>;
    let changed: Box<dyn Fault> = Box::new(ChangedLaunchRequest::default());
    table.into_iter().map(fault).chain([changed]).collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn fault_names_are_unique_and_each_fault_can_be_looked_up_by_name() {
        let names = names();
        assert_eq!(names.iter().collect::<BTreeSet<_>>().len(), names.len(), "{names:?}");
        for name in &names {
            assert_eq!(find(name).unwrap().name(), *name);
        }
        assert!(names.iter().any(|name| name == LEADER_IN_MINORITY));
        assert!(find("sharks").is_none());
    }
}
