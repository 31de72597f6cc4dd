use serde::{Deserialize, Serialize};

/// Whether a fault took effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Injection {
    /// The fault was injected and its effect was observed.
    Injected,
    /// The fault could not be attempted. The record gives the reason.
    Skipped,
    /// The fault was attempted, but no effect was observed.
    Indeterminate,
}

/// The record of one attempt to inject a fault.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FaultRecord {
    /// The fault's name in the catalog, such as `kill-leader`.
    pub fault: String,
    /// The affected replicas, links or clouds, if any.
    pub targets: Vec<String>,
    /// The injection time, in milliseconds since the start of the run.
    pub from_ms: u64,
    /// The time at which the fault was healed, or `None` if it needs no healing.
    pub until_ms: Option<u64>,
    /// Whether the fault took effect.
    pub injection: Injection,
    /// The reason why the fault was skipped or had no observed effect. Empty if it took effect.
    pub why: String,
}
