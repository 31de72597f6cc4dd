//! The command line of the `navarch-chaos` binary.

use std::{path::PathBuf, time::Duration};

use clap::{Args, Parser, Subcommand};
use navarch_chaos::{etcd::etcd_program, page, proc::CloudApi, report::Format, runs, scenario};

/// Injects faults into a local group of Navarch replicas and checks the results.
#[derive(Debug, Parser)]
#[command(name = "navarch-chaos", version)]
pub(crate) struct Arguments {
    #[command(flatten)]
    pub(crate) global: GlobalArguments,
    #[command(subcommand)]
    pub(crate) command: Command,
}

#[derive(Clone, Debug, Args)]
pub(crate) struct GlobalArguments {
    /// Output format of the report
    #[arg(short, long, global = true, value_enum, default_value_t)]
    pub(crate) output: Format,
    /// The binary under test [default: `navarch` in the same directory as this binary]
    #[arg(long, global = true, value_name = "FILE")]
    pub(crate) navarch: Option<PathBuf>,
    /// Directory for the replicas' data, on the disk to test [default: a temporary directory]
    #[arg(long, global = true, value_name = "DIR")]
    pub(crate) data_dir: Option<PathBuf>,
    /// Number of replicas in the group
    #[arg(long, global = true, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    pub(crate) replicas: u8,
}

#[derive(Clone, Debug, Subcommand)]
pub(crate) enum Command {
    /// Run the real control plane in simulated time, once per random seed; each run applies load
    /// and faults, waits for recovery, and checks invariants
    Sim(runs::SimOptions),
    /// Generate an HTML report and a Markdown summary from a directory of run records
    Report(page::PageOptions),
    /// Show which faults and invariants the run records in a directory cover
    Coverage {
        /// Directory that contains the run records
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Rerun the consistency checks on the client calls that a run saved with --history
    Recheck {
        /// Path of the history file
        file: PathBuf,
    },
    /// Run some of the agents for `navarch-chaos agents`, until standard input closes
    #[command(hide = true)]
    AgentLoad {
        /// Directory that contains this process's plan.json, which describes the agents to run
        directory: PathBuf,
    },
    #[command(flatten)]
    BinaryCommand(BinaryCommand),
}

/// Subcommands that need a binary under test.
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum BinaryCommand {
    /// Send SIGKILL to replicas under load; checks for lost writes, duplicate writes and stale
    /// reads
    Kills(runs::KillsOptions),
    /// Measure client downtime and the replicas' own reports after each kind of fault, optionally
    /// compared with etcd
    Availability(runs::AvailabilityOptions),
    /// Simulate power loss under load by discarding unsynced data; checks that acknowledged writes
    /// survive and all replicas restart
    PowerLoss(runs::PowerLossOptions),
    /// Run scenario files that combine faults under load, and check all applicable invariants
    Scenario(scenario::ScenarioOptions),
    /// Perform a rolling upgrade from an earlier release under load, roll back, and upgrade again;
    /// no call may fail
    Upgrade(runs::UpgradeOptions),
    /// Kill replicas at random while they form a group
    Formation {
        /// Total number of times to kill a replica
        #[arg(long, default_value_t = 50)]
        kills: usize,
    },
    /// Compare durable writes with three replicas of etcd 3.5 in the same run
    Etcd {
        /// Path of the etcd binary [default: search PATH and target/peers]
        #[arg(long, value_name = "FILE", value_parser = etcd_program)]
        etcd: Option<PathBuf>,
        /// Client counts to measure, separated by commas
        #[arg(long, default_value = "1,64,256", value_delimiter = ',')]
        clients: Vec<usize>,
        /// How long to write to each system per round
        #[arg(long, default_value = "10s", value_parser = duration)]
        duration: Duration,
        /// Number of rounds for each client count
        #[arg(long, default_value_t = 1)]
        rounds: usize,
        /// Fail if the results miss Navarch's documented performance targets
        #[arg(long)]
        judge: bool,
    },
    /// Measure a large fleet: heartbeats, memory per node, recovery time after SIGKILL, and write
    /// latency during snapshots
    Fleet {
        /// Number of nodes, each with 8 GPUs
        #[arg(long, default_value_t = 130_000)]
        nodes: usize,
        /// Heartbeat interval of each node
        #[arg(long, default_value = "10s", value_parser = duration)]
        interval: Duration,
        /// Duration of the heartbeat phase, and the time limit for every replica to write a
        /// snapshot
        #[arg(long, default_value = "60s", value_parser = duration)]
        duration: Duration,
        /// Number of concurrent writers
        #[arg(long, default_value_t = 16)]
        clients: usize,
        /// Fail if the results miss Navarch's documented performance targets
        #[arg(long)]
        judge: bool,
    },
    /// Measure the load that agents, each with its own TLS connection, put on the replicas,
    /// optionally during a fault or compared with another build, Nomad and etcd
    Agents(runs::AgentsOptions),
    /// Measure elections, memory and CPU time of an idle group
    #[command(visible_alias = "idle")]
    Rest(runs::RestOptions),
    /// Measure writes, heartbeats, list calls, controllers and memory at several fleet sizes
    Scale(runs::ScaleOptions),
    /// Crash the leader at every controller step while the cloud returns ambiguous errors; checks
    /// for duplicate, leaked or wrongly terminated instances
    Steps {
        /// Maximum number of crash points (hooks before and after controller steps) to test
        /// [default: all that are reached]
        #[arg(long)]
        points: Option<usize>,
        /// How long to wait for a leader to reach the remaining crash points (hooks before and
        /// after controller steps)
        #[arg(long, default_value = "10m", value_parser = duration)]
        limit: Duration,
        /// Duration of the final phase, which kills leaders at random
        #[arg(long, default_value = "1m", value_parser = duration)]
        random: Duration,
        /// Cloud API used to launch instances
        #[arg(long, value_enum, default_value_t)]
        cloud: CloudApi,
        /// Test only these kinds of node operation, without random fleet changes or cloud faults
        #[arg(long, value_delimiter = ',', value_parser = runs::operation_names())]
        operation: Vec<String>,
    },
    /// Drop half of the responses to agents; checks that each command runs once and its result is
    /// recorded
    Commands(runs::CommandsOptions),
    /// Disconnect agents and kill them with SIGKILL; checks that every health event is eventually
    /// acknowledged
    Outbox(runs::OutboxOptions),
    /// Launch many instances concurrently from a slow provider
    Orders(runs::OrdersOptions),
    /// Pause and kill leaders while nodes send heartbeats; no node may be declared lost
    Leaders(runs::LeadersOptions),
    /// Kill leaders while nodes become unhealthy and recover; checks that observers are notified of
    /// every change
    Observers(runs::ObserversOptions),
    /// Test event log watches: resuming from an old index, and many watchers during writes
    Watchers(runs::WatchersOptions),
    /// Disconnect and reconnect some of a pool's agents; checks that replacements respect the
    /// disruption budget and the breaker
    Cutoff(runs::CutoffOptions),
    /// Disconnect and reconnect all agents of a large fleet; checks that no node is lost and
    /// reconnects are spread out
    Silence(runs::SilenceOptions),
    /// Fail over while nodes with skewed clocks send heartbeats; no node may be declared lost
    Clocks(runs::ClocksOptions),
    /// Test a binary with deliberate bugs (built with --features planted-bugs); each bug must be
    /// detected by its expected invariant
    Mutants(runs::MutantsOptions),
    /// Trace system calls: each acknowledged write must have been synced on a majority
    Durability {
        /// Number of writes, sent by a single client
        #[arg(long, default_value_t = 100)]
        writes: usize,
    },
}

fn duration(text: &str) -> Result<Duration, String> {
    navarch_config::parse_duration(text).map_err(|error| error.to_string())
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn command_line_definition_is_valid() {
        Arguments::command().debug_assert();
        let line = "navarch-chaos etcd --clients 1,64,256 --duration 10s -o json";
        assert!(Arguments::try_parse_from(line.split(' ')).is_ok());
    }
}
