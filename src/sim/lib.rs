//! Fleet simulator. A scenario defines a fleet, a timeline of steps and assertions, and a run
//! executes it.
//!
//! | file | contents |
//! |---|---|
//! | `scenario/` | a [`Scenario`]'s data types and parser, and the built-in scenarios |
//! | `world/` | simulated agents, clouds and hardware |
//! | `training/`, `losses` | training jobs, their failures, and the GPU-hours lost to them |
//! | `run`, `snapshot`, `verdicts` | runs a scenario, samples the fleet and evaluates assertions |
//! | `target` | the interface to the control plane under test |
//! | `replica` | an in-process control plane with the real API handlers |
//! | `scene/` | runs a scenario against that control plane, on a fake clock |
//! | `live/` | runs a scenario against a real group, in real time |
//! | `report/` | HTML and JSON reports |
//! | `swarm/` | the swarm test, which checks invariants in random scenarios of its own format |
//!
//! Fast mode never sleeps. The clock advances once all due work is done, all randomness comes from
//! the scenario's seed, and everything runs on one thread. The same file and seed therefore produce
//! the same event log.

mod error;
mod live;
mod losses;
mod replica;
mod report;
mod run;
mod scenario;
mod scene;
mod snapshot;
#[doc(hidden)]
pub mod swarm;
mod target;
mod training;
mod verdicts;
mod world;

use navarch_host::Spawner;
use tokio::{runtime, sync::oneshot};

use self::scene::Scene;
pub use self::{
    error::SimError,
    live::{LiveOptions, run_live},
    report::write as write_report,
    run::{ExecutedStep, Line, Mode, PoolSample, Run, Sample},
    scenario::{
        Scenario,
        built_in::{BuiltInScenario, shipped},
        read::{load, parse},
    },
    verdicts::Verdict,
};
#[doc(hidden)]
pub use self::{
    losses::{Cause, Losses},
    report::write_full as write_full_report,
    run::FullRun,
    scenario::trace::FaultChange,
    training::strategy::{spare_variants, variants},
    world::work::WorkTotals,
};

/// Runs a scenario on a fake clock, on a dedicated thread.
///
/// # Errors
///
/// Fails if the scenario cannot run to completion. A failed assertion is not an error.
pub async fn run_fast(scenario: Scenario, spawner: &dyn Spawner) -> Result<Run, SimError> {
    run_full(scenario, spawner).await.map(|full| full.run)
}

/// Like [`run_fast`], but also returns the cost accounting and job metrics.
#[doc(hidden)]
pub async fn run_full(scenario: Scenario, spawner: &dyn Spawner) -> Result<FullRun, SimError> {
    let (sender, receiver) = oneshot::channel();
    let body = move || {
        // The send fails only if the caller has canceled the run.
        let _ = sender.send(play_fast(&scenario));
    };
    spawner.thread("simulation", Box::new(body))?;
    receiver.await.unwrap_or(Err(SimError::Ended))
}

/// Runs a scenario on a runtime without timers, sockets or unrelated tasks, so that every wakeup
/// comes from the scenario.
fn play_fast(scenario: &Scenario) -> Result<FullRun, SimError> {
    let runtime = runtime::Builder::new_current_thread().build()?;
    runtime.block_on(async {
        let mut scene = Scene::start(scenario).await?;
        run::play(scenario, Mode::Fast, &mut scene).await
    })
}
