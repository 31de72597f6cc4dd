use std::path::PathBuf;

use clap::Args;
use navarch_bench::incidents::Replay;

use super::count::count;
use crate::{failure::Failure, incident::reliability, invocation::Invocation};

/// `navarch bench incidents`
#[derive(Clone, Debug, Args)]
pub(crate) struct IncidentsArguments {
    /// Number of nodes, including those without a fault
    #[arg(long, default_value_t = 10_000, value_parser = count)]
    nodes: usize,
    /// Number of incidents in one year
    #[arg(long, default_value_t = 25_000, value_parser = count)]
    incidents: usize,
    /// Instead, replay this fault trace, as used by `navarch sim`, and print its reliability report
    #[arg(long, value_name = "FILE", conflicts_with = "incidents", requires = "nodes")]
    trace: Option<PathBuf>,
}

impl IncidentsArguments {
    pub(crate) fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let Some(path) = self.trace else {
            let costs = Replay::new(self.nodes)?.measure(self.incidents, &invocation.clock)?;
            return invocation.printer.value(&costs);
        };
        let changes = navarch_sim::FaultChange::load(&path).map_err(Failure::usage)?;
        let machines = changes.iter().map(|change| change.machine + 1).max().unwrap_or(0);
        if machines > self.nodes {
            return Err(Failure::usage(format!(
                "{} has faults of {machines} machines, but --nodes is {}; give the size of its fleet",
                path.display(),
                self.nodes
            )));
        }
        let mut replay = Replay::new(self.nodes)?;
        for change in &changes {
            replay.change(change.at_ms, change.machine, &change.description, change.is_start)?;
        }
        reliability::print(&replay.report()?, None, &mut invocation.printer)
    }
}
