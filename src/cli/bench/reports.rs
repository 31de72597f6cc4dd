use std::time::Duration;

use clap::Args;
use navarch_bench::Reports;

use super::{count::count, load};
use crate::{duration, failure::Failure, invocation::Invocation};

/// Maximum number of events per report.
const MAX_EVENTS: usize = 500;

/// `navarch bench reports`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReportsArguments {
    /// Number of nodes to register and send reports for
    #[arg(long, default_value_t = 1_000, value_parser = count)]
    nodes: usize,
    /// Reports per second
    #[arg(long, default_value_t = 2_000, value_parser = count)]
    rate: usize,
    /// Number of health events per report, in addition to three check results
    #[arg(long, default_value_t = 4, value_parser = events)]
    events: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// HTTP/2 connections to each replica [default: 4]
    #[arg(long, value_parser = count)]
    connections: Option<usize>,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl ReportsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Reports {
            nodes: self.nodes,
            rate: self.rate,
            events: self.events,
            duration: self.duration,
            connections: self.connections,
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}

fn events(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if count <= MAX_EVENTS => Ok(count),
        _ => Err(format!("`{text}` is not a number from 0 to {MAX_EVENTS}")),
    }
}
