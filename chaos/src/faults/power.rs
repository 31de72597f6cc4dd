use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster};
use crate::{
    error::ChaosError,
    shim::{Damage, PowerCut, UnsyncedWrites},
};

/// The replicas that lose power.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, serde::Serialize, clap::ValueEnum)]
#[serde(rename_all = "kebab-case")]
pub enum PowerLossTarget {
    /// One random replica
    #[default]
    One,
    /// Two random replicas
    Two,
    /// All replicas simultaneously
    All,
}

/// Simulates power loss. Replicas keep their synced data and an arbitrary subset of their unsynced
/// writes.
pub struct PowerLoss {
    name: &'static str,
    who: PowerLossTarget,
    survivors: Option<UnsyncedWrites>,
    victims: Vec<usize>,
    /// The damage to each affected replica's files, filled in when the fault is healed.
    pub damage: Vec<Damage>,
}

impl PowerLoss {
    /// Creates a power loss fault in which the surviving unsynced writes are chosen at random.
    pub fn new(name: &'static str, who: PowerLossTarget) -> Self {
        Self { name, who, survivors: None, victims: Vec::new(), damage: Vec::new() }
    }

    /// Sets which unsynced writes survive, instead of choosing at random.
    #[must_use]
    pub fn surviving(self, survivors: UnsyncedWrites) -> Self {
        Self { survivors: Some(survivors), ..self }
    }

    /// Creates a power loss on one replica whose last writes reach the disk only partly, in whole
    /// sectors.
    pub fn torn_tail() -> Self {
        Self::new("torn-tail", PowerLossTarget::One).surviving(UnsyncedWrites::Some { sector: 512 })
    }

    /// Returns the indices of the replicas that lost power.
    pub fn victims(&self) -> &[usize] {
        &self.victims
    }
}

#[async_trait(?Send)]
impl Fault for PowerLoss {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let count = match self.who {
            PowerLossTarget::One => 1,
            PowerLossTarget::Two => 2,
            PowerLossTarget::All => cluster.group.len(),
        };
        let (leader, mut order) = cluster.leader_and_others().await?;
        order.insert(cluster.rng.below(order.len() + 1), leader);
        self.victims = cluster.running(&order);
        self.victims.truncate(count);
        if let Some(Err(why)) = self.victims.first().map(|&victim| cluster.controls(victim)) {
            return Ok(InjectOutcome::Skipped(why));
        }
        cluster.group.kill_together(&self.victims).await?;
        Ok(InjectOutcome::Injected(cluster.names(&self.victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        for &victim in &self.victims {
            let survivors = self.survivors.unwrap_or_else(|| UnsyncedWrites::draw(&cluster.rng));
            let Some(controls) = cluster.group.controls(victim) else { continue };
            let made = PowerCut::make(controls, &cluster.rng, survivors);
            let what = format!("simulate power loss on {}", cluster.group.name(victim));
            self.damage.push(made.map_err(ChaosError::system(what))?);
        }
        cluster.revive(&self.victims)?;
        let lost = self.damage.iter().any(|damage| damage.unsynced + damage.unsynced_names > 0);
        Ok(EffectCheck::when(
            lost,
            "any replica having unsynced data at the time of the power loss",
        ))
    }
}
