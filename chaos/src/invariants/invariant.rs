use crate::{
    checkers::Findings,
    evidence::Evidence,
    record::{InvariantRecord, Verdict},
};

/// A safety property that must hold under every fault.
pub trait Invariant: Sync {
    /// Returns the name used in reports, such as `bought-once`.
    fn name(&self) -> &'static str;

    /// Returns a one-sentence description of the property.
    fn claim(&self) -> &'static str;

    /// Searches `evidence` for violations. The verdict is unknown if there is nothing to check.
    fn check(&self, evidence: &Evidence) -> Findings;
}

/// Checks each of `invariants` against `evidence` and returns the results in the same order.
pub fn judge(invariants: &[&dyn Invariant], evidence: &Evidence) -> Vec<InvariantRecord> {
    let check = |invariant: &&dyn Invariant| invariant.check(evidence).record(invariant.name());
    invariants.iter().map(check).collect()
}

/// Returns a message for each violated invariant, prefixed with its name.
pub fn violation_messages(records: &[InvariantRecord]) -> Vec<String> {
    let broken = records.iter().filter(|record| record.verdict == Verdict::Violated);
    broken.map(|record| format!("{}: {}", record.invariant, record.evidence)).collect()
}

/// Returns a message for each violated or inconclusive invariant, prefixed with the invariant's
/// name. Use this function when a run must supply evidence for every invariant in `records`.
pub fn unmet(records: &[InvariantRecord]) -> Vec<String> {
    let unmet = records.iter().filter(|record| record.verdict != Verdict::Held);
    let description = unmet.map(|record| match record.verdict {
        Verdict::Unknown => format!("{}: unknown: {}", record.invariant, record.evidence),
        Verdict::Held | Verdict::Violated => format!("{}: {}", record.invariant, record.evidence),
    });
    description.collect()
}
