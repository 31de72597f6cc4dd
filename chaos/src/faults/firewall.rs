use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, KillTarget, TestCluster};
use crate::{
    error::ChaosError,
    proc::links::{Effect, LinkEndpoint, Rule, RuleHits, RuleId, between},
};

/// Filters the connections that replicas and clients open to one replica. Its own calls work.
pub(super) struct Firewall {
    name: &'static str,
    largest_bytes: usize,
    target: KillTarget,
    rule: Option<(RuleId, RuleHits)>,
}

impl Firewall {
    pub(super) fn blocking(target: KillTarget) -> Self {
        Self { name: "inbound-blocked", largest_bytes: 0, target, rule: None }
    }

    pub(super) fn dropping_large_packets(target: KillTarget) -> Self {
        Self { name: "large-packets-dropped", largest_bytes: 1_400, target, rule: None }
    }
}

#[async_trait(?Send)]
impl Fault for Firewall {
    fn name(&self) -> String {
        format!("{}-{}", self.name, self.target.word())
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let victims = self.target.of(cluster).await?;
        let callers: Vec<_> =
            cluster.indices().map(LinkEndpoint::Replica).chain([LinkEndpoint::Clients]).collect();
        let routes = between(&callers, &TestCluster::endpoints(&victims));
        let rule = Rule { routes, effect: Effect::Firewall(self.largest_bytes) };
        self.rule = cluster.group.links().map(|links| links.add(rule));
        Ok(InjectOutcome::Injected(cluster.names(&victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(((id, hits), links)) = self.rule.take().zip(cluster.group.links()) else {
            return Ok(EffectCheck::No("a firewall rule being installed".to_owned()));
        };
        links.remove(id);
        Ok(EffectCheck::when(hits.count() > 0, "any traffic at the firewall"))
    }
}
