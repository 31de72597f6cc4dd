//! The command-line interface. Each domain's folder has its commands and, in `rows`, the table
//! columns of its records.
//!
//! | module | contents |
//! |---|---|
//! | `node`, `health`, `check`, `topology` | nodes, their GPUs and health policies, active checks, locations |
//! | `operation`, `rollout`, `breaker`, `scheduler` | drains and repairs, and what delays them |
//! | `incident` | outages, and the reliability report |
//! | `pool`, `instance`, `provider`, `cost` | capacity |
//! | `config`, `group`, `access` | the configuration; replicas and snapshots; tokens and sign-in |
//! | `status`, `events` | views that span all domains |
//! | `server`, `agent`, `dev`, `fake_cloud` | long-running commands |
//! | `bench`, `sim` | benchmarks; scenarios on simulated fleets |
//! | `context`, `version`, `completion`, `man_pages` | client settings and documentation |
//! | `arguments`, `help` | the command tree and dispatch; the groups of `--help` |
//! | `settings`, `context_file` | global flags, environment and context file |
//! | `invocation` | a command's settings, printer, clock and client |
//! | `failure`, `output` | errors and exit codes; output formats |
//! | `typed`, `choices`, `duration`, `time`, `file_argument` | argument parsers |
//! | `listing`, `watch`, `names` | `--watch` and `-o csv` of lists; warnings about unknown names |
//! | `confirm` | `--dry-run`, `--yes` and the confirmation prompt |
//! | `blocking`, `signals`, `telemetry` | blocking work; signal handling; logging |

mod access;
mod acknowledge;
mod agent;
mod arguments;
mod bench;
mod blocking;
mod breaker;
mod check;
mod choices;
mod completion;
mod config;
mod confirm;
mod context;
mod context_file;
mod cost;
mod dev;
mod duration;
mod events;
mod failure;
mod fake_cloud;
mod file_argument;
mod group;
mod health;
mod help;
mod incident;
mod instance;
mod invocation;
mod listing;
mod man_pages;
mod names;
mod node;
mod operation;
mod output;
mod pause;
mod pool;
mod provider;
mod rollout;
mod scheduler;
mod server;
mod settings;
mod signals;
mod sim;
mod status;
mod support_bundle;
mod target;
pub mod telemetry;
mod time;
mod topology;
mod typed;
mod version;
mod watch;

use std::{env, ffi::OsString, process::ExitCode};

use clap::{
    ArgMatches, FromArgMatches as _,
    error::{ContextKind, ContextValue},
};
use navarch_host::{Clock, SystemSpawner, log_queue};
use tokio::runtime::{self, Runtime};

use self::{
    arguments::{Arguments, Command},
    context_file::ContextFile,
    failure::Failure,
    invocation::Invocation,
    output::{FormatChoice, Printer},
    settings::{GlobalArguments, Settings},
};

/// Default log filter for long-running commands. OpenRaft is limited to errors, because it logs an
/// unreachable replica ten times a second and dumps its state at each start. `navarch_cluster` logs
/// the relevant Raft events.
const SERVING_LEVEL: &str = "info,openraft=error,kube_client=off,kube_runtime=off";

/// Runs the command line `arguments`, which starts with the binary's name, and returns the exit
/// code.
pub fn main(arguments: impl IntoIterator<Item = OsString>) -> ExitCode {
    // The work is done in a non-generic function, so that it is not compiled again in every crate
    // that calls the generic `main`.
    run_and_flush(&arguments.into_iter().collect::<Vec<_>>())
}

fn run_and_flush(arguments: &[OsString]) -> ExitCode {
    // Write the last log lines, also after a panic.
    let _flush = std::mem::DropGuard::new((), |()| log_queue::flush());
    run_arguments(arguments)
}

fn run_arguments(arguments: &[OsString]) -> ExitCode {
    // Monitoring systems run `agent check`, and would read a usage error's exit code as a fault.
    let is_plugin = arguments.windows(2).any(|words| words == ["agent", "check"]);
    let parsed = arguments::parse(arguments);
    let parsed = parsed.and_then(|matches| Ok((Arguments::from_arg_matches(&matches)?, matches)));
    let (Arguments { global, command }, matches) = match parsed {
        Ok(arguments) => arguments,
        Err(error) => {
            // clap also returns `--help` and `--version` as errors, with exit code 0. A failure to
            // print, such as to a closed pipe, is ignored.
            let text = error.to_string();
            match failure::readable(&text) {
                shown if error.use_stderr() && shown != text => output::message(shown.trim_end()),
                _ => drop(error.print()),
            }
            if is_address(&error) {
                output::message(
                    "\ntip: to specify several replicas, separate them with commas in one value",
                );
            }
            let code = if is_plugin && error.use_stderr() { 3 } else { error.exit_code() };
            return ExitCode::from(u8::try_from(code).unwrap_or(1));
        }
    };
    let global = global.without_group_variables(&matches);
    let result = prepare(&global, &command).and_then(|(settings, runtime)| {
        let result = runtime.block_on(run(settings, command, global.output, &matches));
        // Shut down the async runtime without waiting for its threads, because one may be blocked
        // reading input.
        runtime.shutdown_background();
        result
    });
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(failure) => failure.report(),
    }
}

/// Returns whether an address was parsed as the subcommand, as happens with `--server A B`.
fn is_address(error: &clap::Error) -> bool {
    let given = error.get(ContextKind::InvalidSubcommand);
    matches!(given, Some(ContextValue::String(given)) if given.contains(':'))
}

fn prepare(global: &GlobalArguments, command: &Command) -> Result<(Settings, Runtime), Failure> {
    let default_level = if command.serves() { SERVING_LEVEL } else { "error" };
    let level = global.log_level.as_deref().unwrap_or(default_level);
    telemetry::start(level, global.log_format)
        .map_err(|error| Failure::usage(error.to_string()))?;
    if command.serves() {
        telemetry::write_in_background(global.log_format);
    }
    let mut settings = if command.offline() {
        let flags = GlobalArguments { context: None, ..global.clone() };
        let variable =
            |name: &str| env::var(name).ok().filter(|_| name != target::CONTEXT_VARIABLE);
        Settings::resolve(&flags, &ContextFile::default(), &variable)?
    } else {
        Settings::resolve(global, &ContextFile::load()?, &|name| env::var(name).ok())?
    };
    if settings.token.is_none() && !command.offline() && !matches!(command, Command::Login(_)) {
        settings.token = access::login::saved::read(&settings.endpoints);
    }
    let mut builder = if command.serves() {
        runtime::Builder::new_multi_thread()
    } else {
        // A single-threaded runtime starts fastest and has the lowest per-call cost for load
        // generators.
        runtime::Builder::new_current_thread()
    };
    if matches!(command, Command::Agent(_)) {
        // The default is a thread for each CPU, and a GPU machine can have hundreds.
        builder.worker_threads(2);
    }
    let runtime = builder.enable_all().build();
    let runtime = runtime
        .map_err(|error| Failure::refused(format!("cannot start the async runtime: {error}")))?;
    Ok((settings, runtime))
}

async fn run(
    settings: Settings,
    command: Command,
    output: Option<FormatChoice>,
    matches: &ArgMatches,
) -> Result<(), Failure> {
    let clock = Clock::system();
    let mut invocation = Invocation {
        printer: Printer::stdout(settings.output, clock.clone()),
        settings,
        clock,
        spawner: SystemSpawner::current(),
    };
    let (name, flags) = listing::selected(matches);
    if output == Some(FormatChoice::Csv) {
        listing::require_one_list(&name, flags)?;
        invocation.printer.use_csv();
    }
    if !command.offline() {
        names::check_filters(&name, flags, &invocation).await;
    }
    match listing::is_watched(flags) {
        true => watch::run(matches, &mut invocation).await,
        false => command.run(&mut invocation).await,
    }
}
