//! The page of the reliability report.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, Uri},
    response::Response,
};
use maud::{Html, html};
use navarch_analysis::{ReliabilityGroup, incident_text as text};
use navarch_fleet::IncidentClass;
use navarch_proto::api::{
    GetReliabilityRequest, GetReliabilityResponse, ReliabilityInterval, ReliabilityRow,
};
use prost_types::Timestamp;
use serde::Deserialize;
use tonic::Status;

use super::{
    error_page::failed,
    format::{clean, date_and_time, in_query, number, untrusted},
    page::{PageContext, page},
    state::Ui,
};
use crate::operator::incident::report;
use crate::sentences::{capitalized, sentence};

/// The periods that the form offers, in hours. The first is the default.
const PERIODS: [(u32, &str); 6] = [
    (720, "30 days"),
    (1, "hour"),
    (24, "24 hours"),
    (168, "7 days"),
    (2_160, "90 days"),
    (8_760, "year"),
];
const MAX_ROWS: usize = 100;

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Filter {
    hours: Option<u32>,
    /// The start in UTC, in the format of a `datetime-local` input. It overrides `hours`.
    from: String,
    to: String,
    by: String,
    target: String,
}

impl Filter {
    fn to_request(&self, ctx: &PageContext) -> Result<GetReliabilityRequest, Status> {
        let invalid =
            |value: &str, what: &str| Status::invalid_argument(format!("{value:?} is not {what}"));
        let time = |value: &str| {
            let parsed = (!value.is_empty()).then(|| format!("{value}:00Z").parse::<Timestamp>());
            parsed.transpose().map_err(|_| invalid(value, "a time such as 2026-12-01T08:00"))
        };
        let until = time(&self.to)?;
        let end = until.unwrap_or(ctx.now.to_timestamp());
        let seconds =
            end.seconds.saturating_sub(i64::from(self.hours.unwrap_or(PERIODS[0].0)) * 3_600);
        let target = (!self.target.is_empty()).then(|| self.target.parse::<f64>()).transpose();
        Ok(GetReliabilityRequest {
            since: time(&self.from)?.or(Some(Timestamp { seconds, ..end })),
            until,
            by: self.by.clone(),
            target_percent: target
                .map_err(|_| invalid(&self.target, "a percentage such as 99.9"))?,
            pool: String::new(),
        })
    }
}

pub(super) async fn show(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(filter): Query<Filter>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let rendered = ui.dispatcher.run_offloaded(move || render(&ctx, &filter)).await;
    rendered.and_then(|page| page).map_err(|status| failed(&status))
}

fn minute(at: Option<Timestamp>) -> String {
    let (date, time, _) = date_and_time(&at.unwrap_or_default());
    format!("{date} {}", time.get(..5).unwrap_or_default())
}

fn render(ctx: &PageContext, filter: &Filter) -> Result<Html, Status> {
    let report = report(&ctx.fleet, &filter.to_request(ctx)?, ctx.now)?;
    let total = report.total.clone().unwrap_or_default();
    let is_observed = total.availability_percent.is_some();
    let main = html! {
        // The report reads all totals, so the page does not refresh itself.
        div class="head" id="head" data-static {
            div {
                h1 { @if is_observed { (text::percent(total.availability_percent)) " available" (text::silent_nodes(&total)) } @else { "No nodes were observed" } }
                p { (minute(report.since)) " to " (minute(report.until)) " UTC. Observed node-days: " (text::amount(total.observed_node_days)) "." }
                @if let Some(unobserved) = text::unobserved(&total) { p class="warn" { (unobserved) } }
                @if let Some(losses) = text::job_losses(&report) { p { (losses) } }
                @for note in &report.notes { p { (sentence(note)) } }
            }
            @if is_observed { dl class="stats" {
                div { dt { "Faults" } dd { b { (number(total.faults.into())) } } }
                div { dt { "Median repair" } dd { b { (text::hours(total.median_repair_hours)) } " (" (total.open_incidents) " open)" } }
                div { dt { "GPU-hours lost" } dd { b { (text::amount(total.lost_gpu_hours)) } } }
                div { dt { "Estimated cost" } dd { b { (text::row_cost(&total)) } } }
            } }
        }
        (form(filter, &report.by))
        @if is_observed { (charts(&report)) }
        @if ReliabilityGroup::named(&report.by).is_some_and(ReliabilityGroup::is_hardware) { (super::hardware::table(&report)) }
        @else if is_observed { (rows(&report, &total)) }
        div class="columns halves" { (classes(&report)) (repairs(&report)) }
    };
    Ok(page(ctx, "Reliability", "/ui/reliability", &main))
}

fn form(filter: &Filter, by: &str) -> Html {
    let mut periods = PERIODS;
    periods.sort_unstable();
    let chosen = filter.hours.unwrap_or(PERIODS[0].0);
    html! {
        section class="card" {
            form class="filter even" action="/ui/reliability" method="get" aria-label="Report" {
                label { "Period" select name="hours" {
                    @for (hours, name) in periods { option value=(hours) selected[hours == chosen] { "Last " (name) } }
                } }
                label { "Group by" select name="by" {
                    @for one in ReliabilityGroup::ALL { option selected[one.name() == by] { (one.name()) } }
                } }
                @for (label, name, value) in [("From ", "from", &filter.from), ("To ", "to", &filter.to)] {
                    label { (label) span { "UTC, optional" } input type="datetime-local" name=(name) value=(clean(value)); }
                }
                label {
                    "Target " span { "percent" }
                    input type="number" name="target" min="0" max="100" step="any" placeholder="99.9" value=(clean(&filter.target));
                }
                button class="main" { "Show" }
            }
        }
    }
}

/// Returns the smallest round number that is at least `value`, and whose half is round too.
fn axis_top(value: f64, least: f64) -> f64 {
    let value = value.max(least);
    let unit = 10_f64.powf(value.log10().floor());
    let mut tops = [1.0, 2.0, 4.0, 6.0].into_iter().map(|factor| factor * unit);
    tops.find(|top| *top >= value).unwrap_or(10.0 * unit)
}

fn charts(report: &GetReliabilityResponse) -> Html {
    let down = |one: &ReliabilityInterval| {
        let share = 100.0 - one.availability_percent.unwrap_or(100.0);
        (share * (1.0 - one.unobserved_percent / 100.0), one.unobserved_percent)
    };
    html! {
        section class="card" id="charts" {
            header { h2 { "Over time" } span { "times in UTC; gray is node time that was not observed" } }
            div class="pair three" {
                (plot(report, "Unavailable nodes, in percent", 0.1, down))
                (plot(report, "Faults", 2.0, |one| (f64::from(one.faults), 0.0)))
                (plot(report, "GPU-hours lost", 0.02, |one| (one.lost_gpu_hours, 0.0)))
            }
        }
    }
}

/// Renders one bar for each interval, with its unobserved part on top. The vertical axis reaches at least `least`.
fn plot(
    report: &GetReliabilityResponse,
    caption: &str,
    least: f64,
    value: fn(&ReliabilityInterval) -> (f64, f64),
) -> Html {
    let most =
        report.intervals.iter().map(value).map(|(known, gray)| known + gray).fold(0.0, f64::max);
    let top = axis_top(most, least);
    let bar =
        |x: usize, value: f64| format!("M{x}.1 100v-{:.1}h.8V100z", (value / top * 100.0).max(1.0));
    let short = |value: f64| ((value * 1_000.0).round() / 1_000.0).to_string();
    let [since, until] =
        [report.since, report.until].map(|at| date_and_time(&at.unwrap_or_default()));
    let ends = if since.0 == until.0 {
        [since.1, until.1]
    } else {
        [report.since, report.until].map(minute)
    };
    html! {
        div class="plot" {
            p { (caption) }
            div class="scale" { @for mark in [top, top / 2.0, 0.0] { span { (short(mark)) } } }
            svg class="chart" viewBox={ "0 0 " (report.intervals.len()) " 100" } preserveAspectRatio="none" role="img"
                aria-label={ (caption) ": at most " (short(most)) } {
                @for (x, one) in report.intervals.iter().enumerate() {
                    @let (known, gray) = value(one);
                    @if one.availability_percent.is_none() {
                        path class="gap" d={ "M" (x) " 0h1v100h-1z" } {}
                    } @else if gray > 0.0 {
                        path class="unobserved" d=(bar(x, known + gray)) {
                            title { (minute(one.since)) ": " (short(gray)) " not observed" }
                        }
                    }
                    @if known > 0.0 {
                        path class="column" d=(bar(x, known)) { title { (minute(one.since)) ": " (short(known)) } }
                    }
                }
            }
            div class="hours" { @for end in ends { span { (end) } } }
        }
    }
}

fn cells(row: &ReliabilityRow) -> Vec<(&'static str, String)> {
    vec![
        ("Availability", text::percent(row.availability_percent)),
        ("Faults", number(row.faults.into())),
        ("Per 1,000 node-days", text::fault_rate(row)),
        (
            "Repair, p50 / p90",
            [row.median_repair_hours, row.p90_repair_hours].map(text::hours).join(" / "),
        ),
        ("Open", number(row.open_incidents.into())),
        ("GPU-hours lost", text::amount(row.lost_gpu_hours)),
        ("Estimated cost", text::row_cost(row)),
        ("Other GPU-hours", text::amount(row.other_gpu_hours)),
    ]
}

fn rows(report: &GetReliabilityResponse, total: &ReliabilityRow) -> Html {
    let line = |row: &ReliabilityRow, name: Html| {
        let shortfall = row.shortfall_node_hours.filter(|hours| *hours > 0.0);
        html! { tr class=[shortfall.map(|_| "hot")] {
            th scope="row" class="full" {
                (name)
                @if let Some(hours) = shortfall { p class="bad" { (text::amount(hours)) " node-hours below the target" } }
            }
            @for (label, value) in cells(row) { td class="half" data-l=(label) { (value) } }
        } }
    };
    let name = |row: &ReliabilityRow| {
        html! {
            @if report.by == "type" || row.name.is_empty() { (untrusted(&text::row_name(row))) }
            @else { a href={ "/ui/incidents?" (report.by) "=" (in_query(&row.name)) } { (untrusted(&row.name)) } }
        }
    };
    html! {
        section class="card" id="rows" {
            header { h2 { "Failures by " (report.by) } span { "hardware faults, and machines that are confirmed to be down" } }
            table class="totals" {
                thead { tr { th scope="col" { (capitalized(&report.by)) } @for (label, _) in cells(total) { th scope="col" { (label) } } } }
                tbody { @for row in report.rows.iter().take(MAX_ROWS) { (line(row, name(row))) } (line(total, html! { "Total" })) }
            }
            p class="more soft" {
                "Rates show their 95% confidence interval. Drains waited for jobs during " (text::amount(total.job_wait_gpu_hours))
                " of the lost GPU-hours. Costs are estimates, not credits owed. Other GPU-hours were lost to maintenance and the other classes below."
                @if report.rows.len() > MAX_ROWS { " " code { "navarch reliability" } " lists " (report.rows.len() - MAX_ROWS) " more rows." }
            }
        }
    }
}

fn classes(report: &GetReliabilityResponse) -> Html {
    html! {
        section class="card" id="classes" {
            header { h2 { "Time out of service" } span { "unobserved time is neither uptime nor downtime" } }
            @if report.classes.is_empty() { p class="more soft" { "None in this period." } } @else { table class="totals" {
                thead { tr { @for name in ["Class", "Outages", "Node-hours", "GPU-hours"] { th scope="col" { (name) } } } }
                tbody { @for one in &report.classes { tr {
                    th scope="row" class="full" {
                        a href={ "/ui/incidents?class=" (one.class) } { (one.class) }
                        @if IncidentClass::named(&one.class).is_some_and(IncidentClass::is_failure) { " " span class="pill" { "failure" } }
                    }
                    td data-l="Outages" { (number(one.outages.into())) }
                    td data-l="Node-hours" { (text::amount(one.node_hours)) }
                    td data-l="GPU-hours" { (one.gpu_hours.map_or("-".to_owned(), text::amount)) }
                } } }
            } }
        }
    }
}

fn repairs(report: &GetReliabilityResponse) -> Html {
    let labels = ["Lasted", "Failed", "Too recent", "Unknown"];
    html! {
        section class="card" id="repairs" {
            header { h2 { "Repairs" } span { "a repair has lasted after a week without a failure" } }
            @if report.repairs.is_empty() { p class="more soft" { "None in this period." } } @else { table class="totals" {
                thead { tr { th scope="col" { "Repair" } @for name in labels { th scope="col" { (name) } } th scope="col" { "Success rate" } } }
                tbody { @for one in &report.repairs { tr {
                    th scope="row" class="full" { (one.action) }
                    @for (label, count) in labels.into_iter().zip([one.lasted, one.failed, one.pending, one.unknown]) {
                        td data-l=(label) { (number(count.into())) }
                    }
                    td data-l="Success rate" { (one.lasted_percent.map_or("-".to_owned(), |percent| format!("{percent:.0}%"))) }
                } } }
            } }
        }
    }
}
