use std::collections::BTreeMap;

use crate::{
    checkers::Findings,
    evidence::{
        Evidence,
        operations::{STARTED, operations},
    },
    invariants::Invariant,
};

/// Checks that no step of a node operation starts again before it has a result, and that no
/// operation is left unfinished after recovery.
pub(super) struct StepsOnce;

impl Invariant for StepsOnce {
    fn name(&self) -> &'static str {
        "steps-once"
    }

    fn claim(&self) -> &'static str {
        "no step of an operation runs twice concurrently, and every operation ends"
    }

    fn check(&self, evidence: &Evidence) -> Findings {
        let mut findings = Findings::default();
        let logs = operations(evidence.journal());
        let mut causes: BTreeMap<&str, usize> = BTreeMap::new();
        for log in &logs {
            *causes.entry(log.cause).or_default() += 1;
            let (id, node) = (log.id, log.node_id);
            let repeats = log.steps.windows(2).any(|two| two[0] == two[1] && two[0].1 == STARTED);
            findings.expect(!repeats, || {
                format!("{id} of node {node} started a running step again: {}", log.line())
            });
            findings.expect(log.end.is_some(), || {
                format!("{id} of node {node} did not end: {}", log.line())
            });
        }
        findings.checked(logs.len());
        for (cause, count) in causes {
            findings.add_statistic(format!("{count} with cause {cause}"));
        }
        findings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        evidence::samples::{changing, event, evidence_from},
        record::Verdict::{Held, Unknown, Violated},
    };

    #[test]
    fn starting_an_operation_step_twice_or_never_finishing_the_operation_is_a_violation() {
        let created = ("operation-created", "cause", "fault");
        let started = ("operation-step-started", "step", "reboot");
        let postponed = ("operation-step-finished", "result", "could-not-run");
        let finished = ("operation-finished", "state", "succeeded");
        let table = [
            (vec![], Unknown),
            (vec![created, started, finished], Held),
            (vec![created, started, postponed, started, finished], Held),
            (vec![created, started, started, finished], Violated),
            (vec![created, started], Violated),
        ];
        for (events, expected) in table {
            let journal = events.iter().zip(1..).map(|((kind, field, value), index)| {
                let event = changing(event(index, "node/n", kind, ""), "operation", "op-1");
                changing(event, field, value)
            });
            let evidence = evidence_from(journal.collect(), Vec::new());
            assert_eq!(StepsOnce.check(&evidence).verdict(), expected, "{events:?}");
        }
    }
}
