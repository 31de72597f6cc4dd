mod compare;
mod live;
mod spares;
mod swarm;

use std::path::{Path, PathBuf};

use clap::{Args, Subcommand};
use navarch_config::{ConfigError, format_millis, nearest};
use navarch_sim::{FullRun, Scenario, shipped};
use navarch_util::{counted, one_line};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use self::{live::LiveArguments, swarm::SwarmArguments};
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, message, render},
    signals,
};

/// `navarch sim`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum SimCommand {
    /// Run scenarios and check their assertions
    Run(RunArguments),
    /// List the built-in scenarios
    List,
    /// Print a built-in scenario for use as a template
    Show {
        /// Scenario name, as shown by `navarch sim list`
        name: String,
    },
    /// Validate scenario files
    Validate(ValidateArguments),
    /// Test the control loops with random configurations, faults and operator commands
    Swarm(SwarmArguments),
}

/// `navarch sim run`
#[derive(Clone, Debug, Args)]
pub(crate) struct RunArguments {
    /// Scenario files, or names of built-in scenarios (see `navarch sim list`)
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Random seed; overrides the seed in the scenario file
    #[arg(long, value_name = "SEED")]
    seed: Option<u32>,
    /// Directory for report.json and report.html; with several scenarios, each gets a subdirectory
    #[arg(long, value_name = "DIR")]
    report: Option<PathBuf>,
    /// Compare the GPU-hours lost to the same failures under four strategies: manual handling,
    /// replacement, repair before replacement, and spare nodes
    #[arg(long, conflicts_with = "live")]
    compare: bool,
    /// Run with each of these numbers of spares, and print the cheapest; without numbers, tries 0,
    /// 1, 2, 4 and so on, up to an eighth of the jobs' machines
    #[arg(long, value_name = "N,N,...", num_args = 0..=1, value_delimiter = ',')]
    #[arg(conflicts_with_all = ["live", "compare"])]
    #[arg(value_parser = clap::value_parser!(u32).range(..=10_000))]
    sweep_spares: Option<Vec<u32>>,
    #[command(flatten)]
    live: LiveArguments,
}

/// `navarch sim validate`
#[derive(Clone, Debug, Args)]
pub(crate) struct ValidateArguments {
    /// Scenario files, or names of built-in scenarios (see `navarch sim list`)
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
}

impl SimCommand {
    /// Returns whether the command runs without contacting a replica.
    pub(crate) fn offline(&self) -> bool {
        match self {
            Self::Run(arguments) => !arguments.live.live,
            Self::List | Self::Show { .. } | Self::Validate(_) | Self::Swarm(_) => true,
        }
    }

    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Run(arguments) => arguments.run(invocation).await,
            Self::List => list(invocation),
            Self::Show { name } => {
                let one =
                    shipped().iter().find(|one| one.name == name).ok_or_else(|| unknown(&name))?;
                invocation.printer.line(one.text.trim_end())
            }
            Self::Validate(arguments) => arguments.run(invocation),
            Self::Swarm(arguments) => arguments.run(invocation).await,
        }
    }
}

impl RunArguments {
    async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        // All files are read first, so that an error in the last one is reported before any
        // scenario runs.
        let scenarios = self.files.iter().map(|file| read(file)).collect::<Result<Vec<_>, _>>()?;
        let alone = scenarios.len() == 1;
        let stop = if self.live.live {
            scenarios.iter().try_for_each(|scenario| self.live.check(scenario))?;
            Some(signals::stop_on_signal(&invocation.spawner)?)
        } else {
            None
        };
        let mut runs = Vec::new();
        for mut scenario in scenarios {
            if let Some(seed) = self.seed {
                scenario.seed = seed.into();
            }
            let folder = |folder: &PathBuf| match alone {
                true => folder.clone(),
                false => folder.join(&scenario.name),
            };
            let (report, data) =
                (self.report.as_ref().map(folder), self.live.data_dir.as_ref().map(folder));
            if let Some(summary) = scenario.trace_summary() {
                message(&summary);
            }
            if let Some(counts) = &self.sweep_spares {
                spares::run(&scenario, counts, report, invocation).await?;
                continue;
            }
            if self.compare {
                compare::run(&scenario, report, invocation).await?;
                continue;
            }
            let begun = invocation.clock.now();
            let run = self.play(scenario, data, stop.as_ref(), invocation).await?;
            let took = invocation.clock.now().since(begun).as_secs_f64();
            show(&run, took, invocation)?;
            warn_of_idle_steps(&run);
            if let Some(folder) = report {
                let page = navarch_sim::write_full_report(&run, &folder)
                    .map_err(|error| Failure::refused(error.to_string()))?;
                message(&format!("report: {}", page.display()));
            }
            runs.push(run);
        }
        if matches!(invocation.printer.format(), Format::Json | Format::Yaml) {
            match runs.as_slice() {
                [] => {}
                [run] => invocation.printer.value(run)?,
                runs => invocation.printer.value(&json!({ "runs": runs }))?,
            }
        }
        verdict(&runs)
    }

    /// Runs one scenario: against a live group if `stop` is set, and otherwise in simulation.
    async fn play(
        &self,
        scenario: Scenario,
        data: Option<PathBuf>,
        stop: Option<&CancellationToken>,
        invocation: &Invocation,
    ) -> Result<FullRun, Failure> {
        if let Some(stop) = stop {
            return self.live.play(&scenario, data, stop, invocation).await.map(FullRun::from);
        }
        let name = scenario.name.clone();
        let run = navarch_sim::run_full(scenario, &*invocation.spawner).await;
        run.map_err(|error| Failure::refused(format!("{name}: {error}")))
    }
}

/// Warns of each step without an effect, after which assertions can pass for the wrong reason.
fn warn_of_idle_steps(FullRun { run, .. }: &FullRun) {
    for one in run.timeline.iter().filter(|one| one.found_no_node()) {
        let (name, at) = (&run.scenario, format_millis(one.at_ms));
        message(&one_line(&format!(
            "warning: {name}: the step at {at} ({}) did nothing, because no node of the pool was \
             in a state that it applies to",
            one.step
        )));
    }
}

/// Returns an error if any assertion failed.
fn verdict(runs: &[FullRun]) -> Result<(), Failure> {
    let failed = runs.iter().flat_map(|full| full.run.assertions.iter().filter(|one| !one.passed));
    match failed.count() {
        0 => Ok(()),
        count => Err(Failure::refused(format!("{} failed", counted(count, "assertion")))),
    }
}

fn show(
    FullRun { run, jobs, work, .. }: &FullRun,
    took: f64,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    const COLUMNS: &[Column] = &[
        Column::always("RESULT"),
        Column::always("ASSERTION"),
        Column::always("CONDITION"),
        Column::always("WHEN"),
        Column::always("EVIDENCE"),
    ];
    match invocation.printer.format() {
        Format::Json | Format::Yaml => return Ok(()),
        Format::Name => {
            let word = if run.passed { "passed" } else { "failed" };
            return invocation.printer.line(&format!("{} {word}", run.scenario));
        }
        Format::Table | Format::Wide => {}
    }
    let log_hash = run.journal_hash.as_deref().map(|hash| {
        let start = &hash[..hash.len().min(16)];
        format!(", event log hash {start}")
    });
    let head = format!(
        "{}: {} in {took:.1} s; {} machines launched, {:.2} dollars, {} events{}",
        run.scenario,
        format_millis(run.duration_ms),
        run.machines_bought,
        run.dollars_spent,
        run.events,
        log_hash.unwrap_or_default()
    );
    let rows: Vec<Vec<Cell>> = run
        .assertions
        .iter()
        .map(|one| {
            let word = if one.passed { "pass" } else { "FAIL" };
            [word, &one.name, &one.claim, &one.when, &one.evidence].map(Cell::from).into()
        })
        .collect();
    let screen = invocation.printer.screen();
    invocation.printer.line(&head)?;
    for (pool, totals) in work {
        invocation.printer.line(&format!("pool {pool}: {totals}"))?;
    }
    if let Some(losses) = jobs {
        invocation.printer.line(&compare::table([(run.scenario.clone(), *losses)], invocation))?;
    }
    invocation.printer.line(&render(COLUMNS, &rows, true, screen))
}

fn list(invocation: &mut Invocation) -> Result<(), Failure> {
    const COLUMNS: &[Column] = &[
        Column::always("NAME"),
        Column::always("DURATION"),
        Column::always("ASSERTIONS"),
        Column::always("DESCRIPTION"),
    ];
    let mut scenarios = Vec::new();
    for one in shipped() {
        scenarios.push(navarch_sim::parse(one.text, one.name).map_err(Failure::invalid_file)?);
    }
    match invocation.printer.format() {
        Format::Name => scenarios.iter().try_for_each(|one| invocation.printer.line(&one.name)),
        Format::Json | Format::Yaml => {
            let value = |one: &Scenario| {
                json!({
                    "name": one.name, "description": one.description, "duration_ms": one.duration_ms,
                    "assertions": one.assertions(), "steps": one.steps(),
                })
            };
            let values: Vec<_> = scenarios.iter().map(value).collect();
            invocation.printer.value(&values)
        }
        Format::Table | Format::Wide => {
            let row = |one: &Scenario| {
                let duration = format_millis(one.duration_ms);
                let cells = [&one.name, &duration, &one.assertions().to_string(), &one.description];
                cells.map(|text| Cell::from(text.as_str())).into()
            };
            let rows: Vec<Vec<Cell>> = scenarios.iter().map(row).collect();
            let screen = invocation.printer.screen();
            invocation.printer.line(&render(COLUMNS, &rows, true, screen))
        }
    }
}

impl ValidateArguments {
    fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        for file in &self.files {
            let scenario = read(file)?;
            let text = format!(
                "{}: scenario {}, {} steps and {} assertions in {}{}",
                file.display(),
                scenario.name,
                scenario.steps(),
                scenario.assertions(),
                format_millis(scenario.duration_ms),
                scenario.trace_summary().map(|summary| format!("\n{summary}")).unwrap_or_default()
            );
            let value = json!({ "file": file, "name": scenario.name, "valid": true });
            invocation.printer.result(&text, &scenario.name, &value)?;
        }
        Ok(())
    }
}

/// Loads a scenario file, or the built-in scenario of that name if the file does not exist.
fn read(file: &Path) -> Result<Scenario, Failure> {
    let name = file.to_string_lossy();
    if !file.exists() {
        if let Some(one) = shipped().iter().find(|one| *one.name == *name) {
            return navarch_sim::parse(one.text, one.name).map_err(Failure::invalid_file);
        }
        return Err(unknown(&name));
    }
    navarch_sim::load(file).map_err(|error| match error {
        ConfigError::Invalid(problems) => Failure::invalid_file(*problems),
        other => Failure::invalid_file(other),
    })
}

/// Builds the error for a name that is neither a file nor a built-in scenario.
fn unknown(name: &str) -> Failure {
    let names: Vec<_> = shipped().iter().map(|one| one.name).collect();
    let help = match nearest(name, &names) {
        Some(near) => format!("did you mean `{near}`?"),
        None => "run `navarch sim list` to see the built-in scenarios".to_owned(),
    };
    Failure::usage(format!("there is no file or scenario {name}")).help(help)
}
