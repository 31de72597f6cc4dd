use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::error::ChaosError;

/// The replicas that a fault targets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, strum::IntoStaticStr)]
#[strum(serialize_all = "kebab-case")]
pub enum KillTarget {
    /// The current leader.
    Leader,
    /// One random follower.
    Follower,
    /// The leader and enough followers to form a majority.
    Majority,
    /// All replicas.
    All,
}

impl KillTarget {
    /// Returns the suffix that names this target in a fault's name.
    pub fn word(self) -> &'static str {
        self.into()
    }

    /// Returns the indices of the running replicas that match this target.
    pub(super) async fn of(self, cluster: &TestCluster) -> Result<Vec<usize>, ChaosError> {
        if self == Self::All {
            return Ok(cluster.running(&cluster.indices().collect::<Vec<_>>()));
        }
        let (leader, others) = cluster.leader_and_others().await?;
        let victims = match self {
            Self::Leader | Self::All => vec![leader],
            Self::Follower => others.into_iter().take(1).collect(),
            Self::Majority => {
                let further = others.into_iter().take(cluster.group.len() / 2);
                std::iter::once(leader).chain(further).collect()
            }
        };
        Ok(cluster.running(&victims))
    }
}

/// Kills replicas with SIGKILL, and restarts them when healed.
pub(super) struct Kill {
    target: KillTarget,
    victims: Vec<usize>,
}

impl Kill {
    pub(super) fn new(target: KillTarget) -> Self {
        Self { target, victims: Vec::new() }
    }
}

#[async_trait(?Send)]
impl Fault for Kill {
    fn name(&self) -> String {
        format!("kill-{}", self.target.word())
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        self.victims = self.target.of(cluster).await?;
        // The fault always counts as effective, because this waits for the processes to exit.
        cluster.group.kill_together(&self.victims).await?;
        Ok(InjectOutcome::Injected(cluster.names(&self.victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        cluster.revive(&self.victims)?;
        Ok(EffectCheck::when(!self.victims.is_empty(), "any running replica that could be killed"))
    }
}
