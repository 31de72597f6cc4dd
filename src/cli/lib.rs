//! The command-line interface, with one file per command.
//!
//! | module | contents |
//! |---|---|
//! | `arguments` | the command tree and dispatch |
//! | `settings`, `context_file` | global flags, environment and context file |
//! | `invocation` | a command's settings, printer, clock and client |
//! | `failure` | errors and exit codes |
//! | `output`, `rows` | output formats; the table columns of each record type |
//! | `choices`, `duration`, `file_argument`, `node_selection`, `selector` | argument parsers |
//! | `listing`, `names` | `--watch` and `-o csv` of lists; warnings about unknown names |
//! | `confirm` | `--dry-run`, `--yes` and the confirmation prompt |
//! | `signals`, `telemetry` | signal handling; logging |
//! | `server`, `dev`, `agent`, `fake_cloud` | long-running commands |
//! | `list`, `get`, `cordon`, `uncordon`, `drain`, `node`, `repair`, `gpu` | nodes and their GPUs |
//! | `operation`, `rollout/`, `maintenance` | operations; rollouts; output about nodes in maintenance |
//! | `check/` | active checks and their report |
//! | `node_command`, `issue` | node commands |
//! | `instance`, `terminate`, `pool`, `provider`, `breaker`, `apply`, `config`, `pool_check`, `policy/` | the fleet and its configuration |
//! | `events`, `audit`, `status`, `overview`, `backup`, `replica`, `level`, `tls` | the event log, the status screen, the group |
//! | `top`, `explain`, `cost` | the live view, explanations of decisions, costs |
//! | `topology/` | switches and NVLink domains: the tree, import and export |
//! | `token`, `login/` | API tokens; single sign-on |
//! | `init` | the files of a new group |
//! | `snapshot/` | saving the fleet state to a file and restoring a group from it |
//! | `bench` | load generators |
//! | `sim` | scenarios on simulated fleets |
//! | `context`, `version`, `completion`, `man_pages` | client settings and documentation |

mod agent;
mod agent_check;
mod apply;
mod arguments;
mod audit;
mod backup;
mod bench;
mod breaker;
mod check;
mod choices;
mod completion;
mod config;
mod confirm;
mod context;
mod context_file;
mod cordon;
mod cost;
mod dev;
mod drain;
mod drift;
mod duration;
mod events;
mod explain;
mod failure;
mod fake_cloud;
mod file_argument;
mod get;
mod gpu;
mod init;
mod instance;
mod invocation;
mod issue;
mod level;
mod list;
mod listing;
mod log_filter;
mod login;
mod machine_arguments;
mod maintenance;
mod man_pages;
mod names;
mod node;
mod node_command;
mod node_selection;
mod occupancy;
mod operation;
mod output;
mod overview;
mod policy;
mod pool;
mod pool_check;
mod provider;
mod quit_key;
mod repair;
mod replica;
mod rollout;
mod rows;
mod selector;
mod server;
mod settings;
mod signals;
mod sim;
mod snapshot;
mod status;
mod suspension;
pub mod telemetry;
mod terminate;
mod tls;
mod token;
mod top;
mod topology;
mod uncordon;
mod version;

use std::{env, ffi::OsString, process::ExitCode};

use clap::{
    ArgMatches, FromArgMatches as _,
    error::{ContextKind, ContextValue},
};
use navarch_host::{Clock, SystemSpawner};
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
    run_arguments(arguments.into_iter().collect())
}

fn run_arguments(arguments: Vec<OsString>) -> ExitCode {
    // Monitoring systems run `agent check`, and would read a usage error's exit code as a fault.
    let is_plugin = arguments.windows(2).any(|words| words == ["agent", "check"]);
    let parsed = listing::definition().try_get_matches_from(arguments);
    let parsed = parsed.and_then(|matches| Ok((Arguments::from_arg_matches(&matches)?, matches)));
    let (Arguments { global, command }, matches) = match parsed {
        Ok(arguments) => arguments,
        Err(error) => {
            // clap also returns `--help` and `--version` as errors, with exit code 0. A failure to
            // print, such as to a closed pipe, is ignored.
            let _ = error.print();
            if is_address(&error) {
                output::message(
                    "\ntip: to specify several replicas, separate them with commas in one value",
                );
            }
            let code = if is_plugin && error.use_stderr() { 3 } else { error.exit_code() };
            return ExitCode::from(u8::try_from(code).unwrap_or(1));
        }
    };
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
    let file = match command.offline() {
        true => ContextFile::default(),
        false => ContextFile::load()?.select(global.context.as_deref())?,
    };
    let mut settings = Settings::resolve(global, file, |name| env::var(name).ok())?;
    if settings.token.is_none() && !command.offline() && !matches!(command, Command::Login(_)) {
        settings.token = login::saved::read(&settings.endpoints);
    }
    let mut builder = if command.serves() {
        runtime::Builder::new_multi_thread()
    } else {
        // A single-threaded runtime starts fastest and has the lowest per-call cost for load
        // generators.
        runtime::Builder::new_current_thread()
    };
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
        names::check_pools(flags, &invocation).await;
    }
    match listing::is_watched(flags) {
        true => listing::watch(matches, &mut invocation).await,
        false => command.run(&mut invocation).await,
    }
}
