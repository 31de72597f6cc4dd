use std::{
    fs,
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{ApplyFleet, ChangeLevel, GetLevel, ListPools, PausePool},
};
use navarch_proto::api;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, restart::change};
use crate::{checkers::states, error::ChaosError, evidence::group, record::Verdict};

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(10);
/// How long the test pauses pools. A pause with a duration requires feature level 1, so it shows
/// whether that level is active.
const PAUSE_MS: u64 = 500;

/// Performs a rolling upgrade or downgrade, and compares replica states while the builds are mixed.
pub(super) struct Upgrade {
    /// Whether to roll back to the previous build.
    back: bool,
}

impl Upgrade {
    pub(super) fn new(back: bool) -> Self {
        Self { back }
    }

    fn program(&self, cluster: &TestCluster) -> Option<PathBuf> {
        if self.back {
            Some(cluster.program.clone())
        } else {
            cluster.other_programs.first().cloned()
        }
    }
}

#[async_trait(?Send)]
impl Fault for Upgrade {
    fn name(&self) -> String {
        if self.back { "downgrade" } else { "upgrade" }.to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let Some(program) = self.program(cluster) else {
            let why = "no build to upgrade to; use `navarch-chaos upgrade` with two builds";
            return Ok(InjectOutcome::Skipped(why.to_owned()));
        };
        let all: Vec<_> = cluster.indices().collect();
        for &index in &all {
            restart_from(cluster, index, &program).await?;
        }
        Ok(InjectOutcome::Injected(cluster.names(&all)))
    }

    async fn heal(&mut self, _: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        // The fault always counts as effective, because `inject` waited for every replica to exit
        // and become ready again.
        Ok(EffectCheck::Yes)
    }
}

/// Restarts a replica on another build and checks that all replicas still compute the same state.
async fn restart_from(
    cluster: &mut TestCluster,
    index: usize,
    program: &Path,
) -> Result<(), ChaosError> {
    change(cluster, index, program).await?;
    let compared = states::check(&group::sample_states(&cluster.host, &cluster.group).await);
    if compared.verdict() != Verdict::Held {
        let name = cluster.group.name(index);
        let what = format!(
            "replica states did not match after {name} switched to {}: {compared:?}",
            program.display()
        );
        cluster.violations.push(what);
    }
    Ok(())
}

/// Checks that a new feature is rejected, with the replica's name in the error, while one replica
/// runs the older release. Then upgrades that replica, raises the feature level and uses the
/// feature. Later upgrades go to the next build.
pub(super) struct RaiseLevel;

#[async_trait(?Send)]
impl Fault for RaiseLevel {
    fn name(&self) -> String {
        "raise-level".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let Some(newer) = cluster.other_programs.first().cloned() else {
            let why = "no build to upgrade to; use `navarch-chaos upgrade` with two builds";
            return Ok(InjectOutcome::Skipped(why.to_owned()));
        };
        let (last, older) = (cluster.group.len() - 1, cluster.program.clone());
        restart_from(cluster, last, &older).await?;
        let (client, options) = (cluster.group.client_of(0), CallOptions::within(LIMIT));
        let answer = client.call::<GetLevel>(api::GetLevelRequest::default(), &options).await;
        let api::GetLevelResponse { level, replicas, .. } =
            answer.map_err(ChaosError::call("read the feature level"))?.message;
        let highest = replicas.iter().map(|one| one.highest_level).max().unwrap_or(level);
        if level < highest {
            expect_refusal(cluster, level, last).await?;
        }
        restart_from(cluster, last, &newer).await?;
        for _ in level..highest {
            raise(&cluster.group.client()?)
                .await
                .map_err(ChaosError::call("raise the feature level"))?;
        }
        cluster.program = cluster.other_programs.remove(0);
        // Without a cloud, the pools are the registers of the write workload, and must not change.
        if cluster.has_cloud {
            pause(cluster).await.map_err(ChaosError::call("pause a pool temporarily"))?;
        }
        if cluster.has_cloud && highest >= 2 {
            set_boot_timeout(cluster).await?.map_err(ChaosError::call("set the boot timeout"))?;
        }
        let all: Vec<_> = cluster.indices().collect();
        Ok(InjectOutcome::Injected(cluster.names(&all)))
    }

    /// Checks that the pools that `inject` paused for a limited time have resumed automatically.
    async fn heal(&mut self, cluster: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        if !cluster.has_cloud {
            return Ok(EffectCheck::Yes);
        }
        let client = cluster.group.client()?;
        let resumed = crate::until(&cluster.host, "expiry of the pool pause", LIMIT, || async {
            let request = api::ListPoolsRequest {};
            let answer = client.call::<ListPools>(request, &CallOptions::within(LIMIT)).await;
            let pools = answer.map_err(|error| error.to_string())?.message.pools;
            if pools.iter().any(|pool| pool.paused) { Err(format!("{pools:?}")) } else { Ok(()) }
        });
        Ok(EffectCheck::when(
            resumed.await.is_ok(),
            "the pool's temporary pause expiring automatically",
        ))
    }
}

/// Checks that the replica `older` keeps the group at `level`, and that the error names it.
async fn expect_refusal(
    cluster: &mut TestCluster,
    level: u32,
    older: usize,
) -> Result<(), ChaosError> {
    let refused = match level {
        0 if cluster.has_cloud => pause(cluster).await,
        1 if cluster.has_cloud => set_boot_timeout(cluster).await?,
        _ => raise(&cluster.group.client_of(0)).await,
    };
    let name = format!("replica {}", cluster.group.name(older));
    if !matches!(&refused, Err(CallError::Refused { message, .. }) if message.contains(&name)) {
        cluster.violations.push(format!(
            "expected a newer feature to be rejected because {name} supports only level {level}, \
             but got {refused:?}"
        ));
    }
    Ok(())
}

/// Raises the feature level by one.
async fn raise(client: &Client) -> Result<(), CallError> {
    let request = api::ChangeLevelRequest {
        change: api::LevelChange::Raise.into(),
        ..api::ChangeLevelRequest::default()
    };
    client.call::<ChangeLevel>(request, &CallOptions::within(LIMIT)).await.map(drop)
}

/// Pauses every pool for a limited time, which requires feature level 1. The requests go to the
/// first replica, which runs the newer build.
async fn pause(cluster: &TestCluster) -> Result<(), CallError> {
    let (client, options) = (cluster.group.client_of(0), CallOptions::within(LIMIT));
    let pools = client.call::<ListPools>(api::ListPoolsRequest {}, &options).await?.message.pools;
    for pool in pools {
        let request = api::PausePoolRequest {
            name: pool.name,
            paused: true,
            reason: "timed pause test".to_owned(),
            duration_ms: PAUSE_MS,
        };
        client.call::<PausePool>(request, &options).await?;
    }
    Ok(())
}

/// Sends the first replica the group's configuration with a boot timeout added, which requires
/// feature level 2. Returns the result of the call.
async fn set_boot_timeout(cluster: &TestCluster) -> Result<Result<(), CallError>, ChaosError> {
    let path = cluster.group.directory().join(format!("{}.yaml", cluster.group.name(0)));
    let text = fs::read_to_string(&path);
    let text = text.map_err(ChaosError::system(format!("read {}", path.display())))?;
    let yaml = text.replace("instance_manager: {", "instance_manager: {boot_timeout: 1h, ");
    let request = api::ApplyFleetRequest { yaml, ..api::ApplyFleetRequest::default() };
    let (client, options) = (cluster.group.client_of(0), CallOptions::within(LIMIT));
    Ok(client.call::<ApplyFleet>(request, &options).await.map(drop))
}
