use std::time::Duration;

use async_trait::async_trait;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use navarch_client::rpc::RegisterNode;
use navarch_proto::api::RegisterNodeRequest;

use super::{
    EffectCheck, Fault, InjectOutcome, TestCluster, restart::restart, snapshots::last_in_snapshot,
};
use crate::{
    error::ChaosError,
    node_calls::call,
    proc::links::{Effect, Rule, RuleId, between},
    wait::until,
};

/// More entries than a replica keeps behind its snapshot.
const ENTRIES: usize = 13_000;
const SNAPSHOT_EVERY: u64 = 1_000;
/// How long the transfer takes: longer than a minute, so that a fixed timeout would show.
const TRANSFER_SECONDS: u64 = 70;
/// The timeout for the snapshot's arrival. A new leader sends it again from the start.
const LIMIT: Duration = Duration::from_secs(3 * TRANSFER_SECONDS);

/// Makes a follower fall so far behind that it needs a snapshot, and slows the links to it. The fault
/// registers nodes of its own, so it cannot run beside a workload that checks for such data.
#[derive(Default)]
pub(super) struct SlowSnapshot {
    /// The follower, the last index in its own snapshot, and the rule that slows its links.
    slowed: Option<(usize, u64, RuleId)>,
}

#[async_trait(?Send)]
impl Fault for SlowSnapshot {
    fn name(&self) -> String {
        "slow-snapshot".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let (leader, mut senders) = cluster.leader_and_others().await?;
        let Some(victim) = senders.pop().filter(|_| cluster.group.links().is_some()) else {
            return Ok(InjectOutcome::Skipped("there is no follower behind a proxy".to_owned()));
        };
        senders.push(leader);
        for &index in &senders {
            cluster.group.set_snapshot_every(index, Some(SNAPSHOT_EVERY))?;
            restart(cluster, index).await?;
        }
        let before = last_in_snapshot(cluster, victim).await?;
        cluster.group.kill(victim).await?;
        let client = cluster.group.client()?;
        let register = |number| {
            let request =
                RegisterNodeRequest { node_id: format!("filler-{number}"), ..Default::default() };
            call::<RegisterNode>(&client, "register a node", request)
        };
        stream::iter(0..ENTRIES)
            .map(register)
            .buffer_unordered(32)
            .map_ok(drop)
            .try_collect::<()>()
            .await?;
        let rate = Effect::Rate((snapshot_bytes(cluster, leader) / TRANSFER_SECONDS).max(1_024));
        let routes = between(&TestCluster::endpoints(&senders), &TestCluster::endpoints(&[victim]));
        let rule = cluster.group.links().map(|links| links.add(Rule { routes, effect: rate }).0);
        self.slowed = rule.map(|rule| (victim, before, rule));
        cluster.revive(&[victim])?;
        let arrived = until(&cluster.host, "the snapshot's arrival", LIMIT, || async {
            let last =
                last_in_snapshot(cluster, victim).await.map_err(|error| error.to_string())?;
            (last > before).then_some(()).ok_or_else(|| "it has not arrived".to_owned())
        });
        if let Err(error) = arrived.await {
            cluster.violations.push(format!("over a slow link: {error}"));
        }
        Ok(InjectOutcome::Injected(cluster.names(&[victim])))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let Some(((victim, before, rule), links)) = self.slowed.take().zip(cluster.group.links())
        else {
            return Ok(EffectCheck::No("a slow link".to_owned()));
        };
        links.remove(rule);
        cluster.indices().try_for_each(|index| cluster.group.set_snapshot_every(index, None))?;
        cluster.group.wait_ready(victim, LIMIT).await?;
        let is_installed = last_in_snapshot(cluster, victim).await? > before;
        Ok(EffectCheck::when(is_installed, "a follower that needed a snapshot"))
    }
}

/// Returns the size of a replica's largest snapshot file.
fn snapshot_bytes(cluster: &TestCluster, index: usize) -> u64 {
    let files = std::fs::read_dir(cluster.group.data_dir(index).join("snapshots"));
    let sizes =
        files.into_iter().flatten().filter_map(|file| Some(file.ok()?.metadata().ok()?.len()));
    sizes.max().unwrap_or(0)
}
