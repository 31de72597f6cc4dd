//! Compares a measurement with those of the pool's other nodes, because a fixed threshold fits only
//! one type of machine.

use std::collections::BTreeMap;

use navarch_proto::api::{CheckRun, CheckRunState, Measurement, Sweep};

/// The nodes that must have a measurement before any counts as slow.
const LEAST_NODES: usize = 8;
/// A slow run is this many percent, and this many median deviations, below the median.
const PERCENT_BELOW: u128 = 10;
const DEVIATIONS_BELOW: u64 = 5;

/// The latest measurement of each node.
pub(crate) struct Baseline<'a>(BTreeMap<&'a str, Measurement>);

/// The median of comparable measurements, and their median deviation from it.
#[derive(Clone, Copy)]
struct Norm {
    median: u64,
    deviation: u64,
}

impl Norm {
    fn is_slow(self, rate: u64) -> bool {
        let gap = self.median.saturating_sub(rate);
        u128::from(gap) * 100 > u128::from(self.median) * PERCENT_BELOW
            && gap > self.deviation.saturating_mul(DEVIATIONS_BELOW)
    }
}

fn median(mut values: Vec<u64>) -> u64 {
    values.sort_unstable();
    values.get(values.len() / 2).copied().unwrap_or(0)
}

/// Formats a bandwidth with three significant digits or more, such as `357.9 GB/s`.
pub(crate) fn bandwidth(bytes_per_second: u64) -> String {
    let rate = bytes_per_second as f64;
    let (unit, size) = [("GB", 1e9), ("MB", 1e6)]
        .into_iter()
        .find(|(_, size)| rate >= *size)
        .unwrap_or(("kB", 1e3));
    let digits = if rate / size < 10.0 { 2 } else { 1 };
    format!("{:.digits$} {unit}/s", rate / size)
}

impl<'a> Baseline<'a> {
    /// Combines the nodes' earlier measurements with those of the sweep. Suspects are over-represented
    /// in later rounds, so only their passed runs count.
    pub(crate) fn new(
        earlier: impl Iterator<Item = (&'a str, Measurement)>,
        sweep: &'a Sweep,
    ) -> Self {
        let mut latest: BTreeMap<_, _> = earlier.collect();
        for run in &sweep.runs {
            let counts = run.round == 1 || run.state() == CheckRunState::Passed;
            if let Some(measurement) = run.measurement.filter(|_| counts) {
                latest.extend(run.node_ids.iter().map(|id| (id.as_str(), measurement)));
            }
        }
        Self(latest)
    }

    fn norm(&self, size_bytes: u64, distance: Option<u32>) -> Option<Norm> {
        let is_comparable = |one: &&Measurement| {
            one.size_bytes == size_bytes && distance.is_none_or(|own| own == one.distance)
        };
        let rates: Vec<_> =
            self.0.values().filter(is_comparable).map(|one| one.bytes_per_second).collect();
        (rates.len() >= LEAST_NODES).then(|| {
            let middle = median(rates.clone());
            let deviation = median(rates.iter().map(|rate| rate.abs_diff(middle)).collect());
            Norm { median: middle, deviation }
        })
    }

    /// Judges measured runs. `was_slow` says whether a run retests a node that was slow before.
    pub(crate) fn judge(
        &self,
        runs: &[&CheckRun],
        minimum: u64,
        was_slow: impl Fn(&CheckRun) -> bool,
    ) -> Vec<CheckRun> {
        let mut norms = BTreeMap::new();
        let mut norm = |size, distance| {
            *norms.entry((size, distance)).or_insert_with(|| self.norm(size, distance))
        };
        let judge = |run: &&CheckRun| {
            let Measurement { bytes_per_second: rate, size_bytes, distance } =
                run.measurement.unwrap_or_default();
            let shown = bandwidth(rate);
            let (state, message) = match norm(size_bytes, Some(distance)) {
                _ if rate < minimum => (
                    CheckRunState::Slow,
                    format!("{shown}, below the minimum of {}", bandwidth(minimum)),
                ),
                Some(norm) => {
                    let state = if norm.is_slow(rate) {
                        CheckRunState::Slow
                    } else {
                        CheckRunState::Passed
                    };
                    (
                        state,
                        format!("{shown}, where the pool's median is {}", bandwidth(norm.median)),
                    )
                }
                // A partner that is farther away may explain a low rate, so it proves nothing.
                None if was_slow(run)
                    && norm(size_bytes, None).map_or(minimum == 0, |any| any.is_slow(rate)) =>
                {
                    (CheckRunState::NoResult, format!("{shown}, with no comparable runs"))
                }
                None => (
                    CheckRunState::Passed,
                    format!(
                        "{shown}; fewer than {LEAST_NODES} nodes have a comparable measurement"
                    ),
                ),
            };
            CheckRun { state: state.into(), message, ..(*run).clone() }
        };
        runs.iter().map(judge).collect()
    }
}
