use std::time::Duration;

use clap::{Args, ValueEnum};
use navarch_bench::Reads;

use super::{count::count, load};
use crate::{duration, failure::Failure, invocation::Invocation};

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Consistency {
    /// Reflects every write that was acknowledged before the read.
    Linearizable,
    /// Reads the replica's local state, which may be out of date.
    Stale,
}

/// `navarch bench reads`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReadsArguments {
    /// Number of concurrent closed-loop clients
    #[arg(long, default_value_t = 64, value_parser = count)]
    clients: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// Consistency level of the reads
    #[arg(long, value_enum, default_value = "linearizable")]
    consistency: Consistency,
    /// HTTP/2 connections to each replica [default: one per 64 clients]
    #[arg(long, value_parser = count)]
    connections: Option<usize>,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl ReadsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Reads {
            clients: self.clients,
            duration: self.duration,
            stale: self.consistency == Consistency::Stale,
            connections: self.connections,
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}
