use clap::Args;
use navarch_bench::controllers::{BenchFleet, Costs, Line};
use serde_json::json;

use super::count::count;
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Cell, Column, Format, Printer, message, render},
};

/// Number of unmeasured warm-up runs of each controller, in which it records its initial decisions.
const WARM_UP: usize = 3;

/// `navarch bench controllers`
#[derive(Clone, Debug, Args)]
pub(crate) struct ControllersArguments {
    /// Number of nodes, each with its own instance
    #[arg(long, default_value_t = 130_000, value_parser = count)]
    nodes: usize,
    /// Number of pools, cycling through the autoscaling strategies; at most 1,000
    #[arg(long, default_value_t = 1_000, value_parser = count)]
    pools: usize,
    /// Number of measured reconciliation runs per controller
    #[arg(long, default_value_t = 20, value_parser = count)]
    passes: usize,
}

impl ControllersArguments {
    /// Runs the benchmark on an in-process fleet, without a control plane.
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let refused = |why: String| Failure::refused(format!("cannot build the fleet: {why}"));
        let begun = invocation.clock.now();
        let mut fleet = BenchFleet::build(self.nodes, self.pools).map_err(refused)?;
        let took = invocation.clock.now().since(begun).as_secs_f64();
        message(&format!(
            "built a test fleet of {} nodes and instances in {} pools in {took:.1} s",
            self.nodes, self.pools
        ));
        fleet.passes(WARM_UP, &invocation.clock).await?;
        let costs = fleet.passes(self.passes, &invocation.clock).await?;
        print(&costs, self.nodes, self.pools, &mut invocation.printer)
    }
}

/// Prints the timings for a fleet with the given numbers of nodes and pools.
fn print(costs: &Costs, nodes: usize, pools: usize, printer: &mut Printer) -> Result<(), Failure> {
    const COLUMNS: &[Column] = &[
        Column::always("CONTROLLER"),
        Column::always("CPU MS (MEDIAN)"),
        Column::always("CPU MS (MAX)"),
        Column::always("WALL MS (MEDIAN)"),
    ];
    let lines = costs.lines();
    match printer.format() {
        Format::Json | Format::Yaml => {
            printer.value(&json!({ "nodes": nodes, "pools": pools, "passes": lines }))
        }
        Format::Table | Format::Wide | Format::Name => {
            let row = |line: &Line| {
                let timings = [line.cpu_ms, line.cpu_ms_max, line.wall_ms];
                let timings = timings.iter().map(|one| Cell::from(format!("{one:.3}")));
                std::iter::once(Cell::from(line.controller)).chain(timings).collect()
            };
            let rows: Vec<Vec<Cell>> = lines.iter().map(row).collect();
            let screen = printer.screen();
            printer.line(&render(COLUMNS, &rows, true, screen))
        }
    }
}
