//! Runs a scenario against a real group in real time, using real agent and operator API calls.
//!
//! | file | contents |
//! |---|---|
//! | `options` | the target group and run options |
//! | `operator` | operator API calls |
//! | `existing_resources` | protects the group's existing resources from a scenario |
//! | `configuration` | adapts the scenario's configuration for the group |
//! | `clouds` | an in-process fake cloud with agents for each provider |
//! | `scene`, `acts` | the group, clouds and agents as a simulation target |
//! | `cleanup` | cleanup after a run |

mod acts;
mod cleanup;
mod clouds;
mod configuration;
mod existing_resources;
mod operator;
mod options;
mod scene;

pub use self::options::LiveOptions;
use self::{clouds::Clouds, configuration::Applied, operator::Operator, scene::LiveScene};
use super::{
    error::SimError,
    run::{Mode, Run, play},
    scenario::Scenario,
};

/// Runs a scenario against a running replica group. Afterward, removes the scenario's resources
/// unless the replica group is temporary.
///
/// # Errors
///
/// Fails if the replica group already has a fleet or the scenario cannot run to completion. A
/// failed assertion is not an error.
pub async fn run_live(scenario: &Scenario, options: &LiveOptions) -> Result<Run, SimError> {
    let operator = Operator::new(options)?;
    let clouds = Clouds::start(scenario, options).await?;
    let run = on(&operator, &clouds, scenario, options).await;
    clouds.stop().await;
    run
}

async fn on(
    operator: &Operator,
    clouds: &Clouds,
    scenario: &Scenario,
    options: &LiveOptions,
) -> Result<Run, SimError> {
    let first = Applied::new(&scenario.config, clouds.urls());
    let found = existing_resources::ExistingResources::of(operator).await?;
    if found.check(options.force)? {
        let left = Applied::new(found.configuration(scenario)?, clouds.urls());
        options.report_progress("removing the resources left by an earlier run");
        cleanup::clear(operator, &left, options).await?;
    }
    let mut scene = match LiveScene::open(operator, clouds, scenario, options).await {
        Ok(scene) => scene,
        Err(error) => {
            // The replica group may have applied the configuration despite the error, and would
            // then launch machines.
            if error.may_have_succeeded() {
                clean_up(operator, &first, options).await;
            }
            return Err(error);
        }
    };
    let run = play(scenario, Mode::Live, &mut scene).await;
    clean_up(operator, scene.applied(), options).await;
    run.map(|full| full.run)
}

/// Removes the scenario's resources. A cleanup failure is only reported, so that it does not
/// replace the scenario's result.
async fn clean_up(operator: &Operator, applied: &Applied, options: &LiveOptions) {
    if options.ends_with_run {
        return;
    }
    options.report_progress("removing the scenario's pools and machines");
    if let Err(error) = cleanup::clear(operator, applied, options).await {
        options.report_progress(&format!(
            "cleanup failed: {error}; run this scenario again with --live --force, which first \
             removes the remaining resources"
        ));
    }
}
