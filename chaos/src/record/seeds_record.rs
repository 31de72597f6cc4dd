use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// A simulation seed that found a violation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FailedSeed {
    /// The seed value.
    pub seed: u64,
    /// The violation messages.
    pub why: Vec<String>,
    /// The command that replays the seed with a minimal set of faults.
    pub replay: String,
}

/// The results of a batch of simulation seeds.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct SeedsRecord {
    /// The first seed of the batch.
    pub first: u64,
    /// The number of consecutive seeds that were run.
    pub run: u64,
    /// The regression seeds, which once found a bug, that were run in addition to the batch's
    /// consecutive seeds.
    pub known: Vec<u64>,
    /// The seeds that found a violation.
    pub failed: Vec<FailedSeed>,
    /// The number of seeds simulated per minute per CPU core.
    pub seeds_per_minute_and_core: f64,
    /// The total simulated time of all seeds, in milliseconds.
    pub simulated_ms: u64,
    /// The number of injections of each fault, across all seeds.
    pub injected: BTreeMap<String, u64>,
    /// The trace hashes of seeds that were run twice to verify determinism.
    pub repeated: BTreeMap<u64, String>,
}

impl SeedsRecord {
    /// Returns the total number of seeds that were run.
    pub fn count(&self) -> u64 {
        self.run + self.known.len() as u64
    }
}
