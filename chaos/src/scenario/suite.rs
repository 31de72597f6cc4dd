use std::{path::PathBuf, time::Duration};

use clap::Args;
use serde::Serialize;

use super::{Scenario, ScenarioRun, SuiteContext, perform};
use crate::{
    error::ChaosError,
    faults::catalog::LEADER_IN_MINORITY,
    host::Host,
    proc::{GroupOptions, named_program},
    record::Injection,
    report::Report,
    runs::Build,
    shim::Shim,
};

/// Estimated time that a scenario needs for startup, recovery and checks. Used to decide which
/// scenarios fit within `--all-within`.
const OVERHEAD: Duration = Duration::from_secs(15);

/// Options for `navarch-chaos scenario`.
#[derive(Clone, Debug, Args)]
pub struct ScenarioOptions {
    /// Scenario files
    #[arg(required = true, value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// Seed for random choices [default: the seed in each file]
    #[arg(long)]
    pub seed: Option<u64>,
    /// Skip and report scenarios that would not finish within this total time
    #[arg(long, value_name = "DURATION", value_parser = super::suite::duration)]
    pub all_within: Option<Duration>,
    /// Directory to write run records to, for `navarch-chaos report`
    #[arg(long, value_name = "DIR")]
    pub record: Option<PathBuf>,
    /// A newer build of the binary, for mixed-version groups
    #[arg(long, value_name = "FILE", value_parser = named_program)]
    pub other_navarch: Option<PathBuf>,
}

/// The results of `navarch-chaos scenario`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct SuiteReport {
    /// The results of each scenario that ran.
    pub performances: Vec<ScenarioRun>,
    /// The skipped scenarios, with reasons.
    pub left_out: Vec<String>,
    /// The violations from all scenarios.
    pub violations: Vec<String>,
}

/// Runs scenarios sequentially.
///
/// # Errors
///
/// Fails if a scenario cannot be read or run.
pub async fn suite(
    host: &Host,
    group: GroupOptions,
    options: ScenarioOptions,
) -> Result<SuiteReport, ChaosError> {
    let mut scenarios = Vec::new();
    for file in &options.files {
        scenarios.push((file, Scenario::read(file)?));
    }
    // Every suite must partition the leader into a minority at least once. Scenarios with that
    // fault run first, so that the time limit does not skip them.
    scenarios.sort_by_key(|(_, scenario)| !has_the_main_fault(scenario));
    let (build, shim) = (Build::of(&group.program).await, Shim::build().await?);
    if let Err(why) = &shim {
        eprintln!("SKIPPED: disk and clock faults: {why}");
    }
    let context = SuiteContext { group, other_program: options.other_navarch.clone(), shim };
    let (start, mut report) = (host.clock.now(), SuiteReport::default());
    for (file, scenario) in &scenarios {
        let end = host.clock.now().since(start) + scenario.length + OVERHEAD;
        if let Some(limit) = options.all_within.filter(|limit| end > *limit) {
            let name = &scenario.name;
            report.left_out.push(format!("{name}: the scenario would not finish within {limit:?}"));
            continue;
        }
        let seed = options.seed.unwrap_or(scenario.seed);
        let outcome = perform(host, &context, scenario, seed).await?;
        print_summary(&outcome);
        if let Some(directory) = &options.record {
            let command = format!("navarch-chaos scenario {} --seed {seed}", file.display());
            outcome.record(command, &build).save(directory)?;
        }
        let name = &scenario.name;
        let line = outcome.violations.iter().map(|line| format!("{name} (seed {seed}): {line}"));
        report.violations.extend(line);
        report.performances.push(outcome);
    }
    if report.performances.is_empty() {
        let what = format!("no scenario was run: {}", report.left_out.join("; "));
        report.violations.push(what);
    }
    Ok(report)
}

fn has_the_main_fault(scenario: &Scenario) -> bool {
    let drawn = scenario.random.iter().flat_map(|draws| &draws.faults);
    let all = scenario.steps.iter().map(|step| &step.fault).chain(drawn);
    all.into_iter().any(|fault| fault == LEADER_IN_MINORITY)
}

/// Prints a scenario's summary to stderr, keeping stdout for the report.
fn print_summary(outcome: &ScenarioRun) {
    let ScenarioRun { name, took_ms, violations, .. } = outcome;
    let [injected, skipped, indeterminate] = outcome.injections();
    eprintln!(
        "{name}: {injected} faults injected, {skipped} skipped, {indeterminate} indeterminate, {} violations, {:.0} s",
        violations.len(),
        Duration::from_millis(*took_ms).as_secs_f64()
    );
    for fault in &outcome.faults {
        match fault.injection {
            Injection::Injected => {}
            Injection::Skipped => eprintln!("  SKIPPED: {name}: {}: {}", fault.fault, fault.why),
            Injection::Indeterminate => eprintln!("  INDETERMINATE {}: {}", fault.fault, fault.why),
        }
    }
}

pub(super) fn duration(text: &str) -> Result<Duration, String> {
    navarch_config::parse_duration(text).map_err(|error| error.to_string())
}

impl Report for SuiteReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let heads =
            ["scenario", "seed", "took", "injected", "skipped", "indeterminate", "held", "writes"];
        let mut rows = vec![heads.map(str::to_owned).to_vec()];
        for outcome in &self.performances {
            let [injected, skipped, indeterminate] = outcome.injections();
            let writes: u64 = outcome.load.iter().map(|point| point.acknowledged).sum();
            rows.push(vec![
                outcome.name.clone(),
                outcome.seed.to_string(),
                format!("{:.0} s", Duration::from_millis(outcome.took_ms).as_secs_f64()),
                injected.to_string(),
                skipped.to_string(),
                indeterminate.to_string(),
                format!("{} of {}", outcome.held(), outcome.invariants.len()),
                writes.to_string(),
            ]);
        }
        rows.extend(self.left_out.iter().map(|line| vec![format!("LEFT OUT  {line}")]));
        rows
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
