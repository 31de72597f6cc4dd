use std::time::Duration;

use clap::Args;
use navarch_bench::policy::{Timing, hostile};
use navarch_fleet::NodeHistory;
use serde_json::json;

use crate::{
    duration,
    failure::Failure,
    health::policy::{FileArguments, samples},
    invocation::Invocation,
    output::{Cell, Column, Format, Printer, message, render},
};

/// `navarch bench policy`
#[derive(Clone, Debug, Args)]
pub(crate) struct PolicyArguments {
    #[command(flatten)]
    policy: FileArguments,
    /// Time to spend evaluating each policy
    #[arg(long, default_value = "1s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// Measure only this policy, and skip the search for the most expensive policies that would be
    /// accepted
    #[arg(long)]
    no_worst_cases: bool,
}

impl PolicyArguments {
    /// Runs the benchmark in process, without a control plane.
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let (policy, name) = self.policy.load()?;
        let clock = invocation.clock.clone();
        let events: Vec<_> = samples::all().into_iter().map(|(_, event)| event).collect();
        message(&format!(
            "benchmarking {name} on {} sample events that cover every event type",
            events.len()
        ));
        let mut timings = vec![Timing::of(
            &name,
            &policy,
            &events,
            &NodeHistory::default(),
            &clock,
            self.duration,
        )?];
        if self.no_worst_cases {
            return print(&timings, &mut invocation.printer);
        }
        let worst = vec![hostile::worst_event()];
        let history = hostile::full_history();
        for attack in hostile::ATTACKS {
            let Some(policy) = attack.costliest() else {
                message(&format!(
                    "skipping worst-case benchmark `{}`: its generated health policy fails \
                     validation at every size",
                    attack.name
                ));
                continue;
            };
            let rules = policy.rule_names().count();
            message(&format!("{}: {rules} rules; {}", attack.name, attack.description));
            timings.push(Timing::of(
                attack.name,
                &policy,
                &worst,
                &history,
                &clock,
                self.duration,
            )?);
        }
        print(&timings, &mut invocation.printer)
    }
}

/// Prints the timings in the selected output format.
fn print(timings: &[Timing], printer: &mut Printer) -> Result<(), Failure> {
    const COLUMNS: [Column; 5] = [
        Column::always("POLICY"),
        Column::always("BOUND US"),
        Column::always("US PER EVENT (MEDIAN)"),
        Column::always("P99"),
        Column::always("MAX"),
    ];
    match printer.format() {
        Format::Json | Format::Yaml => {
            printer.value(&json!({ "operation": "policy", "policies": timings }))
        }
        Format::Table | Format::Wide | Format::Name => {
            let row = |timing: &Timing| {
                let values = [timing.median_us, timing.p99_us, timing.max_us];
                let values = values.iter().map(|one| Cell::from(format!("{one:.2}")));
                [timing.policy.as_str().into(), timing.bound_us.to_string().into()]
                    .into_iter()
                    .chain(values)
                    .collect()
            };
            let rows: Vec<Vec<Cell>> = timings.iter().map(row).collect();
            let screen = printer.screen();
            printer.line(&render(&COLUMNS, &rows, true, screen))
        }
    }
}
