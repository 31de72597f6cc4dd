//! Finds the acknowledgments that are over. Removing them lets a problem alert when it returns.

use std::collections::BTreeMap;

use navarch_analysis::Problem;
use navarch_fleet::{FleetState, LogTime};
use navarch_proto::fleet::{EndAcknowledgments, end_acknowledgments::Ended, proposal::Kind};

/// The maximum number of acknowledgments in one log entry.
const BATCH: usize = 200;

/// Returns the entries that remove them. `is_undecided` returns whether the missing problem of a
/// subject may still exist.
pub(super) fn endings(
    fleet: &FleetState,
    all: &[Problem],
    is_undecided: impl Fn(&str) -> bool,
    now: LogTime,
) -> Vec<Kind> {
    let problems: BTreeMap<_, _> = all.iter().map(|one| (&one.key, one)).collect();
    let ended = fleet.acknowledgments().filter_map(|record| {
        let reason = match problems.get(&record.key) {
            _ if record.until_ms <= now.as_ms() => "the acknowledgment expired",
            Some(problem) if problem.extent() > record.extent => "the problem got worse",
            None if !is_undecided(&record.subject) => "the problem ended",
            Some(_) | None => return None,
        };
        Some(Ended { key: record.key.clone(), revision: record.revision, reason: reason.into() })
    });
    let ended: Vec<_> = ended.collect();
    let entry = |some: &[Ended]| EndAcknowledgments { ended: some.to_vec() };
    ended.chunks(BATCH).map(entry).map(Kind::EndAcknowledgments).collect()
}
