use std::{path::Path, time::Duration};

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::error::ChaosError;

/// Timeout for a restarted replica to become ready.
const LIMIT: Duration = Duration::from_secs(60);

/// Restarts the replicas one at a time with SIGTERM, waiting for each to become ready.
pub(super) struct RollingRestart;

#[async_trait(?Send)]
impl Fault for RollingRestart {
    fn name(&self) -> String {
        "rolling-restart".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let all: Vec<_> = cluster.indices().collect();
        for &index in &all {
            restart(cluster, index).await?;
        }
        Ok(InjectOutcome::Injected(cluster.names(&all)))
    }

    async fn heal(&mut self, _: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        // The fault always counts as effective, because `inject` waited for every replica to exit
        // and become ready again.
        Ok(EffectCheck::Yes)
    }
}

/// Runs a minority of followers on another build, and rolls them back when the fault is healed.
#[derive(Default)]
pub(super) struct TwoVersions {
    changed: Vec<usize>,
}

#[async_trait(?Send)]
impl Fault for TwoVersions {
    fn name(&self) -> String {
        "two-versions".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let Some(other) = cluster.other_program.clone() else {
            let why = "no second build is configured; pass one with --other-navarch";
            return Ok(InjectOutcome::Skipped(why.to_owned()));
        };
        let (_, others) = cluster.leader_and_others().await?;
        // Only a minority of the replicas switches to the other binary, so that both versions take
        // part in Raft voting.
        for &index in others.iter().take(cluster.group.len() / 2) {
            self.changed.push(index);
            change(cluster, index, &other).await?;
        }
        Ok(InjectOutcome::Injected(cluster.names(&self.changed)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let program = cluster.program.clone();
        for index in std::mem::take(&mut self.changed) {
            change(cluster, index, &program).await?;
        }
        Ok(EffectCheck::Yes)
    }
}

pub(super) async fn change(
    cluster: &mut TestCluster,
    index: usize,
    program: &Path,
) -> Result<(), ChaosError> {
    // The new binary takes effect only when the replica next starts.
    cluster.group.run_from(index, program);
    restart(cluster, index).await
}

/// Stops replica `index` with SIGTERM, restarts it, and waits until it is ready.
pub(super) async fn restart(cluster: &mut TestCluster, index: usize) -> Result<(), ChaosError> {
    cluster.group.terminate(index).await?;
    cluster.group.restart_and_wait(index, LIMIT).await
}
