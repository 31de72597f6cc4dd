use std::time::Duration;

use clap::Args;
use navarch_bench::Commands;

use super::{count::count, load};
use crate::{duration, failure::Failure, invocation::Invocation};

/// Maximum number of nodes. Each node keeps a long poll open, and a replica accepts about 200
/// concurrent calls on each of eight connections.
const MAX_NODES: usize = 4_000;

/// `navarch bench commands`
#[derive(Clone, Debug, Args)]
pub(crate) struct CommandsArguments {
    /// Number of nodes whose agents poll for commands, at most 4,000
    #[arg(long, default_value_t = 500, value_parser = nodes)]
    nodes: usize,
    /// Commands per second, sent to the nodes round-robin
    #[arg(long, default_value_t = 20, value_parser = count)]
    rate: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// HTTP/2 connections to each replica [default: 8]
    #[arg(long, value_parser = count)]
    connections: Option<usize>,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl CommandsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Commands {
            nodes: self.nodes,
            rate: self.rate,
            duration: self.duration,
            connections: self.connections,
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}

fn nodes(text: &str) -> Result<usize, String> {
    match count(text)? {
        count if count <= MAX_NODES => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {MAX_NODES}")),
    }
}
