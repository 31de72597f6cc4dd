//! Fleet simulator. A scenario defines a fleet, a timeline of steps and assertions, and a run
//! executes it.
//!
//! | file | contents |
//! |---|---|
//! | `read/` | parses a file into a [`Scenario`] and reports every error with its position |
//! | `scenario`, `configuration`, `step`, `assertion` | the scenario's data types |
//! | `built_in` | the built-in scenarios |
//! | `target` | the interface to the control plane under test |
//! | `scene/`, `acts` | an in-process, single-replica control plane on a fake clock |
//! | `cloud`, `cost_report` | simulated providers and their cost records |
//! | `agents` | simulated agents |
//! | `run`, `snapshot`, `verdicts` | runs a scenario, samples the fleet and evaluates assertions |
//! | `training/` | training jobs, random or recorded failures, and the GPU-hours lost to them |
//! | `spare_invariants` | invariants for spares that are checked in every run |
//! | `live/` | runs a scenario against a real group, in real time |
//! | `report/` | HTML and JSON reports |
//!
//! Fast mode never sleeps. The clock advances once all due work is done, all randomness comes from
//! the scenario's seed, and everything runs on one thread. The same file and seed therefore produce
//! the same event log.

mod acts;
mod agents;
mod assertion;
mod built_in;
mod cloud;
mod configuration;
mod cost_report;
mod error;
mod live;
mod read;
mod report;
mod run;
mod scenario;
mod scene;
mod snapshot;
mod spare_invariants;
mod step;
mod target;
mod training;
mod verdicts;

use navarch_host::Spawner;
use tokio::{runtime, sync::oneshot};

use self::scene::Scene;
#[allow(deprecated, reason = "released name")]
pub use self::{built_in::Shipped, run::Done};
pub use self::{
    built_in::{BuiltInScenario, shipped},
    error::SimError,
    live::{LiveOptions, run_live},
    read::{load, parse},
    report::write as write_report,
    run::{ExecutedStep, Line, Mode, PoolSample, Run, Sample},
    scenario::Scenario,
    verdicts::Verdict,
};
#[doc(hidden)]
pub use self::{
    report::write_full as write_full_report,
    run::FullRun,
    training::{
        losses::{Cause, Losses},
        strategy::{spare_variants, variants},
    },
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
