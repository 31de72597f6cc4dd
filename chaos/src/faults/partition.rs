use std::collections::BTreeSet;

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, elected_since};
use crate::{
    error::ChaosError,
    proc::links::{Effect, LinkEndpoint, Rule, RuleHits, RuleId, between, both_ways},
};

/// The set of network links that a partition affects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PartitionScope {
    /// Links between the leader and all other endpoints, including clients, nodes and the cloud.
    IsolateLeader,
    /// Links between a minority that includes the leader and the other replicas. Clients, nodes and
    /// the cloud reach both sides.
    LeaderInMinority,
    /// Links between replicas, cut so that each replica still reaches a majority. With fewer than
    /// five replicas, each replica reaches only one randomly chosen replica, the bridge. With five
    /// or more, each replica reaches its neighbors in a ring.
    Bridge,
    /// Links from the leader to the followers, in that direction only.
    LeaderOutbound,
    /// Links from the followers to the leader, in that direction only.
    LeaderInbound,
    /// Links between the leader and one follower.
    LeaderFollower,
    /// Links between clients and all replicas.
    Clients,
    /// Links between nodes and all replicas.
    Nodes,
    /// Links between all replicas and the cloud.
    Cloud,
    /// All links between replicas.
    Replicas,
    /// All network links.
    Everywhere,
}

impl PartitionScope {
    fn needs_cloud(self) -> bool {
        matches!(self, Self::Nodes | Self::Cloud)
    }

    /// Returns whether the partition separates the leader from the majority, forcing an election.
    fn forces_election(self) -> bool {
        matches!(self, Self::IsolateLeader | Self::LeaderInMinority)
    }

    fn routes(self, leader: usize, others: &[usize]) -> BTreeSet<(LinkEndpoint, LinkEndpoint)> {
        let count = others.len() + 1;
        let one = [LinkEndpoint::Replica(leader)];
        let rest = TestCluster::endpoints(others);
        let all: Vec<_> = one.iter().chain(&rest).copied().collect();
        let outside = [LinkEndpoint::Clients, LinkEndpoint::Nodes, LinkEndpoint::Cloud];
        match self {
            Self::IsolateLeader => {
                let endpoints: Vec<_> = rest.iter().chain(&outside).copied().collect();
                both_ways(&one, &endpoints)
            }
            Self::LeaderInMinority => {
                // The leader is cut off together with as many followers as still form a minority.
                let further = ((count - 1) / 2).saturating_sub(1);
                let (with, against) = rest.split_at(further);
                let minority: Vec<_> = one.iter().chain(with).copied().collect();
                both_ways(&minority, against)
            }
            Self::Bridge if count < 5 => {
                // The bridge is the one replica that stays connected to all others. It is a
                // follower, unless the leader is the only replica.
                let mut ends: Vec<_> = all.clone();
                ends.sort_unstable();
                let bridge = rest.last().copied().unwrap_or(LinkEndpoint::Replica(leader));
                ends.retain(|party| *party != bridge);
                both_ways(&ends, &ends)
            }
            Self::Bridge => ring(&all),
            Self::LeaderOutbound => between(&one, &rest),
            Self::LeaderInbound => between(&rest, &one),
            Self::LeaderFollower => both_ways(&one, rest.get(..1).unwrap_or(&[])),
            Self::Clients => both_ways(&[LinkEndpoint::Clients], &all),
            Self::Nodes => both_ways(&[LinkEndpoint::Nodes], &all),
            Self::Cloud => both_ways(&[LinkEndpoint::Cloud], &all),
            Self::Replicas => both_ways(&all, &all),
            Self::Everywhere => {
                let endpoints: Vec<_> = all.iter().chain(&outside).copied().collect();
                both_ways(&endpoints, &endpoints)
            }
        }
    }
}

/// Arranges the replicas in a ring, and returns the links to cut so that each replica reaches only
/// enough neighbors to form a majority.
fn ring(all: &[LinkEndpoint]) -> BTreeSet<(LinkEndpoint, LinkEndpoint)> {
    let reach = (all.len() / 2).div_ceil(2);
    let mut cut = BTreeSet::new();
    for (at, &from) in all.iter().enumerate() {
        for (to_at, &to) in all.iter().enumerate() {
            let apart = at.abs_diff(to_at);
            if apart.min(all.len() - apart) > reach {
                cut.insert((from, to));
            }
        }
    }
    cut
}

/// A network fault, which applies a proxy rule until it is healed.
pub(super) struct Partition {
    name: &'static str,
    scope: PartitionScope,
    effect: Effect,
    begun: Option<(RuleId, RuleHits, usize, u64)>,
}

impl Partition {
    /// Creates a fault that applies `effect` to all links in `scope`.
    pub(super) fn new(name: &'static str, scope: PartitionScope, effect: Effect) -> Self {
        Self { name, scope, effect, begun: None }
    }
}

#[async_trait(?Send)]
impl Fault for Partition {
    fn name(&self) -> String {
        self.name.to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        if self.scope.needs_cloud() && !cluster.has_cloud {
            return Ok(InjectOutcome::Skipped("this scenario has no cloud".to_owned()));
        }
        let (leader, mut others) = cluster.leader_and_others().await?;
        others.truncate(cluster.group.len() - 1);
        let term = cluster.group.view(leader).await.map_or(0, |view| view.term);
        let routes = self.scope.routes(leader, &others);
        let Some(links) = cluster.group.links() else {
            return Ok(InjectOutcome::Skipped("the group was started without proxies".to_owned()));
        };
        let targets = routes.iter().map(|(from, to)| format!("{from}>{to}")).collect();
        let (id, hits) = links.add(Rule { routes, effect: self.effect });
        self.begun = Some((id, hits, leader, term));
        Ok(InjectOutcome::Injected(targets))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some((id, hits, leader, term)) = self.begun.take() else {
            return Ok(EffectCheck::No("a network partition rule being installed".to_owned()));
        };
        let deposed =
            !self.scope.forces_election() || elected_since(cluster, &[leader], term).await;
        if let Some(links) = cluster.group.links() {
            links.remove(id);
        }
        if hits.count() == 0 {
            return Ok(EffectCheck::No(
                "any network traffic that matched the partition rule".to_owned(),
            ));
        }
        Ok(EffectCheck::when(
            deposed,
            "a new leader being elected on the majority side of the partition",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn cut(scope: PartitionScope, leader: usize, others: &[usize]) -> Vec<String> {
        let routes = scope.routes(leader, others);
        routes.iter().map(|(from, to)| format!("{from}>{to}")).collect()
    }

    #[test]
    fn each_network_partition_fault_cuts_only_the_expected_links_between_replicas() {
        assert_eq!(
            cut(PartitionScope::LeaderInMinority, 1, &[2, 0]),
            ["r1>r2", "r2>r1", "r2>r3", "r3>r2"]
        );
        assert_eq!(cut(PartitionScope::LeaderFollower, 1, &[2, 0]), ["r2>r3", "r3>r2"]);
        assert_eq!(cut(PartitionScope::LeaderOutbound, 0, &[1, 2]), ["r1>r2", "r1>r3"]);
        assert_eq!(cut(PartitionScope::LeaderInbound, 0, &[1, 2]), ["r2>r1", "r3>r1"]);
        assert_eq!(cut(PartitionScope::Bridge, 0, &[1, 2]), ["r1>r2", "r2>r1"]);
        assert_eq!(
            cut(PartitionScope::Cloud, 0, &[1]),
            ["r1>cloud", "r2>cloud", "cloud>r1", "cloud>r2"]
        );
        assert_eq!(cut(PartitionScope::IsolateLeader, 0, &[1, 2]).len(), 10);
        let five = cut(PartitionScope::LeaderInMinority, 0, &[1, 2, 3, 4]);
        assert_eq!(five.len(), 12, "two of five against three: {five:?}");
    }

    #[test]
    fn ring_partition_lets_every_replica_reach_a_majority() {
        for count in [5, 7, 9] {
            let all: Vec<_> = (0..count).map(LinkEndpoint::Replica).collect();
            let cut = ring(&all);
            for &one in &all {
                let sees = all.iter().filter(|&&other| !cut.contains(&(one, other))).count();
                assert!(sees > count / 2 && sees < count, "{sees} of {count}");
            }
        }
    }
}
