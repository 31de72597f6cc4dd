use std::path::PathBuf;

use clap::{Args, value_parser};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_host::FileLimit;
use navarch_sim::swarm::{Coverage, Scenario, Swarm, SwarmError, Violation};
use serde_json::{Map, json};

use crate::{
    failure::Failure, file_argument::read_limited, invocation::Invocation, output::message,
};

/// With this many seeds or more, a run must cover every case of the safety rules that decide
/// whether a node operation may proceed.
const SEEDS_FOR_COVERAGE: u32 = 2_000;
const SCENARIO_LIMIT: FileLimit = FileLimit::mib(4, "remove some of the scenario's events");

/// `navarch sim swarm`
#[derive(Clone, Debug, Args)]
pub(crate) struct SwarmArguments {
    /// Number of seeds to run; with 2000 or more, the run must cover every case in the table of
    /// safety rules
    #[arg(long, value_name = "N", default_value_t = 100, value_parser = value_parser!(u32).range(1..))]
    seeds: u32,
    /// Random seed of the first simulation
    #[arg(long, value_name = "N", default_value_t = 0)]
    first: u32,
    /// Feature level to simulate, at least 4
    #[arg(
        long,
        value_name = "LEVEL",
        default_value_t = HIGHEST_LEVEL,
        value_parser = value_parser!(u32).range(..=i64::from(HIGHEST_LEVEL))
    )]
    level: u32,
    /// Run the scenario that a failed run printed, and show its event log
    #[arg(long, value_name = "FILE", conflicts_with_all = ["seeds", "first", "level"])]
    replay: Option<PathBuf>,
}

#[derive(Default)]
struct Summary {
    violations: Vec<(u64, Violation)>,
    /// The first scenario that failed, minimized by dropping events.
    scenario: Option<String>,
    coverage: Coverage,
}

impl SwarmArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        if let Some(file) = &self.replay {
            let (name, text) = read_limited(file, SCENARIO_LIMIT)?;
            let scenario = Scenario::from_yaml(&text)
                .map_err(|error| Failure::usage(format!("{name}: {error}")))?;
            return replay(scenario, invocation).await;
        }
        let seeds = self.seeds;
        let Summary { violations, scenario, coverage } =
            compute(invocation, move || self.run_seeds()).await?;
        let cells: Vec<_> = coverage.cells().collect();
        let unreached: Vec<_> =
            cells.iter().filter(|(_, runs)| *runs == 0).map(|(name, _)| name.as_str()).collect();
        let failed = violations.len();
        let mut text = format!("# {failed} of {seeds} seeds failed");
        let (reached, all) = (cells.len() - unreached.len(), cells.len());
        text += &format!("; {reached} of {all} cases of the safety rules were covered");
        text.extend(scenario.iter().map(|scenario| format!("\n{}", scenario.trim_end())));
        let lacks_coverage = seeds >= SEEDS_FOR_COVERAGE && !unreached.is_empty();
        let passed = failed == 0 && !lacks_coverage;
        let violations =
            violations.iter().map(|(seed, one)| json!({"seed": seed, "violation": one}));
        let value = json!({
            "runs": seeds,
            "passed": passed,
            "violations": violations.collect::<Vec<_>>(),
            "scenario": scenario,
            "cells": cells.iter().map(|(name, runs)| (name.clone(), json!(runs))).collect::<Map<_, _>>(),
        });
        invocation.printer.result(&text, if passed { "passed" } else { "failed" }, &value)?;
        match failed {
            0 if passed => Ok(()),
            0 => Err(Failure::refused(format!("no seed reached: {}", unreached.join(", ")))),
            _ => Err(Failure::refused(format!("{failed} of {seeds} seeds violated an invariant"))
                .help("save the output to a file, and run `navarch sim swarm --replay FILE`")),
        }
    }

    fn run_seeds(&self) -> Result<Summary, SwarmError> {
        let (swarm, mut summary) = (Swarm::default(), Summary::default());
        for seed in (0..self.seeds).map(|offset| u64::from(self.first) + u64::from(offset)) {
            let scenario = Scenario::generate(seed, self.level);
            let outcome = swarm.run(&scenario)?;
            summary.coverage.add(&outcome.coverage);
            let Some(violation) = outcome.violation else { continue };
            message(&format!("seed {seed}: {violation}"));
            let shrink = || swarm.shrink(scenario, violation.invariant).to_yaml();
            summary.scenario.get_or_insert_with(shrink);
            summary.violations.push((seed, violation));
        }
        Ok(summary)
    }
}

async fn replay(scenario: Scenario, invocation: &mut Invocation) -> Result<(), Failure> {
    let outcome = compute(invocation, move || Swarm::default().run(&scenario)).await?;
    let passed = outcome.violation.is_none();
    let value = json!({"passed": passed, "violation": outcome.violation, "log": outcome.log});
    let name = if passed { "passed" } else { "failed" };
    invocation.printer.result(&outcome.log.join("\n"), name, &value)?;
    outcome.violation.map_or(Ok(()), |violation| Err(Failure::refused(violation.to_string())))
}

/// Runs a simulation on a thread of its own, because it never yields to the runtime.
async fn compute<T: Send + 'static>(
    invocation: &Invocation,
    work: impl FnOnce() -> Result<T, SwarmError> + Send + 'static,
) -> Result<T, Failure> {
    let started = invocation.spawner.on_thread("swarm", work);
    let result =
        started.map_err(|error| Failure::refused(format!("cannot start a thread: {error}")))?;
    let result = result.await.map_err(|_| Failure::refused("the simulation panicked"))?;
    result.map_err(|error| Failure::refused(error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fuzz_simulation_replay_file_is_parsed_without_panic() {
        let target = navarch_fuzz::Target::document("swarm-scenario", &["&a", "*a"]).cases(100);
        target.seed(Scenario::generate(1, HIGHEST_LEVEL).to_yaml()).check(|input| {
            let _ = Scenario::from_yaml(&String::from_utf8_lossy(input)).map(|one| one.to_yaml());
        });
    }
}
