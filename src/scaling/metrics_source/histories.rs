use std::collections::{BTreeMap, VecDeque};

use navarch_fleet::limits::MAX_POOLS;
use navarch_host::Mutex;
use navarch_proto::fleet::{Autoscaling, PoolSpec, autoscaling::Strategy};

use crate::Sample;

/// The number of samples and their age, up to which a pool keeps more than its strategy needs.
const MAX_SAMPLES: usize = 100;
const RETAIN_MS: u64 = 300_000;

/// The recent utilization samples of each pool, oldest first.
#[derive(Debug, Default)]
pub(super) struct Histories(Mutex<BTreeMap<String, VecDeque<Sample>>>);

impl Histories {
    /// Records a sample unless it is within `min_gap_ms` of the previous one, and returns the
    /// pool's history.
    pub(super) fn record(&self, pool: &PoolSpec, sample: Sample, min_gap_ms: u64) -> Vec<Sample> {
        let (needed, pool) = (lookback(pool.autoscaling.as_ref()), &pool.name);
        let mut histories = self.0.lock();
        let is_old = |kept: &Sample| kept.at_ms.saturating_add(RETAIN_MS) <= sample.at_ms;
        if histories.len() >= MAX_POOLS && !histories.contains_key(pool) {
            histories.retain(|_, samples| samples.back().is_some_and(|last| !is_old(last)));
        }
        let samples = histories.entry(pool.to_owned()).or_default();
        let due = |last: &Sample| last.at_ms.saturating_add(min_gap_ms.max(1)) <= sample.at_ms;
        if samples.back().is_none_or(due) {
            samples.push_back(sample);
        }
        while samples.len() > needed
            && (samples.len() > MAX_SAMPLES || samples.front().is_some_and(is_old))
        {
            samples.pop_front();
        }
        samples.iter().copied().collect()
    }
}

/// Returns the number of samples that a strategy needs, including its members and fallbacks.
fn lookback(strategy: Option<&Autoscaling>) -> usize {
    match strategy.and_then(|one| one.strategy.as_ref()) {
        Some(Strategy::Predictive(one)) => {
            lookback(one.fallback.as_deref()).max(one.lookback_window as usize)
        }
        Some(Strategy::Scheduled(one)) => lookback(one.fallback.as_deref()),
        Some(Strategy::Composite(one)) => {
            one.autoscalers.iter().map(|member| lookback(Some(member))).max().unwrap_or(0)
        }
        Some(Strategy::Reactive(_) | Strategy::Queue(_) | Strategy::Demand(_)) | None => 0,
    }
}

#[cfg(test)]
mod tests {
    use navarch_proto::fleet::Predictive;

    use super::*;

    #[test]
    fn metric_history_fills_a_lookback_window_of_any_length_and_spacing() {
        for (lookback_window, gap_ms) in [(30, 30_000), (1_000, 1_000), (10, 600_000)] {
            let predictive = Box::new(Predictive { lookback_window, ..Predictive::default() });
            let autoscaling =
                Some(Autoscaling { strategy: Some(Strategy::Predictive(predictive)) });
            let (pool, histories) =
                (PoolSpec { autoscaling, ..PoolSpec::default() }, Histories::default());
            let record = |run: u64| {
                histories.record(&pool, Sample { at_ms: run * gap_ms, utilization: 1.0 }, 0).len()
            };
            assert_eq!((0..1_100).map(record).max(), Some(lookback_window as usize));
        }
    }

    #[test]
    fn metric_history_enforces_sample_spacing_count_and_retention() {
        let histories = Histories::default();
        let record = |pool: &str, at_ms: u64, min_gap_ms: u64| {
            let sample = Sample { at_ms, utilization: 50.0 };
            let pool = PoolSpec { name: pool.to_owned(), ..PoolSpec::default() };
            let samples = histories.record(&pool, sample, min_gap_ms);
            samples.iter().map(|sample| sample.at_ms).collect::<Vec<_>>()
        };
        assert_eq!(record("a", 1_000, 15_000), [1_000]);
        assert_eq!(record("a", 1_000, 0), [1_000], "two samples must not share a timestamp");
        assert_eq!(record("a", 15_999, 15_000), [1_000]);
        assert_eq!(record("a", 16_000, 15_000), [1_000, 16_000]);
        assert_eq!(record("b", 16_000, 15_000), [16_000]);
        assert_eq!(record("a", 301_000, 15_000), [16_000, 301_000]);
        let mut many = Vec::new();
        for number in 0..200 {
            many = record("c", 1_000 + number * 100, 100);
        }
        assert_eq!((many.len(), many[0], many[99]), (100, 11_000, 20_900));
        for number in 0..2 * MAX_POOLS {
            record(&number.to_string(), 1_000_000 + 1_000 * number as u64, 0);
        }
        assert!(histories.0.lock().len() <= MAX_POOLS + 1);
    }
}
