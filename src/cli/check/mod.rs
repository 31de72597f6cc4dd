//! `navarch check`
//!
//! | module | contents |
//! |---|---|
//! | `run` | starting a sweep, and waiting for its verdicts |
//! | `machines` | the machines behind a pool's nodes |
//! | `report` | the HTML report for the provider |
//! | `rows` | table columns |

mod machines;
mod report;
mod rows;
mod run;

use std::path::PathBuf;

use clap::Subcommand;
use navarch_client::{
    Client,
    rpc::{CancelSweep, GetSweep, ListSweeps},
};
use navarch_fleet::sweep_name;
use navarch_proto::api::{self, CheckRunState, Sweep};
use navarch_util::typed;

use self::{machines::Machines, rows::members, run::RunArguments};
use super::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Format, Record as _, message_value},
};

/// `navarch check ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum CheckCommand {
    /// Run a hardware test (active check) on a pool's idle nodes and wait for the verdicts; exits
    /// with 1 if a node is faulty, if no node passed, or if the check ended early
    Run(RunArguments),
    /// List running and recent checks, newest first
    List {
        /// Only list the checks of this pool
        #[arg(long)]
        pool: Option<String>,
    },
    /// Show a check's verdict for each node, and the runs that did not pass; `-o wide` shows all
    /// runs
    #[command(alias = "get")]
    Status {
        /// Check ID, such as check-3 [default: the newest]
        #[arg(value_parser = parse_id)]
        id: Option<u64>,
        /// Also write an HTML report for the provider to this file
        #[arg(long, value_name = "FILE")]
        report: Option<PathBuf>,
    },
    /// End a check and release its nodes; the results so far are kept
    Cancel {
        /// Check ID, such as check-3
        #[arg(value_parser = parse_id)]
        id: u64,
    },
}

/// Parses a check ID such as `check-3`. Also accepts the bare number, as shown in JSON output.
fn parse_id(text: &str) -> Result<u64, String> {
    let text = typed::keyword(text);
    let number = text.trim_prefix("check-").parse();
    number.map_err(|_| "use an ID from `navarch check list`, such as check-3".to_owned())
}

impl CheckCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::Run(arguments) => arguments.run(invocation).await,
            Self::List { pool } => {
                let sweeps = list(pool.unwrap_or_default(), invocation).await?;
                invocation.printer.list(&sweeps, "no checks; `navarch check run` starts one")
            }
            Self::Status { id, report } => status(id, report, invocation).await,
            Self::Cancel { id } => {
                let name = sweep_name(id);
                let request = api::CancelSweepRequest { sweep_id: id };
                let what = format!("cancel {name}");
                let sweep = present(invocation.call::<CancelSweep>(&what, request).await?.sweep)?;
                let value = message_value(Sweep::MESSAGE, &sweep)?;
                invocation.printer.result(&format!("{name} is canceled"), &name, &value)
            }
        }
    }
}

async fn status(
    id: Option<u64>,
    report: Option<PathBuf>,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let id = match id {
        Some(id) => id,
        None => {
            let newest = list(String::new(), invocation).await?.first().map(|sweep| sweep.id);
            let none = "there are no checks; `navarch check run` starts one";
            newest.ok_or_else(|| Failure::new(FailureKind::NotFound, none))?
        }
    };
    let sweep = fetch(id, &invocation.client()?, invocation).await?;
    if let Some(path) = report {
        report::write(&path, &sweep, &Machines::read(&sweep.pool, invocation).await?)?;
    }
    print(&sweep, invocation)
}

async fn list(pool: String, invocation: &Invocation) -> Result<Vec<Sweep>, Failure> {
    let request = api::ListSweepsRequest { pool };
    Ok(invocation.call::<ListSweeps>("list the checks", request).await?.sweeps)
}

async fn fetch(id: u64, client: &Client, invocation: &Invocation) -> Result<Sweep, Failure> {
    let (what, request) =
        (format!("read {}", sweep_name(id)), api::GetSweepRequest { sweep_id: id });
    present(invocation.call_on::<GetSweep>(client, &what, request).await?.sweep)
}

fn present(sweep: Option<Sweep>) -> Result<Sweep, Failure> {
    sweep.ok_or_else(|| {
        Failure::refused("the server's response does not contain the requested check")
    })
}

/// Prints a hardware check's result for each node, and its test runs. Tables omit the runs that
/// passed, except with `-o wide`.
fn print(sweep: &Sweep, invocation: &mut Invocation) -> Result<(), Failure> {
    let printer = &mut invocation.printer;
    printer.one(sweep)?;
    let is_wide = match printer.format() {
        Format::Table => false,
        Format::Wide => true,
        Format::Name | Format::Json | Format::Yaml => return Ok(()),
    };
    printer.line("")?;
    printer.list(&members(sweep), "no nodes")?;
    let runs = sweep.runs.iter().filter(|run| is_wide || run.state() != CheckRunState::Passed);
    let runs: Vec<_> = runs.cloned().collect();
    if runs.is_empty() {
        return Ok(());
    }
    printer.line("")?;
    printer.list(&runs, "")
}

#[cfg(test)]
#[path = "check_test.rs"]
mod tests;
