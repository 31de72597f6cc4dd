use std::path::PathBuf;

use navarch_sim::Scenario;
use serde_json::json;

use super::compare::{play_all, without_failures};
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, render},
};

const COLUMNS: &[Column] = &[
    Column::always("SPARES"),
    Column::always("GPU-HOURS LOST"),
    Column::always("PAID FOR SPARES"),
    Column::always("TOTAL"),
];

/// Implements `navarch sim run --sweep-spares`: one run per number of spares. The cheapest has the
/// lowest sum of the GPU-hours that jobs lose and those that the spares cost.
pub(super) async fn run(
    scenario: &Scenario,
    counts: &[u32],
    report: Option<PathBuf>,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let variants = navarch_sim::spare_variants(scenario, counts);
    let runs: Vec<_> =
        variants.iter().map(|one| (format!("spares {}", one.spares), &one.scenario)).collect();
    let losses = play_all(&runs, report, invocation).await?;
    let (mut rows, mut values, mut totals) = (Vec::<Vec<Cell>>::new(), Vec::new(), Vec::new());
    for (variant, jobs) in variants.iter().zip(&losses) {
        let (lost, paid) = (jobs.gpu_hours_lost.of(None), variant.gpu_hours_paid(jobs));
        let (spares, total) = (variant.spares, lost + paid);
        let percent = 100.0 * total / jobs.gpu_hours_of_jobs.max(f64::EPSILON);
        let sum = format!("{total:.0} ({percent:.2} %)");
        let cells = [spares.to_string(), format!("{lost:.0}"), format!("{paid:.0}"), sum];
        rows.push(cells.map(Cell::from).into());
        values.push(json!({
            "spares": spares, "gpu_hours_paid": paid, "gpu_hours_total": total, "jobs": jobs,
        }));
        totals.push((spares, total));
    }
    let Some(&(cheapest, _)) = totals.iter().min_by(|one, other| one.1.total_cmp(&other.1)) else {
        return Err(without_failures(scenario, "a sweep of spares"));
    };
    match invocation.printer.format() {
        Format::Json | Format::Yaml => invocation.printer.value(
            &json!({ "scenario": scenario.name, "cheapest_spares": cheapest, "runs": values }),
        ),
        Format::Name => invocation.printer.line(&cheapest.to_string()),
        Format::Table | Format::Wide => {
            let hint = match totals.iter().all(|(spares, _)| *spares <= cheapest) {
                true => "; no higher number of spares was tried",
                false => "",
            };
            let table = render(COLUMNS, &rows, true, invocation.printer.screen());
            invocation.printer.line(&format!("{}: GPU-hours, by spares", scenario.name))?;
            invocation.printer.line(&table)?;
            invocation.printer.line(&format!("cheapest number of spares: {cheapest}{hint}"))
        }
    }
}
