use serde::{Deserialize, Serialize};

/// The result of checking an invariant.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Verdict {
    /// The check examined at least one item and found no violation.
    Held,
    /// The invariant was violated.
    Violated,
    /// The check was inconclusive or had no data to examine. This does not count as a pass.
    Unknown,
}

/// The result for one invariant in one run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct InvariantRecord {
    /// The invariant's name, such as `bought-once`.
    pub invariant: String,
    /// The result of the check.
    pub verdict: Verdict,
    /// The number of items checked, such as writes, instances or pairs of events.
    pub checked: u64,
    /// Statistics if the invariant held, or the first violations if it did not.
    pub evidence: String,
}

impl InvariantRecord {
    /// Formats the record as a table row.
    pub fn row(&self) -> Vec<String> {
        let summary = format!("{:?}, {} checked; {}", self.verdict, self.checked, self.evidence);
        vec![self.invariant.clone(), summary]
    }
}
