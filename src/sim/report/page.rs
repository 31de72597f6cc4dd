use std::collections::BTreeSet;

use maud::{DOCTYPE, Html, html};
use navarch_config::format_millis;

use super::chart::{Chart, Curve};
use crate::{
    losses::Cause,
    run::{FullRun, PoolSample, Run},
};

const STYLE: &str = "\
body{font:15px/1.45 system-ui,sans-serif;color:#1b1f24;background:#fff;max-width:920px;margin:2em auto;padding:0 1em}
h1{margin-bottom:.1em}h2{margin-top:1.6em;border-bottom:1px solid #d0d7de}
table{border-collapse:collapse;width:100%;font-size:13px}
th,td{text-align:left;vertical-align:top;padding:.25em .8em .25em 0;border-bottom:1px solid #eaeef2}
.pass{color:#116329;font-weight:600}.fail{color:#b3261e;font-weight:600}
figure{margin:1em 0}figcaption{font-weight:600}figcaption span{font-weight:400;margin-left:.7em}
svg{width:100%;height:auto}svg text{font-size:11px;fill:#57606a}
.grid{stroke:#eaeef2}.mark{stroke:#8c959f;stroke-dasharray:3 3}.line{fill:none;stroke-width:1.8}
code{font-size:12px;word-break:break-all}";

/// Renders the HTML report of a run.
pub(super) fn render(full: &FullRun) -> String {
    let run = &full.run;
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width";
                title { (run.scenario) }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                h1 { (run.scenario) }
                p { (run.description) }
                (summary(run))
                @for (pool, totals) in &full.work { p { "Pool " (pool) ": " (totals) "." } }
                (assertions(run))
                h2 { "Fleet over time" }
                @if !full.lost.is_empty() { (gpu_hours_lost(full)) }
                (charts(run))
                (timeline(run))
                (event_log(run))
            }
        }
        "\n"
    };
    page.into_string()
}

fn summary(run: &Run) -> Html {
    let passed = run.assertions.iter().filter(|one| one.passed).count();
    let (class, word) = if run.passed { ("pass", "passed") } else { ("fail", "failed") };
    html! {
        p {
            span class=(class) { (word) }
            ": " (passed) " of " (run.assertions.len()) " assertions passed. "
            (run.mode) " mode, seed " (run.seed) ", " (format_millis(run.duration_ms)) " long; "
            (run.machines_bought) " machines launched for "
            (format!("{:.2}", run.dollars_spent)) " dollars; " (run.events) " events."
            @if let Some(hash) = &run.journal_hash { " Event log hash " code { (hash) } }
        }
    }
}

fn header(columns: &[&str]) -> Html {
    html! { tr { @for column in columns { th { (column) } } } }
}

fn assertions(run: &Run) -> Html {
    html! {
        h2 { "Assertions" }
        table {
            (header(&["Result", "Assertion", "Condition", "When", "Evidence"]))
            @for one in &run.assertions {
                tr {
                    @if one.passed { td.pass { "pass" } } @else { td.fail { "FAIL" } }
                    td { (one.name) } td { (one.claim) } td { (one.when) } td { (one.evidence) }
                }
            }
        }
    }
}

fn charts(run: &Run) -> Html {
    let pools: BTreeSet<_> = run.samples.iter().flat_map(|sample| sample.pools.keys()).collect();
    let chart = |title: &str, at_least, lines| {
        Chart { title, lines, end_ms: run.duration_ms, at_least, marks: &run.timeline }.render()
    };
    let mut charts = Vec::new();
    for pool in &pools {
        let line = |name, value: fn(&PoolSample) -> u32| {
            curve(run, name, |sample| Some(f64::from(value(sample.pools.get(*pool)?))))
        };
        let lines = vec![
            line("target", |one| one.target),
            line("size", |one| one.size),
            line("healthy", |one| one.healthy),
        ];
        charts.push(chart(&format!("Pool {pool}"), 1.0, lines));
    }
    let lines = pools.iter().map(|pool| {
        curve(run, pool, |sample| sample.pools.get(*pool).and_then(|one| one.utilization))
    });
    charts.push(chart("GPU utilization, percent", 100.0, lines.collect()));
    let launched = curve(run, "launched so far", |sample| Some(f64::from(sample.machines_bought)));
    charts.push(chart("Machines launched", 1.0, vec![launched]));
    let spent = curve(run, "spent so far", |sample| Some(sample.dollars_spent));
    charts.push(chart("Dollars", 1.0, vec![spent]));
    html! { @for chart in charts { (chart) } }
}

fn gpu_hours_lost(FullRun { run, lost, .. }: &FullRun) -> Html {
    let lines = Cause::ALL.map(|cause| {
        let points = run
            .samples
            .iter()
            .zip(lost)
            .map(|(sample, lost)| (sample.at_ms, Some(lost.of(Some(cause)))));
        Curve { name: cause.name(), points: points.collect() }
    });
    Chart {
        title: "GPU-hours lost",
        lines: lines.into(),
        end_ms: run.duration_ms,
        at_least: 1.0,
        marks: &run.timeline,
    }
    .render()
}

fn curve<'a>(
    run: &Run,
    name: &'a str,
    value: impl Fn(&crate::run::Sample) -> Option<f64>,
) -> Curve<'a> {
    let points = run.samples.iter().map(|sample| (sample.at_ms, value(sample)));
    Curve { name, points: points.collect() }
}

fn timeline(run: &Run) -> Html {
    html! {
        h2 { "Timeline" }
        table {
            (header(&["At", "Step", "Result"]))
            @for step in &run.timeline {
                tr { td { (format_millis(step.at_ms)) } td { (step.step) } td { (step.result) } }
            }
        }
    }
}

fn event_log(run: &Run) -> Html {
    html! {
        h2 { "Event log" }
        p {
            "Routine events of each machine are not shown."
            @if run.journal_left_out > 0 {
                " Other events omitted from the middle of the run: " (run.journal_left_out) "."
            }
        }
        table {
            (header(&["Time", "Event", "Subject", "Actor", "Reason and changes"]))
            @for line in &run.journal {
                @let time = jiff::Timestamp::from_millisecond(line.time_ms).unwrap_or_default();
                tr {
                    td { (time.strftime("%d %H:%M:%S")) }
                    td { (line.kind) } td { (line.subject) } td { (line.actor) } td { (line.text) }
                }
            }
        }
    }
}
