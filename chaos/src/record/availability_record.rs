use serde::{Deserialize, Serialize};

use super::AvailabilityTarget;
use crate::report::Spread;

/// A group's downtime after one kind of fault, aggregated over a run.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct AvailabilityRecord {
    /// The system under test: `navarch` or `etcd`.
    pub system: String,
    /// The fault: `kill`, `pause`, `isolate`, `transfer`, `rolling-restart`, `rolling-upgrade`.
    pub fault: String,
    /// The load during the fault: `idle` or `loaded`.
    pub load: String,
    /// The time from the fault until another replica started an election.
    pub detect: Option<Spread>,
    /// The time from the start of the election until a new leader was elected.
    pub elect: Option<Spread>,
    /// The client's downtime: the time from the fault until a new write was acknowledged. For a
    /// graceful leadership transfer, the longest gap between acknowledgments around the fault.
    pub first_write: Spread,
    /// The time from the fault until a controller on the new leader completed its first
    /// reconciliation.
    pub first_act: Option<Spread>,
    /// The time from the fault until throughput returned to 90% of its earlier level. The sample
    /// count is the number of faults after which throughput recovered.
    #[serde(default)]
    pub recovery: Option<Spread>,
    /// The throughput in the worst 100 ms after a fault, as a percentage of the baseline. The value
    /// is the median over all faults.
    #[serde(default)]
    pub lowest_percent: Option<u64>,
    /// The number of failed calls.
    pub failed_calls: u64,
    /// The number of acknowledged calls.
    pub acknowledged_calls: u64,
}

impl AvailabilityRecord {
    /// Returns the downtime target for this system and fault, if there is one.
    pub fn target(&self) -> Option<AvailabilityTarget> {
        if self.system == "navarch" { AvailabilityTarget::of(&self.fault) } else { None }
    }

    /// Returns a message for each way in which the record misses its target.
    pub fn misses(&self) -> Vec<String> {
        self.target().map_or_else(Vec::new, |target| target.misses(self))
    }
}
