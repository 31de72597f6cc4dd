use std::collections::{BTreeMap, BTreeSet};

use crate::record::{FaultRecord, Injection, RunRecord};

/// How often one fault was injected, across all runs.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Coverage {
    /// The number of injections into real processes.
    pub injected: u64,
    /// The number of injections in simulation.
    pub simulated: u64,
    /// The number of times that the fault was skipped.
    pub skipped: u64,
    /// The number of attempts to inject the fault that had no observed effect.
    pub indeterminate: u64,
    /// The reasons why attempts to inject the fault were skipped or had no observed effect.
    pub why: BTreeSet<String>,
}

impl Coverage {
    /// Computes the coverage of each fault in `runs`. `simulated` gives the injection counts from
    /// simulation.
    pub(super) fn of(
        runs: &[RunRecord],
        simulated: &BTreeMap<String, u64>,
    ) -> BTreeMap<String, Self> {
        let mut all = BTreeMap::<String, Self>::new();
        for fault in runs.iter().flat_map(|run| &run.faults) {
            all.entry(fault.fault.clone()).or_default().count(fault);
        }
        for (fault, count) in simulated {
            all.entry(fault.clone()).or_default().simulated += count;
        }
        all
    }

    fn count(&mut self, fault: &FaultRecord) {
        match fault.injection {
            Injection::Injected => self.injected += 1,
            Injection::Skipped => self.skipped += 1,
            Injection::Indeterminate => self.indeterminate += 1,
        }
        if !fault.why.is_empty() {
            self.why.insert(fault.why.clone());
        }
    }

    /// Returns whether the fault was injected at least once.
    pub fn was_injected(&self) -> bool {
        self.injected + self.simulated > 0
    }
}

/// Returns whether the named fault puts the leader in a minority partition.
pub(super) fn isolates_leader(fault: &str) -> bool {
    fault.contains("minority") || fault.contains("isolate")
}
