use std::path::Path;

use serde::Serialize;

use crate::{
    error::ChaosError,
    evidence::Evidence,
    history,
    invariants::{self, Invariant},
    record::InvariantRecord,
    report::Report,
};

/// The invariants that can be checked from recorded client calls alone.
const INVARIANTS: [&dyn Invariant; 5] = [
    &invariants::AcknowledgedKept,
    &invariants::AppliedOnce,
    &invariants::NoPhantom,
    &invariants::RegistersLinearizable,
    &invariants::SessionsForward,
];

/// The results of `navarch-chaos recheck`.
#[derive(Clone, Debug, Serialize)]
pub struct RecheckReport {
    /// The number of events in the history.
    pub events: usize,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Checks the history that an earlier run wrote to `file`.
///
/// # Errors
///
/// Fails if the file cannot be read.
pub fn recheck(file: &Path) -> Result<RecheckReport, ChaosError> {
    let evidence = Evidence { history: history::read(file)?, ..Evidence::default() };
    let invariants = invariants::judge(&INVARIANTS, &evidence);
    let violations = invariants::unmet(&invariants);
    Ok(RecheckReport { events: evidence.history.len(), invariants, violations })
}

impl Report for RecheckReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let events = vec!["events".to_owned(), self.events.to_string()];
        [events].into_iter().chain(self.invariants.iter().map(InvariantRecord::row)).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Operation, Recorder, Value};

    #[test]
    fn recheck_detects_stale_read_in_history_file() {
        let directory = tempfile::tempdir().unwrap();
        let file = directory.path().join("history.jsonl");
        for (seen, expect_violation) in [(2, false), (1, true)] {
            let recorder = Recorder::default();
            for value in [1, 2] {
                let write = Operation::Write { key: "k".to_owned(), value };
                recorder.invoke(0, 0, write).ok(1, None, Some(value));
            }
            let read = recorder.invoke(2, 0, Operation::Read { key: "k".to_owned() });
            read.ok(3, Some(Value::Register(Some(seen))), Some(2));
            history::write(&file, &recorder.events()).unwrap();
            let violations = recheck(&file).unwrap().violations;
            let stale = violations
                .iter()
                .any(|one| one.starts_with("registers-linearizable: the history of register k "));
            assert_eq!(stale, expect_violation, "{violations:?}");
            // This test's history has only register operations, so invariants that check set
            // operations, such as `no-phantom`, are reported as inconclusive.
            assert!(violations.contains(&"no-phantom: unknown: nothing to check".to_owned()));
        }
    }
}
