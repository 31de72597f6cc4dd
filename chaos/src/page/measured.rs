use maud::{Html, html};

use super::{
    Digest,
    format::{bytes, millis, number},
    strips::strips,
};
use crate::{record::AvailabilityRecord, report::Spread};

/// Renders the section on client downtime after faults.
pub(super) fn availability(digest: &Digest) -> Html {
    let any = digest.availability().next().is_some();
    html! {
        section aria-labelledby="availability" {
            h2 id="availability" { "Client downtime" }
            @if any {
                (strips(digest))
                (table(digest))
                p.hint {
                    "Downtime is the time from a fault until a new write through a \
                     load-balancing client is acknowledged. When the leader transfers leadership \
                     before stopping, it is the longest gap between acknowledgments around the \
                     fault. Detect, Elect and First action show the median time of each phase."
                }
            } @else {
                p.none { "This directory has no measurements of client downtime." }
            }
        }
    }
}

fn table(digest: &Digest) -> Html {
    html! {
        div.scroll { table {
            caption { "Downtime after each fault, and that of etcd where it was measured" }
            thead { tr {
                th { "Fault" } th { "System" } th.number { "Samples" } th.number { "p50" }
                th.number { "p99" } th.number { "Longest" } th.number { "Detect" } th.number { "Elect" } th.number { "First action" }
                th.number { "Throughput recovery" } th.number { "Calls" }
            } }
            tbody { @for (_, record) in digest.availability() { (row(record)) } }
        } }
    }
}

fn row(record: &AvailabilityRecord) -> Html {
    let AvailabilityRecord { fault, load, system, first_write: wait, .. } = record;
    let half = |spread: Option<Spread>| spread.map(|spread| millis(spread.p50_ms));
    html! {
        tr.theirs[system != "navarch"] {
            th scope="row" { code { (fault) } br; small { (load) } }
            td { (system) }
            td.number { (number(wait.count as u64)) }
            @for ms in [wait.p50_ms, wait.p99_ms, wait.max_ms] { td.number { (millis(ms)) } }
            @for spread in [record.detect, record.elect, record.first_act] {
                td.number { (or_dash(half(spread))) }
            }
            td.number {
                @match recovery(record) {
                    None => span.zero { "–" },
                    Some((back, seen)) => {
                        (back)
                        @if let Some(seen) = seen { br; small { (seen) } }
                    }
                }
            }
            td.number {
                (number(record.failed_calls + record.acknowledged_calls))
                br; small { (number(record.failed_calls)) " failed" }
            }
        }
    }
}

fn or_dash(text: Option<String>) -> Html {
    html! { @match text { Some(text) => (text), None => span.zero { "–" } } }
}

/// Returns the median throughput recovery time, plus a note if recovery was observed after only
/// some faults.
pub(super) fn recovery(record: &AvailabilityRecord) -> Option<(String, Option<String>)> {
    let (spread, all) = (record.recovery?, record.first_write.count);
    let seen = (spread.count < all).then(|| format!("seen {} of {all} times", spread.count));
    Some((millis(spread.p50_ms), seen))
}

/// Renders the section on recovery times of wiped replicas, if any were measured.
pub(super) fn rejoin(digest: &Digest) -> Html {
    let all: Vec<_> = digest.runs.iter().flat_map(|run| &run.rejoin).collect();
    html! {
        @if !all.is_empty() {
            section aria-labelledby="rejoin" {
                h2 id="rejoin" { "Recovery of wiped replicas" }
                div.scroll { table {
                    caption { "Time from starting with an empty disk until the replica is ready, by \
                         state size" }
                    thead { tr {
                        th.number { "Nodes" } th.number { "Snapshot" } th.number { "Samples" } th.number { "p50" }
                        th.number { "Longest" }
                    } }
                    tbody { @for record in all {
                        tr {
                            th.number scope="row" { (number(record.nodes)) }
                            td.number { @if record.snapshot_bytes == 0 { "none (log replay)" } @else { (bytes(record.snapshot_bytes)) } }
                            td.number { (number(record.took.count as u64)) }
                            td.number { (millis(record.took.p50_ms)) }
                            td.number { (millis(record.took.max_ms)) }
                        }
                    } }
                } }
            }
        }
    }
}
