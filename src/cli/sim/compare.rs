use std::{num::NonZero, path::PathBuf, sync::Arc, thread::available_parallelism};

use futures::{StreamExt as _, stream};
use navarch_sim::{Cause, Losses, Scenario};
use serde_json::json;

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, message, render},
};

/// Implements `navarch sim run --compare`: one simulation per failure-handling strategy and failure
/// rate.
pub(super) async fn run(
    scenario: &Scenario,
    report: Option<PathBuf>,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let variants = navarch_sim::variants(scenario);
    if variants.is_empty() {
        return Err(without_failures(scenario, "a comparison of strategies"));
    }
    let names = variants.iter().map(|one| match one.rate {
        Some(rate) => format!("{rate} {}", one.strategy),
        None => one.strategy.to_owned(),
    });
    let runs: Vec<_> = names.zip(variants.iter().map(|one| &one.scenario)).collect();
    let losses = play_all(&runs, report, invocation).await?;
    if matches!(invocation.printer.format(), Format::Json | Format::Yaml) {
        let values = variants.iter().zip(&losses).map(|(one, jobs)| {
            json!({ "strategy": one.strategy, "per_1000_node_days": one.rate, "jobs": jobs })
        });
        let values: Vec<_> = values.collect();
        return invocation.printer.value(&json!({ "scenario": scenario.name, "runs": values }));
    }
    let by = match variants[0].rate {
        Some(_) => "failures per 1,000 node-days and strategy",
        None => "strategy",
    };
    invocation.printer.line(&format!("{}: GPU-hours lost, by {by}", scenario.name))?;
    let rows = runs.into_iter().map(|(name, _)| name).zip(losses);
    invocation.printer.line(&table(rows, invocation))
}

/// Builds the error for a scenario that lacks the sections that `purpose` needs.
pub(super) fn without_failures(scenario: &Scenario, purpose: &str) -> Failure {
    let name = &scenario.name;
    Failure::usage(format!("scenario {name} needs `jobs` and `failures` sections for {purpose}"))
        .help("run `navarch sim show a-month` for an example")
}

/// Runs the named variants of a scenario, one per core at a time, and returns the GPU-hours that
/// each one lost.
pub(super) async fn play_all(
    variants: &[(String, &Scenario)],
    report: Option<PathBuf>,
    invocation: &mut Invocation,
) -> Result<Vec<Losses>, Failure> {
    let spawner = Arc::clone(&invocation.spawner);
    let runs: Vec<_> =
        variants.iter().map(|(_, one)| navarch_sim::run_full((*one).clone(), &*spawner)).collect();
    let mut runs = stream::iter(runs).buffered(available_parallelism().map_or(1, NonZero::get));
    let mut losses = Vec::new();
    for (name, scenario) in variants {
        let failed = |why: &dyn std::fmt::Display| {
            Failure::refused(format!("{}, {name}: {why}", scenario.name))
        };
        let Some(full) = runs.next().await.transpose().map_err(|error| failed(&error))? else {
            break;
        };
        if let Some(folder) = &report {
            navarch_sim::write_full_report(&full, &folder.join(name.replace(' ', "-")))
                .map_err(|error| failed(&error))?;
        }
        if let Some(broken) = full.run.assertions.iter().find(|one| !one.passed) {
            return Err(failed(&format!(
                "the invariant \"{}\" failed: {}",
                broken.claim, broken.evidence
            )));
        }
        losses.push(full.jobs.unwrap_or_default());
        message(&format!("finished {} of {}: {name}", losses.len(), variants.len()));
    }
    Ok(losses)
}

/// Renders the GPU-hours lost by cause, with one row per run.
pub(super) fn table(
    runs: impl IntoIterator<Item = (String, Losses)>,
    invocation: &Invocation,
) -> String {
    const COLUMNS: &[Column] = &[
        Column::always("RUN"),
        Column::always("FAILURES"),
        Column::always("DETECTION"),
        Column::always("DRAIN"),
        Column::always("DECISION"),
        Column::always("LAUNCH/REPAIR"),
        Column::always("BOOT"),
        Column::always("RESTART"),
        Column::always("CHECKPOINT"),
        Column::always("GPU-HOURS LOST"),
        Column::always("SPARES IDLE"),
    ];
    let row = |(name, losses): (String, Losses)| {
        let total = losses.gpu_hours_lost.of(None);
        let mut cells = vec![name, losses.failures.to_string()];
        cells.extend(
            Cause::ALL.map(|cause| format!("{:.0}", losses.gpu_hours_lost.of(Some(cause)))),
        );
        cells.push(format!(
            "{total:.0} ({:.2} %)",
            100.0 * total / losses.gpu_hours_of_jobs.max(f64::EPSILON)
        ));
        cells.push(format!("{:.0}", losses.gpu_hours_of_spares));
        cells.into_iter().map(Cell::from).collect()
    };
    let rows: Vec<Vec<Cell>> = runs.into_iter().map(row).collect();
    render(COLUMNS, &rows, true, invocation.printer.screen())
}
