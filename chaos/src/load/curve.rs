use std::{collections::BTreeMap, time::Duration};

use navarch_host::Instant;

use super::Acknowledged;
use crate::{
    record::LoadPoint,
    report::{Spread, millis_of},
};

/// Length of one time slice of the throughput curve.
const SLICE: Duration = Duration::from_millis(100);

/// Throughput and latency over time, in 100 ms slices.
#[derive(Clone, Debug)]
pub struct Curve {
    start: Instant,
    slices: BTreeMap<u64, Slice>,
}

#[derive(Clone, Debug, Default)]
struct Slice {
    took: Vec<Duration>,
    failed: u64,
}

impl Curve {
    /// Creates an empty curve whose first slice starts at `start`.
    pub fn new(start: Instant) -> Self {
        Self { start, slices: BTreeMap::new() }
    }

    /// Adds the write results of clients that ran from `from` to `until`. A time slice in that
    /// range without an acknowledged write counts as zero throughput, not as missing data.
    pub fn add(&mut self, results: &Acknowledged, (from, until): (Instant, Instant)) {
        for number in self.number(from)..=self.number(until) {
            self.slices.entry(number).or_default();
        }
        for write in &results.writes {
            self.slices.entry(self.number(write.at)).or_default().took.push(write.took);
        }
        for (at, _) in &results.failures {
            self.slices.entry(self.number(*at)).or_default().failed += 1;
        }
    }

    /// Returns one data point per slice, in time order.
    pub fn points(&self) -> Vec<LoadPoint> {
        let length_ms = millis_of(SLICE);
        let point = |(number, slice): (&u64, &Slice)| {
            let Spread { p50_ms, p99_ms, .. } = Spread::of(&slice.took);
            let (acknowledged, failed) = (slice.took.len() as u64, slice.failed);
            LoadPoint { at_ms: number * length_ms, length_ms, acknowledged, failed, p50_ms, p99_ms }
        };
        self.slices.iter().map(point).collect()
    }

    /// Measures the throughput drop and recovery after `fault`. Returns `None` if there was no
    /// throughput before it.
    pub fn dip(&self, fault: Instant) -> Option<Dip> {
        let at = self.number(fault);
        let count = |slice: &Slice| slice.took.len() as u64;
        // The baseline throughput is the mean of the measured time slices just before the fault.
        // The slice that contains the fault counts as neither before nor after it.
        let before = (at.saturating_sub(BEFORE)..at).filter_map(|number| self.slices.get(&number));
        let before: Vec<_> = before.map(count).collect();
        let usual = before.iter().sum::<u64>() / (before.len() as u64).max(1);
        if usual == 0 {
            return None;
        }
        let after = self.slices.range(at + 1..).map(|(number, slice)| (*number, count(slice)));
        let after: Vec<_> = after.collect();
        let lowest = after.iter().map(|(_, count)| *count).min().unwrap_or(0);
        // Throughput is averaged over three consecutive time slices, so that a single burst does
        // not count as recovery.
        let back = after.windows(3).find(|next| {
            next.iter().map(|(_, count)| count).sum::<u64>() * 10 >= 3 * usual * RECOVERED_TENTHS
        });
        let recovered = back.map(|next| {
            let begins = self.start + SLICE * u32::try_from(next[0].0).unwrap_or(u32::MAX);
            begins.since(fault)
        });
        Some(Dip { lowest_percent: (lowest * 100 / usual).min(100), recovered })
    }

    fn number(&self, at: Instant) -> u64 {
        millis_of(at.since(self.start)) / millis_of(SLICE)
    }
}

/// Number of time slices before a fault that determine the baseline throughput.
const BEFORE: u64 = 5;

/// Throughput counts as recovered at this many tenths of its level before the fault.
const RECOVERED_TENTHS: u64 = 9;

/// The drop and recovery of throughput after a fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Dip {
    /// The lowest throughput in any time slice after the fault, as a percentage of the throughput
    /// before the fault.
    pub lowest_percent: u64,
    /// The time from the fault until throughput returned to 90% of the baseline, or `None` if it
    /// did not during the measurement.
    pub recovered: Option<Duration>,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{host::Host, load::Written};

    fn results(start: Instant, per_slice: &[u64]) -> Acknowledged {
        let mut results = Acknowledged::default();
        for (number, &count) in (0_u32..).zip(per_slice) {
            let at = start + SLICE * number + SLICE / 2;
            let took = Duration::from_millis(4);
            results.writes.extend((0..count).map(|_| Written { at, took }));
        }
        results
    }

    #[tokio::test]
    async fn time_slice_without_responses_has_zero_throughput() {
        let start = Host::system().clock.now();
        let mut curve = Curve::new(start);
        let mut results = results(start, &[3, 0, 1]);
        results.failures.push((start + SLICE, "refused".to_owned()));
        curve.add(&results, (start, start + SLICE * 3));
        let points = curve.points();
        let counts: Vec<_> =
            points.iter().map(|point| (point.acknowledged, point.failed)).collect();
        assert_eq!(counts, [(3, 0), (0, 1), (1, 0), (0, 0)]);
        assert_eq!((points[2].at_ms, points[2].length_ms), (200, 100));
        assert!((points[0].p50_ms - 4.0).abs() < 1e-9);
    }

    #[tokio::test]
    async fn throughput_counts_as_recovered_only_after_three_consecutive_intervals_near_normal() {
        let start = Host::system().clock.now();
        let mut curve = Curve::new(start);
        let counts = [10, 10, 10, 10, 10, 5, 0, 0, 12, 0, 4, 9, 9, 10];
        curve.add(&results(start, &counts), (start, start + SLICE * 13));
        let fault = start + SLICE * 5 + SLICE / 2;
        let dip = curve.dip(fault).unwrap();
        assert_eq!(dip, Dip { lowest_percent: 0, recovered: Some(SLICE * 5 + SLICE / 2) });
        assert_eq!(Curve::new(start).dip(fault), None);
    }
}
