use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{ChangeLevel, GetLevel},
};
use navarch_proto::api;

use super::{EffectCheck, Fault, InjectOutcome, TestCluster, restart::change};
use crate::{checkers::states, error::ChaosError, evidence::group, record::Verdict};

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(10);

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
        if self.back { Some(cluster.program.clone()) } else { cluster.other_program.clone() }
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

/// If the newer build has another feature level, checks that raising it is refused, with the replica's
/// name in the error, while one replica runs the older release. Then upgrades that replica and raises
/// the level.
pub(super) struct RaiseLevel;

#[async_trait(?Send)]
impl Fault for RaiseLevel {
    fn name(&self) -> String {
        "raise-level".to_owned()
    }

    async fn inject(&mut self, cluster: &mut TestCluster) -> Result<InjectOutcome, ChaosError> {
        let Some(newer) = cluster.other_program.clone() else {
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
            expect_refusal(cluster, level, last).await;
        }
        restart_from(cluster, last, &newer).await?;
        for _ in level..highest {
            raise(&cluster.group.client()?)
                .await
                .map_err(ChaosError::call("raise the feature level"))?;
        }
        let all: Vec<_> = cluster.indices().collect();
        Ok(InjectOutcome::Injected(cluster.names(&all)))
    }

    async fn heal(&mut self, _: &mut TestCluster) -> Result<EffectCheck, ChaosError> {
        // The fault always counts as effective, because `inject` fails if the level does not rise.
        Ok(EffectCheck::Yes)
    }
}

/// Checks that the replica `older` keeps the group at `level`, and that the error names it.
async fn expect_refusal(cluster: &mut TestCluster, level: u32, older: usize) {
    let refused = raise(&cluster.group.client_of(0)).await;
    let name = format!("replica {}", cluster.group.name(older));
    if !matches!(&refused, Err(CallError::Refused { message, .. }) if message.contains(&name)) {
        cluster.violations.push(format!(
            "expected the raise to be refused because {name} supports only level {level}, \
             but got {refused:?}"
        ));
    }
}

/// Raises the feature level by one.
async fn raise(client: &Client) -> Result<(), CallError> {
    let request = api::ChangeLevelRequest {
        change: api::LevelChange::Raise.into(),
        ..api::ChangeLevelRequest::default()
    };
    client.call::<ChangeLevel>(request, &CallOptions::within(LIMIT)).await.map(drop)
}
