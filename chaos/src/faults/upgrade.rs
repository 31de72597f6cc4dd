use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use async_trait::async_trait;
use navarch_client::{
    CallError, CallOptions,
    rpc::{ChangeLevel, ListPools, PausePool},
};
use navarch_proto::api;

use super::{Begun, Fault, Seen, Stage, restart::change};
use crate::{checkers::states, error::ChaosError, evidence::group, record::Verdict};

/// Limit of one call.
const LIMIT: Duration = Duration::from_secs(10);
/// How long a pool is paused to use what is new in level 1.
const PAUSE_MS: u64 = 500;

/// One replica after the other goes to another build. While builds are mixed, their states are compared.
pub(super) struct Upgrade {
    /// Back to the build that the group began with.
    back: bool,
}

impl Upgrade {
    pub(super) fn new(back: bool) -> Self {
        Self { back }
    }

    fn program(&self, stage: &Stage) -> Option<PathBuf> {
        if self.back { Some(stage.program.clone()) } else { stage.other_program.clone() }
    }
}

#[async_trait(?Send)]
impl Fault for Upgrade {
    fn name(&self) -> String {
        if self.back { "downgrade" } else { "upgrade" }.to_owned()
    }

    async fn inject(&mut self, stage: &mut Stage) -> Result<Begun, ChaosError> {
        let Some(program) = self.program(stage) else {
            let why = "there is no build to upgrade to; `navarch-chaos upgrade` names two";
            return Ok(Begun::Skipped(why.to_owned()));
        };
        let all: Vec<_> = stage.indices().collect();
        for &index in &all {
            restart_from(stage, index, &program).await?;
        }
        Ok(Begun::Struck(stage.names(&all)))
    }

    async fn heal(&mut self, _: &mut Stage) -> Result<Seen, ChaosError> {
        // Each end and each return was waited for.
        Ok(Seen::Yes)
    }
}

/// Restarts a replica from another build, and compares what the replicas make of the same entries.
async fn restart_from(stage: &mut Stage, index: usize, program: &Path) -> Result<(), ChaosError> {
    change(stage, index, program).await?;
    let compared = states::check(&group::passing_states(&stage.host, &stage.group).await);
    if compared.verdict() != Verdict::Held {
        let name = stage.group.name(index);
        let what = format!("states after {name} runs {}: {compared:?}", program.display());
        stage.violations.push(what);
    }
    Ok(())
}

/// While one replica still runs the earlier release, what is new is asked for: it must be refused, and name the replica.
/// Then the last one is upgraded, the level raised, and the new thing used.
pub(super) struct RaiseLevel;

#[async_trait(?Send)]
impl Fault for RaiseLevel {
    fn name(&self) -> String {
        "raise-level".to_owned()
    }

    async fn inject(&mut self, stage: &mut Stage) -> Result<Begun, ChaosError> {
        let Some(newer) = stage.other_program.clone() else {
            let why = "there is no build to upgrade to; `navarch-chaos upgrade` names two";
            return Ok(Begun::Skipped(why.to_owned()));
        };
        let (last, older) = (stage.group.len() - 1, stage.program.clone());
        restart_from(stage, last, &older).await?;
        let refused = pause(stage).await;
        let name = stage.group.name(last).to_owned();
        let told = match &refused {
            Err(CallError::Refused { message, .. }) => message.contains(&format!("replica {name}")),
            _ => false,
        };
        if !told {
            let what =
                format!("a feature of level 1 beside {name}, which knows level 0: {refused:?}");
            stage.violations.push(what);
        }
        restart_from(stage, last, &newer).await?;
        let request = api::ChangeLevelRequest {
            change: api::LevelChange::Raise.into(),
            ..api::ChangeLevelRequest::default()
        };
        let client = stage.group.client()?;
        let raised = client.call::<ChangeLevel>(request, &CallOptions::within(LIMIT)).await;
        raised.map_err(ChaosError::call("raise the level"))?;
        pause(stage).await.map_err(ChaosError::call("pause a pool for a while"))?;
        let all: Vec<_> = stage.indices().collect();
        Ok(Begun::Struck(stage.names(&all)))
    }

    /// The pause must have ended by itself.
    async fn heal(&mut self, stage: &mut Stage) -> Result<Seen, ChaosError> {
        let client = stage.group.client()?;
        let resumed = crate::until(&stage.host, "the end of a pause", LIMIT, || async {
            let request = api::ListPoolsRequest {};
            let answer = client.call::<ListPools>(request, &CallOptions::within(LIMIT)).await;
            let pools = answer.map_err(|error| error.to_string())?.message.pools;
            if pools.iter().any(|pool| pool.paused) { Err(format!("{pools:?}")) } else { Ok(()) }
        });
        Ok(Seen::when(resumed.await.is_ok(), "a pause that ends by itself"))
    }
}

/// Pauses every pool for a moment, asked of the first replica, which runs the newer build.
async fn pause(stage: &Stage) -> Result<(), CallError> {
    let (client, options) = (stage.group.client_of(0), CallOptions::within(LIMIT));
    let pools = client.call::<ListPools>(api::ListPoolsRequest {}, &options).await?.message.pools;
    for pool in pools {
        let request = api::PausePoolRequest {
            name: pool.name,
            paused: true,
            reason: "a moment's rest".to_owned(),
            duration_ms: PAUSE_MS,
        };
        client.call::<PausePool>(request, &options).await?;
    }
    Ok(())
}
