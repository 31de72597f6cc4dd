use navarch_util::shortened;
use serde::{Deserialize, Serialize};

/// Maximum number of characters of violation messages to show. Violations tend to repeat, so the
/// first few suffice.
const MAX_EVIDENCE_BYTES: usize = 300;

/// Whether the test suite detected one deliberately injected bug.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct BugRecord {
    /// The bug's name.
    pub bug: String,
    /// The invariants that were expected to detect the bug and did. Empty if the bug was missed.
    pub found_by: Vec<String>,
    /// The violation messages of the first invariant that detected the bug.
    #[serde(rename = "told")]
    pub evidence: String,
    /// The reason why the bug is known to go undetected. Empty if the bug must be detected.
    pub gap: String,
    /// The time until the bug was detected or the search ended, in milliseconds.
    pub took_ms: u64,
}

impl BugRecord {
    /// Returns the truncated violation messages that revealed the bug, or the reason why the bug
    /// was missed.
    pub fn outcome(&self) -> String {
        match (self.found_by.is_empty(), self.gap.is_empty()) {
            (false, _) => shortened(&self.evidence, MAX_EVIDENCE_BYTES).into_owned(),
            (true, false) => format!("missed, a known gap: {}", self.gap),
            (true, true) => "missed".to_owned(),
        }
    }
}
