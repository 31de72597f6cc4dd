use std::path::PathBuf;

use clap::Args;

use crate::{
    error::ChaosError,
    faults::WorkInProgress,
    host::Host,
    proc::{GroupOptions, named_program},
    record::{Injection, LoadPoint},
    runs::Build,
    scenario::{Load, Scenario, ScenarioRun, SuiteContext, SuiteReport, perform},
};

/// The embedded scenario file that upgrades a group while it launches and terminates instances.
const SCENARIO: &str = include_str!("../../scenarios/upgrade.yaml");
/// The client load for the upgrade scenario that tests API writes and launches no instances.
const LOAD: Load = Load { clients: 8, registers: 1 };

/// Options for `navarch-chaos upgrade`.
#[derive(Clone, Debug, Args)]
pub struct UpgradeOptions {
    /// The binary of the release to upgrade from
    #[arg(long, value_name = "FILE", value_parser = named_program)]
    pub from: PathBuf,
    /// Directory to write a run record to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
}

/// Performs rolling upgrades of two groups: one that launches and terminates instances, and one
/// under client writes. No call may fail.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn upgrade(
    host: &Host,
    group: GroupOptions,
    options: UpgradeOptions,
) -> Result<SuiteReport, ChaosError> {
    let machines = Scenario::parse(SCENARIO);
    let machines = machines
        .map_err(|problem| ChaosError::Scenario { file: "upgrade.yaml".to_owned(), problem })?;
    let build = Build::of(&group.program).await;
    let other_program = Some(group.program.clone());
    let context = SuiteContext {
        group: GroupOptions { program: options.from.clone(), ..group },
        other_program,
        shim: Err("this run does not inject disk or clock faults".to_owned()),
    };
    let mut report = SuiteReport::default();
    for scenario in [clients(&machines), machines] {
        let outcome = perform(host, &context, &scenario, scenario.seed).await?;
        report.violations.extend(problems(&outcome));
        if let Some(directory) = &options.record {
            let command = format!("navarch-chaos upgrade --from {}", options.from.display());
            outcome.record(command, &build).save(directory)?;
        }
        report.performances.push(outcome);
    }
    Ok(report)
}

/// Returns a copy of the upgrade scenario `machines` that runs client writes instead of launching
/// instances. The `work-in-progress` step is omitted, because there are no nodes to repair.
fn clients(machines: &Scenario) -> Scenario {
    let mut scenario = machines.clone();
    scenario.name = "upgrade-under-writes".to_owned();
    (scenario.machines, scenario.load) = (None, Some(LOAD));
    scenario.steps.retain(|step| step.fault != WorkInProgress::NAME);
    scenario
}

fn problems(outcome: &ScenarioRun) -> Vec<String> {
    let mut problems = outcome.violations.clone();
    let sum = |count: fn(&LoadPoint) -> u64| outcome.load.iter().map(count).sum::<u64>();
    let (failed, acknowledged) = (sum(|point| point.failed), sum(|point| point.acknowledged));
    if failed > 0 || acknowledged == 0 {
        problems.push(format!("{failed} calls failed, {acknowledged} were acknowledged"));
    }
    let untried = outcome.faults.iter().filter(|fault| fault.injection != Injection::Injected);
    let untried = untried.map(|fault| format!("{} was not injected: {}", fault.fault, fault.why));
    problems.extend(untried);
    problems.into_iter().map(|what| format!("{}: {what}", outcome.name)).collect()
}
