use std::collections::BTreeMap;

use super::newest::Newest;
use crate::record::{FailedSeed, RunRecord, SeedsRecord};

/// Simulation results across all records. Only the newest run of each seed counts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Simulated {
    /// The number of records that contain simulation results.
    pub records: u64,
    /// The number of distinct seeds.
    pub seeds: u64,
    /// The seeds whose newest run failed, in ascending order.
    pub failed: Vec<FailedSeed>,
    /// The seeds that failed in an older run but passed in a newer one.
    pub fixed: Vec<FailedSeed>,
    /// The speed of the fastest recorded simulation run. Slower runs probably shared the machine
    /// with other work.
    pub seeds_per_minute_and_core: f64,
    /// The median simulation rate, in seeds per minute per core.
    pub median_rate: f64,
    /// The total simulated time, in milliseconds.
    pub simulated_ms: u64,
    /// The number of injections of each fault.
    pub injected: BTreeMap<String, u64>,
    /// The hash of the event trace of each seed that was run twice to verify determinism.
    pub repeated: BTreeMap<u64, String>,
}

impl Simulated {
    /// Aggregates `runs`, which must be sorted oldest first. Returns `None` if there are no
    /// simulation runs.
    pub(super) fn of(runs: &[RunRecord]) -> Option<Self> {
        let records = runs.iter().zip(Newest::of(runs));
        let records: Vec<(&SeedsRecord, Newest)> =
            records.filter_map(|(run, newest)| Some((run.seeds.as_ref()?, newest))).collect();
        if records.is_empty() {
            return None;
        }
        let paces = records.iter().map(|(record, _)| record.seeds_per_minute_and_core);
        let mut paces: Vec<f64> = paces.collect();
        paces.sort_by(f64::total_cmp);
        let mut all = Self {
            records: records.len() as u64,
            seeds_per_minute_and_core: paces.last().copied().unwrap_or(0.0),
            median_rate: paces.get(paces.len() / 2).copied().unwrap_or(0.0),
            ..Self::default()
        };
        for (record, newest) in records.into_iter().rev() {
            for failed in &record.failed {
                let list = if newest.has(failed.seed) { &mut all.failed } else { &mut all.fixed };
                list.push(failed.clone());
            }
            for (seed, hash) in &record.repeated {
                all.repeated.entry(*seed).or_insert_with(|| hash.clone());
            }
            if newest.count() == 0 {
                continue;
            }
            all.seeds += newest.count();
            all.simulated_ms += record.simulated_ms;
            for (fault, count) in &record.injected {
                *all.injected.entry(fault.clone()).or_default() += count;
            }
        }
        all.fixed.retain(|old| all.failed.iter().all(|failed| failed.seed != old.seed));
        all.failed.sort_by_key(|failed| failed.seed);
        all.fixed.sort_by_key(|failed| failed.seed);
        all.fixed.dedup_by_key(|failed| failed.seed);
        Some(all)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn run(first: u64, run: u64, failed: &[u64]) -> RunRecord {
        let failed = failed.iter().map(|&seed| FailedSeed {
            seed,
            why: vec!["lost".to_owned()],
            replay: format!("sim --seed {seed}"),
        });
        let injected = [("kill-leader".to_owned(), run)].into();
        let failed = failed.collect();
        let seeds = SeedsRecord { first, run, failed, injected, ..SeedsRecord::default() };
        RunRecord { seeds: Some(seeds), ..RunRecord::default() }
    }

    #[test]
    fn seed_used_by_several_simulation_runs_is_counted_once() {
        let all = Simulated::of(&[run(1, 100, &[]), run(51, 100, &[]), run(51, 100, &[])]).unwrap();
        assert_eq!((all.records, all.seeds), (3, 150));
        // The third run repeats all seeds of the second, so the second run's faults are not
        // counted.
        assert_eq!(all.injected["kill-leader"], 200);
        assert_eq!(Simulated::of(&[RunRecord::default()]), None);
    }

    #[test]
    fn simulation_rate_is_that_of_the_fastest_run_and_the_median() {
        let at = |pace| {
            let record = run(1, 10, &[]);
            let seeds =
                record.seeds.map(|seeds| SeedsRecord { seeds_per_minute_and_core: pace, ..seeds });
            RunRecord { seeds, ..record }
        };
        let slow = Simulated::of(&[at(20.0), at(41.0), at(13.0)]).unwrap();
        assert!((slow.seeds_per_minute_and_core - 41.0).abs() < 1e-9);
        assert!((slow.median_rate - 20.0).abs() < 1e-9, "{}", slow.median_rate);
    }

    #[test]
    fn newest_simulation_run_determines_whether_a_seed_is_reported_as_failed_or_fixed() {
        let all = Simulated::of(&[run(1, 10, &[3, 4]), run(4, 10, &[7]), run(20, 1, &[])]).unwrap();
        let seeds = |failed: &[FailedSeed]| failed.iter().map(|it| it.seed).collect::<Vec<_>>();
        assert_eq!(seeds(&all.failed), [3, 7]);
        assert_eq!(seeds(&all.fixed), [4]);
    }
}
