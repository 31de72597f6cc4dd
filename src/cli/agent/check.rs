//! `navarch agent check`, which follows the conventions of a monitoring plugin.

use std::{collections::BTreeMap, path::PathBuf};

use clap::Args;
use navarch_agent::{AgentConfig, check_once};
use navarch_agent_protocol::machine_checks::{COMPONENT, HOLD, REPAIR, VERSIONS};
use navarch_fleet::CoverageState;
use navarch_proto::api::{
    HealthCheckResult, HealthStatus, MachineChecks, MachineExpectations, SourceCoverage,
};
use navarch_util::{counted, one_line};
use serde::Serialize;

use super::{check_events, machine_arguments::MachineArguments};
use crate::{
    choices::parse_pair,
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::{Cell, CellStyle, Column, Format, message, render},
};

const COLUMNS: [Column; 5] = [
    Column::always("Check"),
    Column::wide("Component"),
    Column::always("Status"),
    Column::always("Action"),
    Column::always("Message"),
];
const COVERAGE_COLUMNS: [Column; 3] =
    [Column::always("Source"), Column::always("Coverage"), Column::always("Reason")];

/// `navarch agent check`
#[derive(Clone, Debug, Args)]
pub(crate) struct CheckArguments {
    #[command(flatten)]
    machine: MachineArguments,
    /// What the machine must have: `ports`, `gbps`, `nvme`, `nvlinks`, `mount`, or a version such as
    /// `driver=580.*`; may be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = parse_pair)]
    expect: Vec<(String, String)>,
    /// Directory that stores previously active network ports and error counters between runs
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
}

/// A monitoring plugin's status, from best to worst.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "lowercase")]
enum Status {
    Ok,
    Unknown,
    Warning,
    Critical,
}

impl Status {
    fn exit_code(self) -> u8 {
        [0, 3, 1, 2][self as usize]
    }

    fn cell(self) -> Cell {
        let styles = [CellStyle::Good, CellStyle::Plain, CellStyle::Warning, CellStyle::Bad];
        Cell::styled(["ok", "unknown", "warning", "critical"][self as usize], styles[self as usize])
    }
}

#[derive(Serialize)]
struct Row {
    check: String,
    component: String,
    status: Status,
    action: String,
    message: String,
}

#[derive(Serialize)]
struct Output {
    status: Status,
    checks: Vec<Row>,
    facts: BTreeMap<String, String>,
    coverage: Vec<Source>,
}

#[derive(Serialize)]
struct Source {
    source: String,
    state: String,
    reason: String,
}

impl From<SourceCoverage> for Source {
    fn from(SourceCoverage { source, state, reason }: SourceCoverage) -> Self {
        Self { source, state, reason }
    }
}

impl Row {
    /// Returns an unknown result for a blind spot. A single run needs no events from the driver.
    fn of_blind_spot(one: &SourceCoverage) -> Option<Self> {
        (CoverageState::Unreadable.matches(one) && one.source != "gpu-events").then(|| Self {
            check: "coverage".to_owned(),
            component: one.source.clone(),
            status: Status::Unknown,
            action: String::new(),
            message: format!("cannot read {}: {}", one.source, one.reason),
        })
    }
}

impl From<HealthCheckResult> for Row {
    fn from(mut result: HealthCheckResult) -> Self {
        let status = match result.status() {
            HealthStatus::Healthy => Status::Ok,
            HealthStatus::Unknown => Status::Unknown,
            HealthStatus::Degraded => Status::Warning,
            HealthStatus::Unhealthy => Status::Critical,
        };
        let mut take = |key| result.details.remove(key);
        let action = take(HOLD).map(|_| HOLD.to_owned()).or(take(REPAIR)).unwrap_or_default();
        let component = take(COMPONENT).unwrap_or_default();
        Self { check: result.check_name, component, status, action, message: result.message }
    }
}

impl CheckArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let status = match self.inspect(invocation).await {
            Ok(output) => {
                match print(&output, invocation) {
                    Err(failure) if failure.kind() != FailureKind::OutputClosed => {
                        message(&failure.to_string())
                    }
                    _ => {}
                }
                output.status
            }
            Err(why) => {
                message(&format!("UNKNOWN: {why}"));
                Status::Unknown
            }
        };
        match status.exit_code() {
            0 => Ok(()),
            code => Err(Failure::new(FailureKind::Reported(code), "")),
        }
    }

    async fn inspect(self, invocation: &Invocation) -> Result<Output, String> {
        let checks =
            MachineChecks { expect: Some(expectations(&self.expect)?), ..Default::default() };
        let options = self.machine.options()?;
        self.machine.check_kernel_log()?;
        if let Some(folder) = &self.state_dir {
            std::fs::create_dir_all(folder).map_err(|error| {
                format!("cannot create --state-dir {}: {error}", folder.display())
            })?;
        }
        let config = AgentConfig {
            state_dir: self.state_dir,
            ..self.machine.config("check".to_owned(), invocation)
        };
        let report =
            check_once(&config, &options, checks, (&invocation.clock, &invocation.spawner)).await;
        let report = report.map_err(|error| format!("cannot check the machine: {error}"))?;
        let of_events = check_events::results(&report)?;
        let mut checks: Vec<Row> =
            report.results.into_iter().chain(of_events).map(Row::from).collect();
        checks.extend(report.coverage.iter().filter_map(Row::of_blind_spot));
        checks.sort_by_key(|row| std::cmp::Reverse(row.status));
        // The `port-counters` check does not affect the exit status, because many healthy network
        // cards have unreadable counters.
        let decisive = checks.iter().filter(|row| row.check != "port-counters");
        let status = decisive.map(|row| row.status).max().unwrap_or(Status::Ok);
        let coverage = report.coverage.into_iter().map(Source::from).collect();
        Ok(Output { status, checks, facts: report.facts, coverage })
    }
}

fn expectations(pairs: &[(String, String)]) -> Result<MachineExpectations, String> {
    let mut expect = MachineExpectations::default();
    for (key, value) in pairs {
        let count = || {
            value
                .parse()
                .map(Some)
                .map_err(|_| format!("--expect {key}={value}: give a whole number"))
        };
        match key.as_str() {
            "ports" => expect.ports = count()?,
            "gbps" => expect.gbps = count()?,
            "nvme" => expect.nvme = count()?,
            "nvlinks" => expect.nvlinks = count()?,
            "mount" if value.starts_with('/') => expect.mounts.push(value.clone()),
            "mount" => return Err(format!("--expect mount={value}: give an absolute path")),
            key if VERSIONS.contains(&key) => {
                drop(expect.versions.insert(key.to_owned(), value.clone()))
            }
            _ => {
                let versions = VERSIONS.join(", ");
                return Err(format!(
                    "--expect {key}: unknown key; use ports, gbps, nvme, nvlinks, mount, {versions}"
                ));
            }
        }
    }
    Ok(expect)
}

fn print(output: &Output, invocation: &mut Invocation) -> Result<(), Failure> {
    let printer = &mut invocation.printer;
    let mut worst =
        output.checks.iter().filter(|row| row.status == output.status && row.status != Status::Ok);
    match printer.format() {
        Format::Json | Format::Yaml => return printer.value(output),
        Format::Name => return worst.try_for_each(|row| printer.line(&row.check)),
        Format::Table | Format::Wide => {}
    }
    let summary = match (worst.next(), worst.count()) {
        (None, _) => format!("no problem in {}", counted(output.checks.len(), "result")),
        (Some(first), 0) => format!("{}: {}", first.check, first.message),
        (Some(first), more) => format!("{}: {} (and {more} more)", first.check, first.message),
    };
    printer.line(&format!(
        "{}: {}",
        output.status.cell().text().to_uppercase(),
        one_line(&summary)
    ))?;
    let cells = |row: &Row| {
        let [check, component, action, message] =
            [&row.check, &row.component, &row.action, &row.message].map(|text| Cell::from(&**text));
        vec![check, component, row.status.cell(), action, message]
    };
    let rows: Vec<_> = output.checks.iter().map(cells).collect();
    let is_wide = printer.format() == Format::Wide;
    if !rows.is_empty() {
        printer.line(&render(&COLUMNS, &rows, is_wide, printer.screen()))?;
    }
    let cells = |one: &Source| {
        Vec::from([&one.source, &one.state, &one.reason].map(|text| Cell::from(&**text)))
    };
    let rows: Vec<_> = output.coverage.iter().map(cells).collect();
    printer.line("")?;
    printer.line(&render(&COVERAGE_COLUMNS, &rows, is_wide, printer.screen()))
}
