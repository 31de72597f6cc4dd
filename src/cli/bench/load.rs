//! Connects the load generators to the settings, the terminal and the exit codes.

use std::sync::Arc;

use clap::Args;
use navarch_bench::{Console, Error, Latency, Outcome, ProgressLine, Report, Target};
use navarch_client::rpc::ListNodes;
use navarch_proto::api::ListNodesRequest;

use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Format, Printer, Progress, message},
    signals,
};

const CHECK_STATUS: &str = "run `navarch status` to check the replica group";
const PAGE_SIZE: u32 = 1_000;

/// The flags of every benchmark that calls a group.
#[derive(Clone, Copy, Debug, Args)]
pub(super) struct TargetArguments {
    /// Run even if the group has nodes that no benchmark registered
    #[arg(long)]
    force: bool,
}

impl TargetArguments {
    /// Returns the configured replicas as a benchmark's target. SIGINT stops the benchmark early.
    pub(super) async fn open(self, invocation: &Invocation) -> Result<Target, Failure> {
        if !self.force {
            require_no_other_nodes(invocation).await?;
        }
        Ok(Target {
            endpoints: invocation.settings.endpoints.clone(),
            client_options: invocation.client_options(),
            call_options: invocation.call_options(),
            clock: invocation.clock.clone(),
            spawner: Arc::clone(&invocation.spawner),
            stop: signals::stop_on_signal(&invocation.spawner)?,
            console: Arc::new(Stderr),
        })
    }
}

async fn require_no_other_nodes(invocation: &Invocation) -> Result<(), Failure> {
    let client = invocation.client()?;
    let mut request = ListNodesRequest { page_size: PAGE_SIZE, ..ListNodesRequest::default() };
    loop {
        let what = "check that the group has only benchmark nodes";
        let page = invocation.call_on::<ListNodes>(&client, what, request.clone()).await?;
        if let Some(node) = page.nodes.iter().find(|node| node.provider != navarch_bench::PROVIDER)
        {
            let message = format!(
                "the group manages other nodes, such as {}; a benchmark can overload the replicas, \
                 and its own nodes stay registered",
                node.node_id
            );
            return Err(Failure::refused(message).help("use an empty group, or add --force"));
        }
        if page.next_page_token.is_empty() {
            return Ok(());
        }
        request.page_token = page.next_page_token;
    }
}

struct Stderr;

impl Console for Stderr {
    fn message(&self, text: &str) {
        message(text);
    }

    fn progress(&self) -> Box<dyn ProgressLine> {
        Box::new(Progress::start())
    }
}

impl ProgressLine for Progress {
    fn update(&self, text: &str) {
        Progress::update(self, text);
    }

    fn finish(self: Box<Self>) {
        Progress::finish(*self);
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        match error {
            Error::Client(error) => Self::usage(error.to_string()),
            Error::Call { what, error } => Self::from_call(what, &error),
            Error::Registration(message) => Self::refused(message).help(CHECK_STATUS),
            Error::Failed(message) => Self::refused(message),
        }
    }
}

/// Prints the report. Returns an error if every call failed.
pub(super) fn print(outcome: &Outcome, printer: &mut Printer) -> Result<(), Failure> {
    let Outcome { report, examples } = outcome;
    for (code, example) in examples {
        message(&format!("{code}: {example}"));
    }
    print_report(report, printer)?;
    if report.ok > 0 || report.failed == 0 {
        return Ok(());
    }
    let kind = match report.errors.keys().next() {
        Some(&"unavailable") => FailureKind::Unreachable,
        Some(&"deadline_exceeded") => FailureKind::TimedOut,
        Some(&("unauthenticated" | "permission_denied")) => FailureKind::NotAllowed,
        _ => FailureKind::Refused,
    };
    let message = format!("all {} calls failed", report.failed);
    Err(Failure::new(kind, message).help(CHECK_STATUS))
}

/// Writes the report to stdout. JSON output is a single line.
fn print_report(report: &Report, printer: &mut Printer) -> Result<(), Failure> {
    match printer.format() {
        Format::Json => {
            let text = serde_json::to_string(report)
                .map_err(|error| Failure::refused(format!("cannot write the report: {error}")))?;
            printer.line(&text)
        }
        Format::Yaml => printer.value(report),
        Format::Table | Format::Wide | Format::Name => printer.line(&text(report)),
    }
}

fn text(report: &Report) -> String {
    let Latency { p50, p90, p99, max } = &report.latency_ms;
    let mut text = format!(
        "{} by {} clients for {:.1} s: {} ok, {} failed, {:.0}/s\n\
         latency ms: p50 {p50:.2}, p90 {p90:.2}, p99 {p99:.2}, max {max:.2}",
        report.operation,
        report.clients,
        report.duration_s,
        report.ok,
        report.failed,
        report.rate_per_s
    );
    for (code, count) in &report.errors {
        text.push_str(&format!("\n{code}: {count}"));
    }
    text
}
