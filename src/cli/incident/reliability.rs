//! `navarch reliability`: availability, fault rates, repair times and lost GPU-hours.

use clap::{Args, builder::PossibleValuesParser};
use navarch_analysis::{ReliabilityGroup, incident_text as text};
use navarch_client::rpc::GetReliability;
use navarch_proto::api::{GetReliabilityRequest, GetReliabilityResponse, ReliabilityRow};
use navarch_util::{counted, one_line};

use super::{rows::time, timestamp};
use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{Format, Printer, message_value},
    time::Time,
};

/// `navarch reliability`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReliabilityArguments {
    /// Start of the period, such as `5m`, `2026-12-01` or `2026-12-01T08:00:00Z` [default: 30 days
    /// before its end]
    #[arg(long, value_name = "TIME")]
    since: Option<Time>,
    /// End of the period; a date means the start of that UTC day [default: now]
    #[arg(long, value_name = "TIME")]
    until: Option<Time>,
    /// Dimension to group by; node, gpu and rack rank the hardware by its loss
    #[arg(long, default_value = "provider", value_parser = groups())]
    by: String,
    /// Availability target, such as 99.9; lists the shortfall
    #[arg(long, value_name = "PERCENT", value_parser = crate::typed::percent)]
    target: Option<f64>,
    /// Only report on this pool
    #[arg(long)]
    pool: Option<String>,
}

fn groups() -> PossibleValuesParser {
    PossibleValuesParser::new(ReliabilityGroup::ALL.iter().map(|one| one.name()))
}

impl ReliabilityArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let request = GetReliabilityRequest {
            since: timestamp(self.since, invocation),
            until: timestamp(self.until, invocation),
            by: self.by,
            target_percent: self.target,
            pool: self.pool.unwrap_or_default(),
        };
        let report = invocation.call::<GetReliability>("report reliability", request).await?;
        print(&report, self.target, &mut invocation.printer)
    }
}

pub(crate) fn print(
    report: &GetReliabilityResponse,
    target: Option<f64>,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let is_hardware =
        ReliabilityGroup::named(&report.by).is_some_and(ReliabilityGroup::is_hardware);
    match printer.format() {
        Format::Json | Format::Yaml => {
            return printer.value(&message_value("navarch.GetReliabilityResponse", report)?);
        }
        _ if is_hardware => printer.list(&report.hardware, "no failures in this period")?,
        Format::Name => printer.list(&report.rows, "")?,
        Format::Table | Format::Wide => print_tables(report, target, printer)?,
    }
    report.notes.iter().for_each(|note| printer.note(note));
    Ok(())
}

fn print_tables(
    report: &GetReliabilityResponse,
    target: Option<f64>,
    printer: &mut Printer,
) -> Result<(), Failure> {
    let total = report.total.clone().unwrap_or_default();
    if total.observed_node_days + total.unobserved_node_days <= 0.0 {
        printer.note("no nodes were observed in this period");
        return Ok(());
    }
    let days = |days: f64| if days < 100.0 { text::amount(days) } else { format!("{days:.1}") };
    printer.line(&format!(
        "{} to {}: {} from failures; {} of {} observed node-days unavailable{}",
        time(report.since),
        time(report.until),
        counted(total.outages as usize, "outage"),
        days(total.unavailable_node_days),
        days(total.observed_node_days),
        text::silent_nodes(&total),
    ))?;
    for line in text::unobserved(&total).into_iter().chain(text::job_losses(report)) {
        printer.line(&line)?;
    }
    printer.line("")?;
    let rows: Vec<_> = report.rows.iter().chain([&total]).cloned().collect();
    printer.list(&rows, "")?;
    if let Some(target) = target {
        printer.line(&format!("\n{}", shortfalls(&rows, target)))?;
    }
    if !report.classes.is_empty() {
        printer.line("")?;
        printer.list(&report.classes, "")?;
    }
    if !report.repairs.is_empty() {
        printer.line("")?;
        printer.list(&report.repairs, "")?;
    }
    printer.line(
        "\nAvailability counts the classes hardware and unreachable. Rates show their 95% interval.",
    )?;
    if total.lost_gpu_hours > 0.0 {
        printer.line(&format!(
            "Drains waited for jobs during {} of the lost GPU-hours. Costs are estimates, not \
             credits owed.",
            text::amount(total.job_wait_gpu_hours)
        ))?;
    }
    Ok(())
}

fn shortfalls(rows: &[ReliabilityRow], target: f64) -> String {
    let line = |row: &ReliabilityRow| {
        let result = match row.shortfall_node_hours {
            None => "was not observed".to_owned(),
            Some(..=0.0) => format!("met the target of {target}%"),
            Some(hours) => {
                format!("missed the target of {target}% by {} node-hours", text::amount(hours))
            }
        };
        one_line(&format!("{} {result}", text::row_name(row)))
    };
    rows.iter().map(line).collect::<Vec<_>>().join("\n")
}
