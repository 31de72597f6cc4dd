use std::{collections::BTreeMap, time::Duration};

use async_trait::async_trait;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, restart::restart};
use crate::{error::ChaosError, proc::http, wait::until};

/// Number of log entries between snapshots while the fault is active.
const EVERY: u64 = 50;

/// Prefix of the metric line that reports the last log index in a replica's newest snapshot.
const METRIC: &str = "navarch_raft_snapshot_index ";

/// Timeout for a metrics request, and for the first snapshot.
const LIMIT: Duration = Duration::from_secs(10);

/// Restarts each replica so that it writes a snapshot every 50 to 100 log entries. Healing restores
/// the default with another rolling restart.
#[derive(Default)]
pub(super) struct FrequentSnapshots {
    /// Maps each affected replica to the last log index in its first snapshot after the restart.
    baselines: BTreeMap<usize, u64>,
}

#[async_trait(?Send)]
impl Fault for FrequentSnapshots {
    fn name(&self) -> String {
        "frequent-snapshots".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let victims: Vec<_> = cluster.indices().collect();
        for &index in &victims {
            cluster.group.set_snapshot_every(index, Some(EVERY))?;
            self.baselines.insert(index, u64::MAX);
            let before = last_in_snapshot(cluster, index).await?;
            restart(cluster, index).await?;
            self.baselines.insert(index, first_after(cluster, index, before).await?);
        }
        Ok(InjectOutcome::Injected(cluster.names(&victims)))
    }

    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        let (baselines, mut written) = (std::mem::take(&mut self.baselines), true);
        // The snapshot interval is restored on all replicas before any is restarted, so that a
        // failed restart leaves no replica misconfigured.
        for (&index, first) in &baselines {
            let last = last_in_snapshot(cluster, index).await;
            written &= last.is_ok_and(|last| last > first.saturating_add(EVERY));
            cluster.group.set_snapshot_every(index, None)?;
        }
        for index in baselines.into_keys() {
            restart(cluster, index).await?;
        }
        Ok(EffectCheck::when(written, "each replica writing several snapshots during the fault"))
    }
}

/// Waits until a restarted replica has a snapshot past log index `before`, and returns the
/// snapshot's index. This snapshot serves only as a baseline: it is due immediately after the
/// restart, so it does not prove that the shortened snapshot interval works.
async fn first_after(cluster: &TestCluster, index: usize, before: u64) -> Result<u64, ChaosError> {
    until(&cluster.host, "a snapshot", LIMIT, || async {
        let last = last_in_snapshot(cluster, index).await.map_err(|error| error.to_string())?;
        if last > before {
            Ok(last)
        } else {
            Err(format!("the replica's newest snapshot ends at log index {last}"))
        }
    })
    .await
}

pub(super) async fn last_in_snapshot(
    cluster: &TestCluster,
    index: usize,
) -> Result<u64, ChaosError> {
    let address = cluster.group.address(index);
    let metric = http::get(&cluster.host, address, "/metrics", LIMIT).await.and_then(|answer| {
        let value = answer.body.lines().find_map(|line| line.strip_prefix(METRIC));
        let value = value.and_then(|value| value.trim().parse().ok());
        value.ok_or_else(|| format!("no `{METRIC}` in {} {}", answer.status, answer.body))
    });
    metric.map_err(|problem| ChaosError::Tool {
        program: cluster.group.name(index).to_owned(),
        problem,
    })
}
