//! Selects the kernel lines and readings that every replica stores with the incident. They outlive
//! the machine and its node's record, which the output of a command would not.

use navarch_agent_protocol::process_names;
use navarch_util::{one_line, truncated};

use crate::{category::Category, fair_queue::FairQueue};

/// The size at which the replicas truncate a summary.
pub(super) const MAX_BYTES: usize = 4_096;
/// The room that the readings get even if the kernel lines need more.
const READINGS_BYTES: usize = 1_024;
/// The room for the line that counts the omitted kernel lines.
const NOTE_BYTES: usize = 64;
const MAX_LINE_BYTES: usize = 200;

/// Returns the kernel lines, and then the readings. If they do not fit, the most frequent lines and
/// the last readings are omitted.
pub(super) fn summary(lines: &[String], mut readings: Vec<String>) -> String {
    let mut kept = FairQueue::default();
    for line in lines {
        let text = one_line(&process_names::remove(line));
        kept.push(Category::of_line(line), truncated(&text, MAX_LINE_BYTES).to_owned());
    }
    let mut bytes = NOTE_BYTES + size(kept.iter());
    while size(&readings) > MAX_BYTES.saturating_sub(bytes).max(READINGS_BYTES) {
        readings.pop();
    }
    bytes += size(&readings);
    while bytes > MAX_BYTES
        && let Some(line) = kept.evict()
    {
        bytes -= size([&line]);
    }
    let omitted = lines.len() - kept.len();
    let note = (omitted > 0).then(|| format!("{omitted} of {} kernel lines omitted", lines.len()));
    kept.into_vec().into_iter().chain(note).chain(readings).collect::<Vec<_>>().join("\n")
}

fn size<'a>(lines: impl IntoIterator<Item = &'a String>) -> usize {
    lines.into_iter().map(|line| line.len() + 1).sum()
}
