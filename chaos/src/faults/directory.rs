use std::{fs, time::Duration};

use async_trait::async_trait;
use tokio::process::Command;

use super::{EffectCheck, Fault, InjectOutcome, KillTarget, TestCluster, membership::rejoin};
use crate::error::ChaosError;

/// Timeout for a restarted replica to become ready.
const READY_LIMIT: Duration = Duration::from_secs(30);
/// How long the replica acknowledges writes that its old copy lacks.
const COPY_AGE: Duration = Duration::from_secs(1);

/// What happens to a data directory.
#[derive(Clone, Copy, Debug)]
pub(super) enum Directory {
    /// It is deleted while the replica runs.
    Deleted,
    /// The replica restarts on an earlier copy, as after the rollback of a disk image.
    Outdated,
}

/// Ruins the data directory of one replica, which is replaced when the fault is healed.
pub(super) struct DirectoryFault {
    directory: Directory,
    target: KillTarget,
    victim: Option<usize>,
}

impl DirectoryFault {
    pub(super) fn new(directory: Directory, target: KillTarget) -> Self {
        Self { directory, target, victim: None }
    }
}

#[async_trait(?Send)]
impl Fault for DirectoryFault {
    fn name(&self) -> String {
        let state = match self.directory {
            Directory::Deleted => "deleted",
            Directory::Outdated => "outdated",
        };
        format!("{state}-directory-{}", self.target.word())
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        self.victim = self.target.of(cluster).await?.pop();
        let Some(victim) = self.victim else {
            return Ok(InjectOutcome::Skipped("no target replica is running".to_owned()));
        };
        match self.directory {
            Directory::Deleted => cluster.group.wipe(victim)?,
            Directory::Outdated => roll_back(cluster, victim).await?,
        }
        Ok(InjectOutcome::Injected(cluster.names(&[victim])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(victim) = self.victim.take() else {
            return Ok(EffectCheck::No("a changed data directory".to_owned()));
        };
        cluster.group.check_exited(victim);
        if cluster.group.process_id(victim).is_some() {
            cluster.group.kill(victim).await?;
        }
        if cluster.group.data_dir(victim).exists() {
            cluster.group.wipe(victim)?;
        }
        rejoin(cluster, victim).await?;
        Ok(EffectCheck::Yes)
    }
}

async fn roll_back(cluster: &mut TestCluster, victim: usize) -> Result<(), ChaosError> {
    let group = &mut cluster.group;
    let directory = group.data_dir(victim);
    let copy = directory.with_extension("old");
    group.kill(victim).await?;
    let copied = Command::new("cp").arg("-a").args([&directory, &copy]).output().await;
    let copied = copied.map_err(ChaosError::system("copy a data directory"))?;
    if !copied.status.success() {
        return Err(ChaosError::tool("cp", String::from_utf8_lossy(&copied.stderr)));
    }
    group.restart_and_wait(victim, READY_LIMIT).await?;
    cluster.host.clock.sleep(COPY_AGE).await;
    group.kill(victim).await?;
    group.wipe(victim)?;
    fs::rename(&copy, &directory).map_err(ChaosError::system("restore an old data directory"))?;
    group.start_replica(victim)
}
