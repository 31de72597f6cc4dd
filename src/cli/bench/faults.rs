use std::time::Duration;

use clap::Args;
use navarch_bench::Faults;

use super::{count::count, load};
use crate::{agent::agent_token, duration, failure::Failure, invocation::Invocation};

/// Maximum number of agents. Each agent has its own threads and connections.
const MAX_AGENTS: usize = 4_000;

/// `navarch bench faults`
#[derive(Clone, Debug, Args)]
pub(crate) struct FaultsArguments {
    /// Number of agents, each with its own kernel log, at most 4,000
    #[arg(long, default_value_t = 1_000, value_parser = agents)]
    agents: usize,
    /// GPU faults per second, each on a different node
    #[arg(long, default_value_t = 10, value_parser = count)]
    rate: usize,
    /// Duration of the benchmark; at most one fault is injected per agent
    #[arg(long, default_value = "30s", value_parser = duration::parse_positive)]
    duration: Duration,
    #[command(flatten)]
    target: load::TargetArguments,
}

impl FaultsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let benchmark = Faults {
            agents: self.agents,
            rate: self.rate,
            duration: self.duration,
            agent_token: agent_token(invocation),
        };
        let outcome = benchmark.run(&self.target.open(invocation).await?).await?;
        load::print(&outcome, &mut invocation.printer)
    }
}

fn agents(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX_AGENTS).contains(&count) => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {MAX_AGENTS}")),
    }
}
