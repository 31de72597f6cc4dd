use maud::{DOCTYPE, Html, html as template};

use super::{
    Digest, Outcome,
    format::moment,
    measured::{availability, rejoin},
    planted::planted,
    sections::{coverage, invariants, runs, seeds},
};

const STYLE: &str = include_str!("style.css");

/// Renders the report as a single HTML file without scripts or external resources.
pub fn html(digest: &Digest) -> String {
    let (first, last) = digest.span();
    let page = template! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { "Navarch under faults" }
                style { (Html::from_already_escaped_const(STYLE)) }
            }
            body {
                header.(class(digest.outcome())) {
                    p.kicker { "Navarch under faults" }
                    h1 { span.mark aria-hidden="true" { (mark(digest.outcome())) } (digest.outcome().headline()) }
                    p { (moment(first)) " to " (moment(last)) @for build in digest.builds() { " · " (build) } }
                    (totals(digest))
                }
                main {
                    (absent(digest))
                    (invariants(digest))
                    (availability(digest))
                    (rejoin(digest))
                    (planted(digest))
                    (coverage(digest))
                    (seeds(digest))
                    (runs(digest))
                }
                footer {
                    "Written by " code { "navarch-chaos report" } ". Each fault is injected, skipped or indeterminate; an inconclusive \
                         check never counts as a pass."
                }
            }
        }
    };
    page.into_string()
}

/// Returns a symbol for the outcome, so that color is not its only indicator.
fn mark(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Violated => "✘",
        Outcome::Unknown | Outcome::Nothing => "?",
        Outcome::Held => "✔",
    }
}

fn class(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Violated => "violated",
        Outcome::Unknown | Outcome::Nothing => "unknown",
        Outcome::Held => "held",
    }
}

fn totals(digest: &Digest) -> Html {
    template! {
        dl.totals {
            @for (name, value) in digest.totals() {
                div { dt { (name) } dd { (value) } }
            }
        }
    }
}

/// Renders the notice about missing results.
fn absent(digest: &Digest) -> Html {
    template! {
        @if !digest.missing.is_empty() {
            section.notice.unknown aria-labelledby="missing" {
                h2 id="missing" { "Missing results" }
                ul { @for what in &digest.missing { li { (what) } } }
            }
        }
    }
}
