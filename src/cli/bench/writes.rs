use std::time::Duration;

use clap::Args;
use navarch_bench::Writes;

use super::{count::count, load};
use crate::{duration, failure::Failure, invocation::Invocation};

/// `navarch bench writes`
#[derive(Clone, Debug, Args)]
pub(crate) struct WritesArguments {
    /// Number of concurrent closed-loop clients
    #[arg(long, default_value_t = 64, value_parser = count)]
    clients: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// HTTP/2 connections to each replica [default: one per 64 clients]
    #[arg(long, value_parser = count)]
    connections: Option<usize>,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl WritesArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Writes {
            clients: self.clients,
            duration: self.duration,
            connections: self.connections,
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}
