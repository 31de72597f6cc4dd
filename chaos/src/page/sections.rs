use maud::{Html, html};

use super::{
    Digest,
    around::around,
    findings::{Finding, title},
    format::{count, duration, moment, number},
    simulated::Simulated,
    timeline::timeline,
};
use crate::{
    record::{FailedSeed, RunRecord, Verdict},
    sim::REGRESSIONS,
};

/// Maximum number of failed seeds shown in a table.
const MAX_SEEDS: usize = 50;
const MAX_HASHES: usize = 5;

/// Renders a verdict as a symbol and a word.
fn verdict(verdict: Verdict) -> Html {
    let (class, mark, word) = match verdict {
        Verdict::Held => ("held", "✔", "held"),
        Verdict::Violated => ("violated", "✘", "violated"),
        Verdict::Unknown => ("unknown", "?", "unknown"),
    };
    html! { span.verdict.(class) { span aria-hidden="true" { (mark) } " " (word) } }
}

/// Renders the table of invariant results.
pub(super) fn invariants(digest: &Digest) -> Html {
    html! {
        section aria-labelledby="invariants" {
            h2 id="invariants" { "Invariants" }
            @if digest.findings.is_empty() {
                p.none { "No invariants were checked in this directory." }
            } @else {
                div.scroll { table {
                    caption { "Each invariant with its evidence, violated and unknown ones first" }
                    thead { tr { th { "Verdict" } th { "Invariant" } th.number { "Runs" } th.number { "Checked" } th { "Evidence" } } }
                    tbody { @for finding in &digest.findings { (row(finding)) } }
                } }
            }
        }
    }
}

fn row(finding: &Finding) -> Html {
    let runs = finding.held + finding.violated + finding.unknown;
    html! {
        tr {
            td { (verdict(finding.verdict)) }
            th scope="row" { code { (finding.invariant) } }
            td.number {
                (number(runs))
                @if finding.violated + finding.unknown > 0 {
                    br; small { (number(finding.violated)) " violated, " (number(finding.unknown)) " unknown" }
                }
            }
            td.number { (number(finding.checked)) }
            td.evidence {
                @for (run, evidence) in &finding.evidence { p { span.run { (run) } " " (evidence) } }
            }
        }
    }
}

/// Renders the table of fault coverage.
pub(super) fn coverage(digest: &Digest) -> Html {
    html! {
        section aria-labelledby="coverage" {
            h2 id="coverage" { "Fault coverage" }
            @if digest.coverage.is_empty() {
                p.none { "No faults are recorded in this directory." }
            } @else {
                div.scroll { table {
                    caption { "Every fault: how often it was injected into processes and in simulation, skipped, or indeterminate" }
                    thead { tr {
                        th { "Fault" } th.number { "Injected" } th.number { "In simulation" } th.number { "Skipped" }
                        th.number { "Indeterminate" } th { "Reason" }
                    } }
                    tbody {
                        @for (fault, of) in &digest.coverage {
                            tr.never[!of.was_injected()] {
                                th scope="row" { code { (fault) } }
                                @for value in [of.injected, of.simulated, of.skipped, of.indeterminate] {
                                    td.number { @if value == 0 { span.zero { "–" } } @else { (number(value)) } }
                                }
                                td.evidence {
                                    @if !of.was_injected() { strong { "never injected. " } }
                                    @for why in &of.why { p { (why) } }
                                }
                            }
                        }
                    }
                } }
            }
        }
    }
}

/// Renders the section on simulation results.
pub(super) fn seeds(digest: &Digest) -> Html {
    html! {
        section aria-labelledby="seeds" {
            h2 id="seeds" { "Simulated seeds" }
            @match &digest.simulated {
                None => p.none { "This directory has no simulation results." },
                Some(all) => (simulated(all)),
            }
        }
    }
}

fn simulated(all: &Simulated) -> Html {
    html! {
        p {
            (count(all.seeds, "seed", "seeds")) " in " (count(all.records, "run", "runs")) ", "
            (duration(all.simulated_ms)) " of simulated time, "
            (format!("{:.0}", all.seeds_per_minute_and_core)) " seeds per minute per core at best, "
            (format!("{:.0}", all.median_rate)) " at the median. "
            @if all.failed.is_empty() { "None failed." } @else { strong { (number(all.failed.len() as u64)) " failed." } }
        }
        (failed(&all.failed, "Failed seeds and their replay commands"))
        div.scroll { table {
            caption { "Regression seeds, which once found a bug and run in every batch" }
            thead { tr { th.number { "Seed" } th { "Found" } } }
            tbody { @for (seed, found) in REGRESSIONS {
                tr { th.number scope="row" { (seed) } td.evidence { (found) } }
            } }
        } }
        (failed(&all.fixed, "Seeds that failed in an older run but pass in a newer one"))
        @if all.repeated.is_empty() {
            p.none { "No seed was run twice, so determinism was not verified." }
        } @else {
            p {
                (count(all.repeated.len() as u64, "seed was", "seeds were"))
                " run twice with identical traces; sample trace hashes: "
                @for (seed, hash) in all.repeated.iter().take(MAX_HASHES) { code { (seed) " " (hash) } " " }
            }
        }
    }
}

fn failed(seeds: &[FailedSeed], caption: &str) -> Html {
    html! {
        @if !seeds.is_empty() {
            div.scroll { table {
                caption { (caption) }
                thead { tr { th.number { "Seed" } th { "Found" } th { "Replay" } } }
                tbody { @for seed in seeds.iter().take(MAX_SEEDS) {
                    tr {
                        th.number scope="row" { (seed.seed) }
                        td.evidence { @for why in &seed.why { p { (why) } } }
                        td { code { (seed.replay) } }
                    }
                } }
            } }
            @if seeds.len() > MAX_SEEDS { p { "and " (number((seeds.len() - MAX_SEEDS) as u64)) " more" } }
        }
    }
}

/// Renders the details of every run, newest first.
pub(super) fn runs(digest: &Digest) -> Html {
    html! {
        section aria-labelledby="runs" {
            h2 id="runs" { "Runs" }
            @for run in digest.runs.iter().rev() { (one(run)) }
        }
    }
}

fn one(run: &RunRecord) -> Html {
    let worst = run.invariants.iter().map(|record| record.verdict);
    let worst = worst.min_by_key(|worst| match worst {
        Verdict::Violated => 0,
        Verdict::Unknown => 1,
        Verdict::Held => 2,
    });
    html! {
        article {
            h3 { (title(run)) @if let Some(worst) = worst { " " (verdict(worst)) } }
            p.hint {
                (moment(run.started_unix_ms)) ", " (duration(run.took_ms)) ", "
                (count(run.faults.len() as u64, "fault", "faults"))
                @if !run.program.is_empty() { ", binary " code { (run.program) } }
                @if run.load.is_empty() { ", no load was measured" }
            }
            @if !run.command.is_empty() { pre { code { (run.command) } } }
            (timeline(run))
            (around(run))
        }
    }
}
