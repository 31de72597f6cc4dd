//! Selects the few lines of the evidence that every replica stores with the incident.

use std::collections::BTreeSet;

use navarch_agent_protocol::process_names;
use navarch_util::{one_line, truncated};

const MAX_XIDS: usize = 4;
/// Other kernel lines fill the summary up to this many lines.
const MIN_LINES: usize = 3;
const MAX_LINE_BYTES: usize = 200;

/// Returns the latest line of each of the latest XID codes, other recent lines, and `readings`.
pub(super) fn summary(lines: &[String], readings: Vec<String>) -> String {
    let latest = || (0..lines.len()).rev().map(|at| (at, xid_code(&lines[at])));
    let mut codes = BTreeSet::new();
    let xids = latest().filter(|(_, code)| code.is_some() && codes.insert(*code));
    let mut chosen: Vec<_> = xids.take(MAX_XIDS).collect();
    let room = MIN_LINES.saturating_sub(chosen.len());
    chosen.extend(latest().filter(|(_, code)| code.is_none()).take(room));
    chosen.sort();
    let excerpt = chosen.into_iter().map(|(at, _)| {
        let line = one_line(&process_names::remove(&lines[at]));
        truncated(&line, MAX_LINE_BYTES).to_owned()
    });
    excerpt.chain(readings).collect::<Vec<_>>().join("\n")
}

fn xid_code(line: &str) -> Option<&str> {
    line.split_once("Xid (")?.1.split_once("): ")?.1.split(',').next()
}
