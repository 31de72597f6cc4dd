use std::time::Duration;

use clap::Args;
use navarch_bench::Heartbeats;

use super::{count::count, load};
use crate::{duration, failure::Failure, invocation::Invocation};

/// `navarch bench heartbeats`
#[derive(Clone, Debug, Args)]
pub(crate) struct HeartbeatsArguments {
    /// Number of nodes to register and send heartbeats for
    #[arg(long, default_value_t = 1_000, value_parser = count)]
    nodes: usize,
    /// Heartbeat interval of each node
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    interval: Duration,
    /// Duration of the benchmark
    #[arg(long, default_value = "60s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// HTTP/2 connections to each replica [default: 8]
    #[arg(long, value_parser = count)]
    connections: Option<usize>,
    /// Authenticate each node with its own secret; requires the shared agent token
    #[arg(long)]
    own_secrets: bool,
    /// Also send N calls per second with an invalid token
    #[arg(long, value_name = "N", default_value_t = 0, hide_default_value = true)]
    wrong_tokens: u64,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl HeartbeatsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Heartbeats {
            nodes: self.nodes,
            interval: self.interval,
            duration: self.duration,
            connections: self.connections,
            own_secrets: self.own_secrets,
            wrong_tokens: self.wrong_tokens,
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}
