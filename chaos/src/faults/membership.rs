use std::time::Duration;

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::error::ChaosError;

/// Timeout for a membership change.
const LIMIT: Duration = Duration::from_secs(60);

/// Wipes a follower's data directory. The follower rejoins as a new member when the fault is
/// healed.
#[derive(Default)]
pub(super) struct WipedReplica {
    victim: Option<usize>,
}

#[async_trait(?Send)]
impl Fault for WipedReplica {
    fn name(&self) -> String {
        "wiped-replica".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let (_, others) = cluster.leader_and_others().await?;
        let Some(&victim) = cluster.running(&others).first() else {
            return Ok(InjectOutcome::Skipped("no follower is running".to_owned()));
        };
        cluster.group.kill(victim).await?;
        cluster.group.wipe(victim)?;
        self.victim = Some(victim);
        Ok(InjectOutcome::Injected(cluster.names(&[victim])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(victim) = self.victim.take() else {
            return Ok(EffectCheck::No("a wiped replica".to_owned()));
        };
        rejoin(cluster, victim).await?;
        Ok(EffectCheck::Yes)
    }
}

/// Removes the wiped replica `victim` from the group and adds it again with a new ID.
pub(super) async fn rejoin(cluster: &mut TestCluster, victim: usize) -> Result<(), ChaosError> {
    cluster.group.remove_member(victim, LIMIT).await?;
    cluster.revive(&[victim])?;
    cluster.group.add_voter(victim, LIMIT).await
}

/// Adds a replica to the group, and removes it when the fault is healed.
#[derive(Default)]
pub(super) struct MembershipChange {
    joined: Option<usize>,
}

#[async_trait(?Send)]
impl Fault for MembershipChange {
    fn name(&self) -> String {
        "membership-change".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        if self.joined.is_some() {
            return Ok(InjectOutcome::Skipped(
                "the previously added replica has not been removed yet".to_owned(),
            ));
        }
        let index = cluster.group.start_another()?;
        self.joined = Some(index);
        cluster.group.add_voter(index, LIMIT).await?;
        Ok(InjectOutcome::Injected(cluster.names(&[index])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(index) = self.joined.take() else {
            return Ok(EffectCheck::No("an added replica".to_owned()));
        };
        cluster.group.remove_member(index, LIMIT).await?;
        cluster.group.retire_last();
        Ok(EffectCheck::Yes)
    }
}
