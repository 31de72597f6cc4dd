use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::error::ChaosError;

/// Pauses the leader with SIGSTOP until a new leader is elected, then resumes it with SIGCONT while
/// it still considers itself leader.
#[derive(Default)]
pub(super) struct PauseLeader {
    leader: Option<(usize, u64)>,
}

#[async_trait(?Send)]
impl Fault for PauseLeader {
    fn name(&self) -> String {
        "pause-leader".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let leader = cluster.leader().await?;
        let term = cluster.group.view(leader).await.map_or(0, |view| view.term);
        cluster.group.pause(leader)?;
        self.leader = Some((leader, term));
        Ok(InjectOutcome::Injected(cluster.names(&[leader])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some((paused, term)) = self.leader.take() else {
            return Ok(EffectCheck::No("a paused leader".to_owned()));
        };
        let expected = "a new leader during the pause (the pause must outlast the leader's lease)";
        let seen = super::elected_since(cluster, &[paused], term).await;
        cluster.group.resume(paused)?;
        Ok(EffectCheck::when(seen, expected))
    }
}
