use std::time::Duration;

use super::{
    measured_fault::{Load, MeasuredFault},
    subject::Phases,
};
use crate::{
    load::{Acknowledged, Dip},
    record::{AvailabilityRecord, FaultRecord},
    report::Spread,
};

/// Maximum number of failure messages to store. Further failures are only counted.
const MAX_MESSAGES: usize = 20;

/// The measurements from one injection of a fault.
#[derive(Clone, Debug, Default)]
pub(super) struct Sample {
    pub(super) phases: Phases,
    pub(super) first_write: Duration,
    pub(super) dip: Option<Dip>,
}

/// The results of all trials of one fault, on one system at one load level.
#[derive(Clone, Debug, Default)]
pub(super) struct Tally {
    pub(super) samples: Vec<Sample>,
    pub(super) faults: Vec<FaultRecord>,
    /// The error messages of the first failed calls.
    pub(super) failures: Vec<String>,
    pub(super) failed: u64,
    pub(super) acknowledged: u64,
}

impl Tally {
    /// Adds the clients' acknowledged and failed writes to the totals.
    pub(super) fn add_results(&mut self, results: &Acknowledged) {
        self.acknowledged += results.writes.len() as u64;
        self.failed += results.failures.len() as u64;
        let room = MAX_MESSAGES.saturating_sub(self.failures.len());
        self.failures.extend(results.failures.iter().take(room).map(|(_, why)| why.clone()));
    }

    /// Aggregates the trials into a record, or returns `None` if there are no samples.
    pub(super) fn record(
        &self,
        system: &str,
        kind: MeasuredFault,
        load: Load,
    ) -> Option<AvailabilityRecord> {
        if self.samples.is_empty() {
            return None;
        }
        let dips: Vec<_> = self.samples.iter().filter_map(|sample| sample.dip).collect();
        // Trials in which throughput never recovered have no recovery time, so these statistics may
        // have fewer samples than there were trials.
        let recovery = self.spread(|sample| sample.dip?.recovered);
        let mut lowest: Vec<_> = dips.iter().map(|dip| dip.lowest_percent).collect();
        lowest.sort_unstable();
        Some(AvailabilityRecord {
            system: system.to_owned(),
            fault: kind.name().to_owned(),
            load: load.name().to_owned(),
            detect: self.spread(|sample| sample.phases.detect),
            elect: self.spread(|sample| sample.phases.elect),
            first_write: self.spread(|sample| Some(sample.first_write)).unwrap_or_default(),
            first_act: self.spread(|sample| sample.phases.first_act),
            recovery,
            lowest_percent: lowest.get(lowest.len() / 2).copied(),
            failed_calls: self.failed,
            acknowledged_calls: self.acknowledged,
        })
    }

    fn spread(&self, of: impl Fn(&Sample) -> Option<Duration>) -> Option<Spread> {
        let durations: Vec<_> = self.samples.iter().filter_map(of).collect();
        (!durations.is_empty()).then(|| Spread::of(&durations))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn trial_whose_throughput_never_recovers_is_excluded_from_recovery_statistics() {
        let sample = |recovered| Sample {
            first_write: Duration::from_millis(700),
            dip: Some(Dip { lowest_percent: 0, recovered }),
            ..Sample::default()
        };
        let samples = vec![sample(Some(Duration::from_secs(1))), sample(None)];
        let tally = Tally { samples, ..Tally::default() };
        let record = tally.record("navarch", MeasuredFault::Kill, Load::Loaded).unwrap();
        assert_eq!(record.recovery.map(|spread| spread.count), Some(1));
        assert_eq!((record.detect, record.first_write.count), (None, 2));
        assert_eq!(Tally::default().record("navarch", MeasuredFault::Kill, Load::Loaded), None);
    }
}
