//! Relates utilization to the machines that served when it was measured.

use std::collections::VecDeque;

use super::{
    capacity::SATURATED,
    view::{PoolView, Sample},
};

/// How many of a pool's machines have served over time, as the autoscaler's runs have seen it.
///
/// A utilization is a mean over the machines of its time. If a machine has arrived or left since,
/// the same load gives another utilization now.
#[derive(Debug)]
pub struct ServingHistory {
    /// Oldest first. Periods overlap, because a change is only known to lie between two runs.
    periods: VecDeque<Period>,
    seen_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Period {
    after_ms: u64,
    until_ms: u64,
    serving: u32,
    /// Machines that drain for a scale-down, and may serve until they are terminated.
    leaving: u32,
}

impl ServingHistory {
    /// Starts the history of a pool whose machines last changed at `changed_ms`.
    pub fn new(changed_ms: u64) -> Self {
        Self { periods: VecDeque::new(), seen_ms: changed_ms.saturating_sub(1) }
    }

    /// Records the pool's present machines.
    pub fn observe(&mut self, now_ms: u64, serving: u32, leaving: u32) {
        let last = self.periods.back_mut();
        if last.as_ref().is_none_or(|last| (last.serving, last.leaving) != (serving, leaving)) {
            last.into_iter().for_each(|last| last.until_ms = now_ms);
            let after_ms = self.seen_ms.min(now_ms.saturating_sub(1));
            self.periods.push_back(Period { after_ms, until_ms: u64::MAX, serving, leaving });
        }
        self.seen_ms = now_ms;
    }

    /// Forgets the periods that ended before `at_ms`.
    pub fn forget_before(&mut self, at_ms: u64) {
        self.periods.retain(|period| period.until_ms >= at_ms);
    }

    /// Restates the utilization and the samples in `view` for the machines that serve now. The
    /// utilization dates from `measured_ms`, and a sample from up to `lag_ms` before its time.
    ///
    /// The utilization becomes the lowest that is possible. Returns the highest, if it differs.
    pub fn restate(&self, view: &mut PoolView, measured_ms: u64, lag_ms: u64) -> Option<f64> {
        let measured = view.utilization.filter(|_| view.healthy > 0)?;
        let serving = view.healthy;
        let range = |percent: f64, after_ms: u64, until_ms: u64| {
            let (fewest, most) = self.machines(after_ms, until_ms)?;
            let restated = |machines| percent * (f64::from(machines) / f64::from(serving));
            Some((restated(fewest), restated(most)))
        };
        let ranges = view.history.iter().filter_map(|sample| {
            let (low, high) =
                range(sample.utilization, sample.at_ms.saturating_sub(lag_ms), sample.at_ms)?;
            let high = if sample.utilization < SATURATED { high } else { f64::INFINITY };
            Some((sample.at_ms, low, high))
        });
        view.history = flattest(&ranges.collect::<Vec<_>>());
        let (low, high) = range(measured, measured_ms, u64::MAX)?;
        if low < measured {
            view.utilization = Some(low);
            view.origins.utilization += &format!(", when it was {measured:.1} % on fewer nodes");
        }
        (high > low).then_some(high)
    }

    /// Returns the fewest and the most machines that may have shared the load in a span of time.
    fn machines(&self, after_ms: u64, until_ms: u64) -> Option<(u32, u32)> {
        let overlaps = |one: &&Period| one.after_ms < until_ms && one.until_ms > after_ms;
        let periods = self.periods.iter().filter(overlaps).filter(|one| one.serving > 0);
        let fewest = periods.clone().map(|one| one.serving).min()?;
        Some((fewest, periods.map(|one| one.serving + one.leaving).max()?))
    }
}

/// Chooses each sample's value from its range, as close to the following sample as possible, so
/// that uncertainty does not look like a trend.
fn flattest(ranges: &[(u64, f64, f64)]) -> Vec<Sample> {
    let exact = ranges.iter().rev().find(|(_, low, high)| low >= high);
    let mut utilization = exact.map_or(0.0, |(_, low, _)| *low);
    let choose = |&(at_ms, low, high): &(u64, f64, f64)| {
        utilization = utilization.min(high).max(low);
        Sample { at_ms, utilization }
    };
    let mut samples: Vec<_> = ranges.iter().rev().map(choose).collect();
    samples.reverse();
    samples
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(healthy: u32, samples: &[f64]) -> PoolView {
        let sample =
            |(utilization, run): (&f64, u64)| Sample { at_ms: run * 30, utilization: *utilization };
        let history = samples.iter().zip(1..).map(sample).collect();
        PoolView { healthy, utilization: samples.last().copied(), history, ..PoolView::default() }
    }

    fn history(runs: &[(u32, u32)]) -> ServingHistory {
        let mut history = ServingHistory::new(0);
        runs.iter()
            .zip(1..)
            .for_each(|(&(serving, leaving), run)| history.observe(run * 30, serving, leaving));
        history
    }

    #[test]
    fn machines_that_arrive_under_a_steady_load_cause_no_trend() {
        let mut view = view(8, &[80.0, 80.0, 60.0, 40.0]);
        let high = history(&[(4, 0), (4, 0), (8, 0), (8, 0)]).restate(&mut view, 100, 30);
        let values: Vec<_> = view.history.iter().map(|sample| sample.utilization).collect();
        assert_eq!((values, view.utilization, high), (vec![40.0; 4], Some(40.0), None));
    }

    #[test]
    fn utilization_from_before_an_arrival_is_spread_over_the_present_machines() {
        let mut view = view(8, &[90.0]);
        let high = history(&[(4, 0), (4, 0), (8, 0), (8, 0)]).restate(&mut view, 30, 30);
        assert_eq!((view.utilization, high), (Some(45.0), Some(90.0)));
    }

    #[test]
    fn draining_machines_may_still_carry_load() {
        let mut view = view(4, &[15.0, 15.0]);
        let high = history(&[(4, 4), (4, 4)]).restate(&mut view, 50, 30);
        assert_eq!((view.utilization, high), (Some(15.0), Some(30.0)));
    }

    #[test]
    fn new_leader_drops_the_samples_from_before_the_last_change_of_machines() {
        let (mut history, mut view) = (ServingHistory::new(65), view(8, &[80.0, 80.0, 40.0, 40.0]));
        history.observe(120, 8, 0);
        history.restate(&mut view, 100, 30);
        assert_eq!(view.history.iter().map(|one| one.at_ms).collect::<Vec<_>>(), [90, 120]);
    }
}
