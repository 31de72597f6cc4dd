//! `navarch bench`: load generators and in-process benchmarks.
//!
//! | module | contents |
//! |---|---|
//! | `writes`, `heartbeats`, `reads`, `commands`, `reports` | load generators |
//! | `faults` | GPU faults injected into the agents' kernel logs |
//! | `policy` | in-process health policy evaluation |
//! | `controllers` | in-process passes of the leader's controllers |
//! | `credentials` | in-process verification of node secrets |
//! | `load` | closed-loop and open-loop request drivers |
//! | `measure`, `histogram`, `report` | recording results in bounded memory, and printing them |

mod commands;
mod controllers;
mod credentials;
mod faults;
mod heartbeats;
mod histogram;
mod load;
mod measure;
mod policy;
mod reads;
mod report;
mod reports;
mod writes;

use clap::Subcommand;

use super::{failure::Failure, invocation::Invocation};

/// Maximum number of clients, nodes or connections that one process is expected to handle.
const MAX_COUNT: usize = 1_000_000;

/// `navarch bench ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum BenchCommand {
    /// Benchmark durable, replicated writes of about 256 bytes; each write registers a new node,
    /// which is not cleaned up
    Writes(writes::WritesArguments),
    /// Register nodes and send their heartbeats, spread over all replicas
    Heartbeats(heartbeats::HeartbeatsArguments),
    /// Benchmark node reads, spread over all replicas
    Reads(reads::ReadsArguments),
    /// Measure the time from issuing a node command until its acknowledgment is readable; the nodes
    /// and command results are not cleaned up
    Commands(commands::CommandsArguments),
    /// Register nodes and send their health reports, spread over all replicas
    Reports(reports::ReportsArguments),
    /// Inject GPU faults into real agents and measure the time until each node is unschedulable;
    /// the nodes are not cleaned up
    Faults(faults::FaultsArguments),
    /// Benchmark the leader's controllers on a steady-state fleet, in process and without running
    /// replicas
    Controllers(controllers::ControllersArguments),
    /// Benchmark node secret verification, in process and without running replicas
    Credentials(credentials::CredentialsArguments),
    /// Benchmark a health policy on each kind of event, and the most expensive allowed policies on
    /// a worst-case event
    Policy(policy::PolicyArguments),
}

impl BenchCommand {
    /// Returns whether the benchmark runs without contacting a replica.
    pub(crate) fn offline(&self) -> bool {
        matches!(self, Self::Controllers(_) | Self::Credentials(_) | Self::Policy(_))
    }

    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Writes(arguments) => arguments.run(invocation).await,
            Self::Heartbeats(arguments) => arguments.run(invocation).await,
            Self::Reads(arguments) => arguments.run(invocation).await,
            Self::Commands(arguments) => arguments.run(invocation).await,
            Self::Reports(arguments) => arguments.run(invocation).await,
            Self::Faults(arguments) => arguments.run(invocation).await,
            Self::Controllers(arguments) => arguments.run(invocation).await,
            Self::Credentials(arguments) => arguments.run(invocation),
            Self::Policy(arguments) => arguments.run(invocation),
        }
    }
}

/// Parses a count from 1 to `MAX_COUNT`.
fn count(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX_COUNT).contains(&count) => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {MAX_COUNT}")),
    }
}
