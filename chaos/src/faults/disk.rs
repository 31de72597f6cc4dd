use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, kill::KillTarget};
use crate::{
    error::ChaosError,
    shim::{Counter, FaultSwitch},
};

/// The errno for an I/O error.
const EIO: i64 = 5;
/// The errno for a full disk.
const ENOSPC: i64 = 28;

/// A kind of disk fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Disk {
    /// Syncs fail. The replica must exit, because earlier writes may be lost even if a later sync
    /// succeeds.
    SyncError,
    /// All writes fail with `ENOSPC`.
    Full,
    /// Syncs and writes are delayed.
    Slow,
    /// Syncs take longer than an election timeout.
    VerySlow,
    /// Syncs do not end.
    Hung,
    /// Writes to the text log fail with `ENOSPC`.
    FullLog,
    /// Writes to the text log do not end, as with a pipe that is not read.
    UnreadLog,
}

/// Injects a disk fault into replicas.
pub(super) struct DiskFault {
    disk: Disk,
    target: KillTarget,
    /// Each affected replica, and its counter before the fault.
    affected: Vec<(usize, u64)>,
}

impl DiskFault {
    pub(super) fn new(disk: Disk, target: KillTarget) -> Self {
        Self { disk, target, affected: Vec::new() }
    }

    fn switches(&self) -> &'static [(FaultSwitch, i64)] {
        match self.disk {
            Disk::SyncError => &[(FaultSwitch::SyncError, EIO)],
            Disk::Full => &[(FaultSwitch::WriteError, ENOSPC)],
            Disk::VerySlow => &[(FaultSwitch::SyncDelayUs, 450_000)],
            Disk::Hung => &[(FaultSwitch::SyncDelayUs, i64::MAX)],
            Disk::FullLog => &[(FaultSwitch::LogError, ENOSPC)],
            Disk::UnreadLog => &[(FaultSwitch::LogDelayUs, i64::MAX)],
            Disk::Slow => {
                &[(FaultSwitch::SyncDelayUs, 150_000), (FaultSwitch::WriteDelayUs, 2_000)]
            }
        }
    }

    fn counter(&self) -> Counter {
        match self.disk {
            Disk::SyncError => Counter::FailedSyncs,
            Disk::Full => Counter::FailedWrites,
            Disk::Slow | Disk::VerySlow | Disk::Hung => Counter::Delayed,
            Disk::FullLog | Disk::UnreadLog => Counter::LogHits,
        }
    }
}

#[async_trait(?Send)]
impl Fault for DiskFault {
    fn name(&self) -> String {
        let disk = match self.disk {
            Disk::SyncError => "fsync-error",
            Disk::Full => "full-disk",
            Disk::Slow => "slow-disk",
            Disk::VerySlow => "very-slow-disk",
            Disk::Hung => "hung-disk",
            Disk::FullLog => "full-log",
            Disk::UnreadLog => "unread-log",
        };
        format!("{disk}-{}", self.target.word())
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let victims = self.target.of(cluster).await?;
        let Some(&first) = victims.first() else {
            return Ok(InjectOutcome::Skipped("no target replica is running".to_owned()));
        };
        if let Err(why) = cluster.controls(first) {
            return Ok(InjectOutcome::Skipped(why));
        }
        for &victim in &victims {
            self.affected.push((victim, cluster.count(victim, self.counter())?));
            cluster.set_switches(victim, self.switches())?;
        }
        Ok(InjectOutcome::Injected(cluster.names(&victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let off: Vec<_> = self.switches().iter().map(|&(switch, _)| (switch, 0)).collect();
        let mut any_hit = false;
        for (victim, before) in std::mem::take(&mut self.affected) {
            cluster.group.check_exited(victim);
            let ended = cluster.group.process_id(victim).is_none();
            let was_hit = cluster.count(victim, self.counter())? > before;
            cluster.set_switches(victim, &off)?;
            if self.disk == Disk::SyncError && was_hit && !ended {
                let name = cluster.group.name(victim).to_owned();
                cluster.violations.push(format!("{name} kept running after a log sync failed"));
            }
            cluster.revive(&[victim])?;
            any_hit |= was_hit;
        }
        Ok(EffectCheck::when(any_hit, "any disk operation being affected by the injected fault"))
    }
}
