use maud::{Html, html};

use super::{Digest, format::duration};

/// Renders the section on deliberately injected bugs and the invariants that detected them, if any
/// were tested.
pub(super) fn planted(digest: &Digest) -> Html {
    html! {
        @if digest.bugs().next().is_some() {
            section aria-labelledby="planted" {
                h2 id="planted" { "Planted bugs" }
                div.scroll { table {
                    thead { tr { th { "Bug" } th { "Found by" } th.number { "After" } th { "Result" } } }
                    tbody { @for bug in digest.bugs() {
                        tr {
                            th scope="row" { code { (bug.bug) } }
                            td {
                                @if bug.found_by.is_empty() {
                                    span.verdict.missed { span aria-hidden="true" { "!" } " missed" }
                                } @else {
                                    (bug.found_by.join(", "))
                                }
                            }
                            td.number { (duration(bug.took_ms)) }
                            td { (bug.outcome()) }
                        }
                    } }
                } }
            }
        }
    }
}
