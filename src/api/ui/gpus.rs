//! The table of a node's GPUs, with their faults of the last seven days.

use std::{collections::BTreeMap, fmt::Write as _};

use maud::{Html, html};
use navarch_fleet::{LogTime, Node};
use navarch_proto::api::{GetNodeMetricsResponse, GpuIncidentKind, GpuInfo, GpuMetrics};

use super::{
    chart::bar,
    format::{clean, since},
    page::PageContext,
};

/// The width of the seven-day fault timeline, in units of ten minutes.
const WEEK_UNITS: u64 = 1_008;
const UNIT_MS: u64 = 600_000;
/// The full scale of the power bar, which is about the maximum draw of a current GPU.
const MAX_WATTS: i32 = 700;

pub(super) fn gpus(ctx: &PageContext, node: &Node, metrics: &GetNodeMetricsResponse) -> Html {
    let known = metrics.metrics.clone().unwrap_or_default().gpu_metrics;
    let at = metrics
        .reported_at
        .as_ref()
        .map(|at| LogTime::from_ms(navarch_proto::timestamp::to_unix_ms(at)));
    let inventory = node.inventory();
    html! {
        section class="card" id="gpus" data-live {
            header { h2 { "GPUs" } span { @match at {
                Some(at) => { "as of " (since(at, ctx.now)) " ago" },
                None => "no metrics reported",
            } } }
            @if inventory.gpus.is_empty() { p class="more soft" { "The agent found no GPUs." } } @else {
                table class="gpus" {
                    thead { tr {
                        @for name in ["GPU", "Temperature", "Power", "Utilization", "Memory", "XID", "ECC events", "Other faults"] { th scope="col" { (name) } }
                        th scope="col" class="week" { (day_labels(ctx.now)) }
                    } }
                    tbody { @for gpu in &inventory.gpus {
                        @let own = known.iter().find(|one| one.gpu_index == gpu.index);
                        (row(gpu, own, &Week::of(ctx, &gpu.uuid), ctx.now))
                    } }
                }
                div class="legend" {
                    span { "Last 7 days:" }
                    @for (class, word) in [("xid", "XID"), ("heat", "thermal"), ("fixed", "other fault")] {
                        span { svg class="tick" viewBox="0 0 4 14" aria-hidden="true" { path class=(class) d="M2 0v14" {} } (word) }
                    }
                }
            }
        }
    }
}

fn row(gpu: &GpuInfo, gpu_metrics: Option<&GpuMetrics>, week: &Week, now: LogTime) -> Html {
    let cell = |name: &str, text: Option<(String, &str, i64)>| {
        html! { td data-l=(name) { @match text {
            Some((text, unit, percent)) => { (text) " " span class="unit" { (unit) } (bar(u32::try_from(percent.max(0)).unwrap_or(100))) },
            None => span class="faint" { "unknown" },
        } } }
    };
    let count = |count: u32| html! { @if count > 0 { b { (count) } } @else { span class="faint" { "none" } } };
    let percent_of = |part: i64, whole: i64| (part * 100).checked_div(whole).unwrap_or(0);
    html! {
        tr class=[(week.faults > 0).then_some("hot")] {
            th scope="row" title=(clean(&gpu.uuid)) { (gpu.index) }
            (cell("Temperature", gpu_metrics.and_then(GpuMetrics::known_temperature).map(|degrees| (degrees.to_string(), "°C", degrees.into()))))
            (cell("Power", gpu_metrics.and_then(GpuMetrics::known_power_usage).map(|watts| (watts.to_string(), "W", percent_of(watts.into(), MAX_WATTS.into())))))
            (cell("Utilization", gpu_metrics.and_then(GpuMetrics::known_utilization).map(|percent| (format!("{percent:.0}"), "%", percent_from(percent)))))
            (cell("Memory", gpu_metrics.and_then(GpuMetrics::known_memory_used).map(|used| (format!("{}", used >> 30), "GiB", percent_of(used, gpu.memory_total)))))
            td data-l="XID" {
                @for (code, times) in &week.xids { b class="bad" { (clean(code)) } @if *times > 1 { " × " (times) } " " }
                @if week.xids.is_empty() { (count(0)) }
            }
            td data-l="ECC events" { (count(week.ecc_events)) }
            td data-l="Other faults" { (count(week.other_faults)) }
            td class="week full" { (week.timeline(now)) }
        }
    }
}

#[allow(clippy::cast_possible_truncation, reason = "the value is a percentage")]
fn percent_from(percent: f64) -> i64 {
    percent.round() as i64
}

/// A GPU's faults over the last seven days: their count, and an SVG path for each category.
#[derive(Default)]
struct Week {
    faults: u32,
    xids: BTreeMap<String, u32>,
    ecc_events: u32,
    other_faults: u32,
    xid: String,
    heat: String,
    other: String,
}

impl Week {
    /// Collects a GPU's faults. As in `navarch gpu history`, a scoped token sees only faults since
    /// the node joined its pool.
    fn of(ctx: &PageContext, gpu: &str) -> Self {
        let mut week = Self::default();
        let history = ctx.fleet.gpu_history(gpu, ctx.now.minus_ms(WEEK_UNITS * UNIT_MS));
        for incident in history.iter().filter(|one| one.kind == GpuIncidentKind::Fault) {
            let ago = ctx.now.as_ms().saturating_sub(incident.last_at.as_ms()) / UNIT_MS;
            if ago >= WEEK_UNITS {
                continue;
            }
            let (x, text) = (WEEK_UNITS - ago, incident.text.to_lowercase());
            let path = if text.contains("xid") {
                &mut week.xid
            } else if text.contains("temperature") || text.contains("thermal") {
                &mut week.heat
            } else {
                &mut week.other
            };
            let _ = write!(path, "M{x} 1v20");
            let count = match text.strip_prefix("xid ") {
                Some(code) => week.xids.entry(code.to_owned()).or_default(),
                None if text.starts_with("ecc") => &mut week.ecc_events,
                None => &mut week.other_faults,
            };
            *count = count.saturating_add(incident.count);
            week.faults = week.faults.saturating_add(incident.count);
        }
        week
    }

    fn timeline(&self, now: LogTime) -> Html {
        let midnight = now.as_ms() % 86_400_000 / UNIT_MS;
        let mut days = String::new();
        for day in 0..7 {
            let _ = write!(days, "M{} 2V22", WEEK_UNITS.saturating_sub(midnight + day * 144));
        }
        html! {
            svg viewBox="0 0 1008 22" preserveAspectRatio="none" role="img" aria-label=(format!("Last 7 days: {} faults", self.faults)) {
                path class="days" d={ (days) "M0 21.5H1008" } {}
                path class="fixed" d=(self.other) {} path class="heat" d=(self.heat) {} path class="xid" d=(self.xid) {}
            }
        }
    }
}

/// Labels each day of the timeline at its midnight, UTC.
fn day_labels(now: LogTime) -> Html {
    // The weekday names start with Thursday, because days are counted from Thursday, 1 January
    // 1970.
    const NAMES: [&str; 7] = ["Thu", "Fri", "Sat", "Sun", "Mon", "Tue", "Wed"];
    let percent = |day: u32| {
        100.0
            - (now.as_ms() - LogTime::of_day(day).as_ms()) as f64 * 100.0
                / (WEEK_UNITS * UNIT_MS) as f64
    };
    html! {
        span class="hidden" { "Last 7 days" }
        svg aria-hidden="true" {
            @for day in now.day().saturating_sub(6)..=now.day() {
                text x=(format!("{:.1}%", percent(day).min(95.0))) y="15" { (NAMES[day as usize % 7]) }
            }
        }
    }
}
