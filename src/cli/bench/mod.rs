//! `navarch bench`: the arguments and the output of the benchmarks in `navarch_bench`.

mod commands;
mod controllers;
mod count;
mod credentials;
mod faults;
mod gangs;
mod heartbeats;
mod incidents;
mod load;
mod policy;
mod reads;
mod reports;
mod writes;

use clap::Subcommand;

use super::{failure::Failure, invocation::Invocation};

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
    /// Measure how long the leader takes to plan for waiting multi-node jobs, in process
    Gangs(gangs::GangsArguments),
    /// Measure the reliability report and the size of a year of incidents, in process
    Incidents(incidents::IncidentsArguments),
    /// Benchmark a health policy on each kind of event, and the most expensive allowed policies on
    /// a worst-case event
    Policy(policy::PolicyArguments),
}

impl BenchCommand {
    /// Returns whether the benchmark runs without contacting a replica.
    pub(crate) fn offline(&self) -> bool {
        matches!(
            self,
            Self::Controllers(_)
                | Self::Credentials(_)
                | Self::Gangs(_)
                | Self::Incidents(_)
                | Self::Policy(_)
        )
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
            Self::Gangs(arguments) => arguments.run(invocation),
            Self::Incidents(arguments) => arguments.run(invocation),
            Self::Policy(arguments) => arguments.run(invocation),
        }
    }
}
