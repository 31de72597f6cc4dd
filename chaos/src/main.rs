//! The `navarch-chaos` binary, which injects faults into replica processes and reports the results.

use std::{
    io::{self, Write as _},
    path::PathBuf,
    process::ExitCode,
    time::Duration,
};

use clap::{Args, Parser, Subcommand};
use mimalloc::MiMalloc;
use navarch_chaos::{
    ChaosError, Host,
    etcd::{etcd_program, find_etcd},
    page,
    proc::{CloudApi, GroupOptions, navarch_program},
    report::{self, Format, Report},
    runs, scenario,
    sim::SeedOptions,
    strace::find_strace,
};
use tokio::runtime;

/// Simulated replicas run in this process, so it uses the same allocator as real replicas.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Exit code of a run that failed or found a violation.
const EXIT_FAILURE: u8 = 1;

/// Injects faults into a local group of Navarch replicas and checks the results.
#[derive(Debug, Parser)]
#[command(name = "navarch-chaos", version)]
struct Arguments {
    #[command(flatten)]
    global: GlobalArguments,
    #[command(subcommand)]
    command: Command,
}

#[derive(Clone, Debug, Args)]
struct GlobalArguments {
    /// Output format of the report
    #[arg(short, long, global = true, value_enum, default_value_t)]
    output: Format,
    /// The binary under test [default: `navarch` in the same directory as this binary]
    #[arg(long, global = true, value_name = "FILE")]
    navarch: Option<PathBuf>,
    /// Directory for the replicas' data, on the disk to test [default: a temporary directory]
    #[arg(long, global = true, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Number of replicas in the group
    #[arg(long, global = true, default_value_t = 3, value_parser = clap::value_parser!(u8).range(1..=9))]
    replicas: u8,
}

#[derive(Clone, Debug, Subcommand)]
enum Command {
    /// Run the real control plane in simulated time; each seed applies load and faults, recovers,
    /// and checks invariants
    Sim(runs::SimOptions),
    /// Generate an HTML report and a Markdown summary from a directory of run records
    Report(page::PageOptions),
    /// Show which faults and invariants the run records in a directory cover
    Coverage {
        /// Directory that contains the run records
        #[arg(value_name = "DIR")]
        directory: PathBuf,
    },
    /// Check a history file that a run wrote with --history
    Recheck {
        /// Path of the history file
        file: PathBuf,
    },
    #[command(flatten)]
    BinaryCommand(BinaryCommand),
}

/// Subcommands that need a binary under test.
#[derive(Clone, Debug, Subcommand)]
enum BinaryCommand {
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
        /// Number of kills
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
    /// Measure elections, memory and CPU time of an idle group
    #[command(visible_alias = "idle")]
    Rest(runs::RestOptions),
    /// Measure writes, heartbeats, list calls, controllers and memory at several fleet sizes
    Scale(runs::ScaleOptions),
    /// Crash the leader at every controller step while the cloud returns ambiguous errors; checks
    /// for duplicate, leaked or wrongly terminated instances
    Steps {
        /// Maximum number of crash points to test [default: all that are reached]
        #[arg(long)]
        points: Option<usize>,
        /// How long to wait for crash points that have not been reached yet
        #[arg(long, default_value = "10m", value_parser = duration)]
        limit: Duration,
        /// Duration of the final phase, which kills leaders at random
        #[arg(long, default_value = "1m", value_parser = duration)]
        random: Duration,
        /// Cloud API used to launch instances
        #[arg(long, value_enum, default_value_t)]
        cloud: CloudApi,
        /// Test only the steps of these kinds of operation, without churn and cloud faults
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
    /// Test a binary built with --features planted-bugs; each bug must be detected by its expected
    /// invariant
    Mutants(runs::MutantsOptions),
    /// Trace system calls: each acknowledged write must have been synced on a majority
    Durability {
        /// Number of writes, sent by a single client
        #[arg(long, default_value_t = 100)]
        writes: usize,
    },
}

fn main() -> ExitCode {
    let arguments = Arguments::parse();
    // A single thread minimizes the load generator's overhead per call, as in `navarch bench`.
    let runtime = runtime::Builder::new_current_thread().enable_all().build();
    let result = match runtime {
        Ok(runtime) => runtime.block_on(run_until_interrupted(arguments)),
        Err(source) => Err(ChaosError::System { what: "start".to_owned(), source }),
    };
    result.unwrap_or_else(|error| {
        print_error(&format!("error: {error}"));
        ExitCode::from(EXIT_FAILURE)
    })
}

/// Runs the subcommand until it finishes or Ctrl-C is pressed. All child processes are stopped in
/// both cases.
async fn run_until_interrupted(arguments: Arguments) -> Result<ExitCode, ChaosError> {
    tokio::select! {
        done = run(arguments) => done,
        interrupted = tokio::signal::ctrl_c() => {
            let what = "wait for Ctrl-C".to_owned();
            interrupted.map_err(|source| ChaosError::System { what, source })?;
            print_error("interrupted");
            Ok(ExitCode::from(130))
        }
    }
}

async fn run(Arguments { global, command }: Arguments) -> Result<ExitCode, ChaosError> {
    let (host, format) = (Host::system(), global.output);
    match command {
        Command::Sim(options) => simulate(&host, options, format).await,
        Command::Report(options) => print(&page::write_page(&options)?).map(|()| ExitCode::SUCCESS),
        Command::Coverage { directory } => print_report(&scenario::coverage(&directory)?, format),
        Command::Recheck { file } => print_report(&runs::recheck(&file)?, format),
        Command::BinaryCommand(run) => run_with_binary(&host, global, run).await,
    }
}

#[expect(clippy::too_many_lines, reason = "a table with one arm for each command")]
async fn run_with_binary(
    host: &Host,
    global: GlobalArguments,
    run: BinaryCommand,
) -> Result<ExitCode, ChaosError> {
    let group = GroupOptions {
        directory: global.data_dir,
        replicas: usize::from(global.replicas),
        ..GroupOptions::new(navarch_program(global.navarch)?)
    };
    let format = global.output;
    match run {
        BinaryCommand::Kills(options) => {
            print_report(&runs::kills(host, group, options).await?, format)
        }
        BinaryCommand::Availability(options) => {
            print_report(&runs::availability(host, group, options).await?, format)
        }
        BinaryCommand::Formation { kills } => {
            let options = runs::FormationOptions { kills };
            print_report(&runs::formation(host, group, options).await?, format)
        }
        BinaryCommand::Etcd { etcd, clients, duration, rounds, judge } => {
            let Some(program) = find_etcd(etcd) else {
                let remedy = "run tests/peers/install.sh, or pass --etcd";
                return Ok(skip(&format!("etcd is not installed; {remedy}")));
            };
            let options = runs::EtcdOptions { program, clients, duration, rounds, judge };
            print_report(&runs::etcd(host, group, options).await?, format)
        }
        BinaryCommand::Fleet { nodes, interval, duration, clients, judge } => {
            let options = runs::FleetOptions { nodes, interval, duration, clients, judge };
            print_report(&runs::fleet(host, group, options).await?, format)
        }
        BinaryCommand::Steps { operation, .. } if !operation.is_empty() => {
            print_report(&runs::operation_steps(host, &group, &operation).await?, format)
        }
        BinaryCommand::Steps { points, limit, random, cloud, .. } => {
            let options = runs::StepsOptions { points, limit, random, cloud };
            print_report(&runs::all_steps(host, group, options).await?, format)
        }
        BinaryCommand::Clocks(options) => {
            print_report(&runs::clocks(host, group, options).await?, format)
        }
        BinaryCommand::Mutants(options) => {
            print_report(&runs::mutants(host, group, options).await?, format)
        }
        BinaryCommand::Scenario(options) => {
            print_report(&scenario::suite(host, group, options).await?, format)
        }
        BinaryCommand::Upgrade(options) => {
            print_report(&runs::upgrade(host, group, options).await?, format)
        }
        BinaryCommand::PowerLoss(options) => {
            print_report_or_skip(runs::power_loss(host, group, options).await?, format)
        }
        BinaryCommand::Commands(options) => {
            print_report(&runs::commands(host, group, options).await?, format)
        }
        BinaryCommand::Outbox(options) => {
            print_report(&runs::outbox(host, group, options).await?, format)
        }
        BinaryCommand::Orders(options) => {
            print_report(&runs::orders(host, group, options).await?, format)
        }
        BinaryCommand::Leaders(options) => {
            print_report(&runs::leaders(host, group, options).await?, format)
        }
        BinaryCommand::Observers(options) => {
            print_report(&runs::observers(host, group, options).await?, format)
        }
        BinaryCommand::Watchers(options) => {
            print_report(&runs::watchers(host, group, options).await?, format)
        }
        BinaryCommand::Cutoff(options) => {
            print_report(&runs::cutoff(host, group, options).await?, format)
        }
        BinaryCommand::Silence(options) => {
            print_report(&runs::silence(host, group, options).await?, format)
        }
        BinaryCommand::Scale(options) => {
            print_report(&runs::scale(host, group, options).await?, format)
        }
        BinaryCommand::Rest(options) => {
            print_report(&runs::rest(host, group, options).await?, format)
        }
        BinaryCommand::Durability { writes } => {
            let Some(strace) = find_strace() else {
                return Ok(skip("strace is not installed"));
            };
            let options = runs::DurabilityOptions { strace, writes };
            print_report(&runs::durability(host, group, options).await?, format)
        }
    }
}

async fn simulate(
    host: &Host,
    options: runs::SimOptions,
    format: Format,
) -> Result<ExitCode, ChaosError> {
    let Some(seed) = options.seed else {
        return print_report(&runs::sim(host, options).await?, format);
    };
    let runs::SimOptions { only, trace, .. } = options;
    let one = SeedOptions { seed, only, trace, verbose: true, ..SeedOptions::default() };
    let outcome = match runs::run_in_process(&one)? {
        Some(outcome) => outcome,
        None => runs::replay(host, &one).await?,
    };
    print_report(&outcome, format)
}

/// Prints a report and returns a failure exit code if it contains violations.
fn print_report(report: &impl Report, format: Format) -> Result<ExitCode, ChaosError> {
    let failed = |source: io::Error| ChaosError::System { what: "print".to_owned(), source };
    print(&report::text(report, format).map_err(|error| failed(error.into()))?)?;
    let passed = report.violations().is_empty();
    Ok(if passed { ExitCode::SUCCESS } else { ExitCode::from(EXIT_FAILURE) })
}

fn print(text: &str) -> Result<(), ChaosError> {
    let failed = |source: io::Error| ChaosError::System { what: "print".to_owned(), source };
    writeln!(io::stdout(), "{text}").map_err(failed)
}

/// Prints a report, or the reason why the run was skipped on this machine.
fn print_report_or_skip(
    made: Result<impl Report, String>,
    format: Format,
) -> Result<ExitCode, ChaosError> {
    made.map_or_else(|why| Ok(skip(&why)), |report| print_report(&report, format))
}

/// Prints why a run was skipped and returns a success exit code.
fn skip(reason: &str) -> ExitCode {
    print_error(&format!("SKIPPED: {reason}"));
    ExitCode::SUCCESS
}

fn print_error(text: &str) {
    // A failed write to stderr cannot be reported anywhere.
    let _ = writeln!(io::stderr(), "{text}");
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
