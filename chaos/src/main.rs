//! The `navarch-chaos` binary, which injects faults into replica processes and reports the results.

mod arguments;

use std::{
    io::{self, Write as _},
    process::ExitCode,
};

use clap::Parser as _;
use mimalloc::MiMalloc;
use navarch_chaos::{
    ChaosError, Host,
    etcd::find_etcd,
    page,
    proc::{GroupOptions, navarch_program},
    report::{self, Format, Report},
    runs, scenario,
    sim::SeedOptions,
    strace::find_strace,
};
use tokio::runtime;

use crate::arguments::{Arguments, BinaryCommand, Command, GlobalArguments};

/// Simulated replicas run in this process, so it uses the same allocator as real replicas.
#[global_allocator]
static ALLOCATOR: MiMalloc = MiMalloc;

/// Exit code of a run that failed or found a violation.
const EXIT_FAILURE: u8 = 1;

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
        Command::AgentLoad { directory } => {
            runs::generate_load(&host, &directory).await.map(|()| ExitCode::SUCCESS)
        }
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
        BinaryCommand::Agents(options) => {
            print_report(&runs::agents(host, group, options).await?, format)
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
