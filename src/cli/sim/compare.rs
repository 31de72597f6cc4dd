use std::{num::NonZero, path::PathBuf, sync::Arc, thread::available_parallelism};

use futures::{StreamExt as _, stream};
use navarch_sim::{Cause, Losses, Scenario};
use serde_json::json;

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, message, render},
};

/// Implements `navarch sim run --compare`: one run per strategy and failure rate, with one
/// concurrent run per core.
pub(super) async fn run(
    scenario: &Scenario,
    report: Option<PathBuf>,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let variants = navarch_sim::variants(scenario);
    if variants.is_empty() {
        let message = format!(
            "scenario {} needs `jobs` and `failures` sections for a comparison of strategies",
            scenario.name
        );
        return Err(Failure::usage(message).help("run `navarch sim show a-month` for an example"));
    }
    let spawner = Arc::clone(&invocation.spawner);
    let runs: Vec<_> =
        variants.iter().map(|one| navarch_sim::run_full(one.scenario.clone(), &*spawner)).collect();
    let mut runs = stream::iter(runs).buffered(available_parallelism().map_or(1, NonZero::get));
    let (mut rows, mut values) = (Vec::new(), Vec::new());
    for variant in &variants {
        let name = format!("{} {}", variant.rate, variant.strategy);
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
        message(&format!("finished {} of {}: {name}", rows.len() + 1, variants.len()));
        values.push(json!({ "strategy": variant.strategy, "per_1000_node_days": variant.rate, "jobs": full.jobs }));
        rows.push((name, full.jobs.unwrap_or_default()));
    }
    if matches!(invocation.printer.format(), Format::Json | Format::Yaml) {
        return invocation.printer.value(&json!({ "scenario": scenario.name, "runs": values }));
    }
    invocation.printer.line(&format!(
        "{}: GPU-hours lost, by failures per 1,000 node-days and strategy",
        scenario.name
    ))?;
    invocation.printer.line(&table(rows, invocation))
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
