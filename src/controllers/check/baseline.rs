//! Compares a node's measured bandwidth with that of the pool's other nodes, because a fixed
//! threshold fits only one type of machine.

use std::collections::BTreeMap;

use navarch_proto::api::{CheckRun, CheckRunState, Measurement, Sweep};

/// The minimum number of nodes with a measurement before any node can count as slower than its
/// peers.
const MIN_NODES: usize = 8;
/// A check run is slow if its bandwidth is below the median by more than this percentage, and by
/// more than `DEVIATIONS_BELOW` median absolute deviations.
const PERCENT_BELOW: u128 = 10;
const DEVIATIONS_BELOW: u64 = 5;

/// Maps a node ID to its kind of machine: provider, instance type, GPU count and settings.
type KindOf<'a> = &'a dyn Fn(&str) -> Option<&'a str>;

/// The latest bandwidth measurement of each node.
pub(super) struct Baseline<'a> {
    latest: BTreeMap<&'a str, Measurement>,
    kind_of: KindOf<'a>,
}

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
pub(super) fn bandwidth(bytes_per_second: u64) -> String {
    let rate = bytes_per_second as f64;
    let (unit, size) = [("GB", 1e9), ("MB", 1e6)]
        .into_iter()
        .find(|(_, size)| rate >= *size)
        .unwrap_or(("kB", 1e3));
    let digits = if rate / size < 10.0 { 2 } else { 1 };
    format!("{:.digits$} {unit}/s", rate / size)
}

impl<'a> Baseline<'a> {
    /// Combines the nodes' earlier bandwidth measurements with those of the check in progress.
    /// Retests are included only if they passed, because they mostly involve suspect nodes.
    pub(super) fn new(
        earlier: impl Iterator<Item = (&'a str, Measurement)>,
        sweep: &'a Sweep,
        kind_of: KindOf<'a>,
    ) -> Self {
        let mut baseline = Self { latest: earlier.collect(), kind_of };
        for run in &sweep.runs {
            let counts = run.round == 1 || run.state() == CheckRunState::Passed;
            if let Some(measurement) =
                run.measurement.filter(|_| counts && baseline.kind(run).is_some())
            {
                baseline.latest.extend(run.node_ids.iter().map(|id| (id.as_str(), measurement)));
            }
        }
        baseline
    }

    /// Returns the kind of machine that all nodes of a check run share, or `None` if they differ.
    fn kind(&self, run: &CheckRun) -> Option<&'a str> {
        let mut kinds = run.node_ids.iter().map(|id| (self.kind_of)(id));
        let first = kinds.next()?;
        first.filter(|_| kinds.all(|other| other == first))
    }

    fn norm(&self, kind: &str, size_bytes: u64, distance: Option<u32>) -> Option<Norm> {
        let alike = self.latest.iter().filter(|(id, _)| (self.kind_of)(id) == Some(kind));
        let is_comparable = |one: &&Measurement| {
            one.size_bytes == size_bytes && distance.is_none_or(|own| own == one.distance)
        };
        let rates: Vec<_> = alike
            .map(|(_, one)| one)
            .filter(is_comparable)
            .map(|one| one.bytes_per_second)
            .collect();
        (rates.len() >= MIN_NODES).then(|| {
            let middle = median(rates.clone());
            let deviation = median(rates.iter().map(|rate| rate.abs_diff(middle)).collect());
            Norm { median: middle, deviation }
        })
    }

    /// Classifies check runs as passed, slow or inconclusive by their bandwidth. `was_slow` returns
    /// whether a run retests a node that was slow before.
    pub(super) fn judge(
        &self,
        runs: &[&CheckRun],
        minimum: u64,
        was_slow: impl Fn(&CheckRun) -> bool,
    ) -> Vec<CheckRun> {
        let mut norms = BTreeMap::new();
        let mut norm = |kind: Option<&'a str>, size, distance| {
            *norms.entry((kind, size, distance)).or_insert_with(|| self.norm(kind?, size, distance))
        };
        let judge = |run: &&CheckRun| {
            let Measurement { bytes_per_second: rate, size_bytes, distance } =
                run.measurement.unwrap_or_default();
            let (shown, kind) = (bandwidth(rate), self.kind(run));
            let (state, message) = match norm(kind, size_bytes, Some(distance)) {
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
                        format!(
                            "{shown}, where the median of similar machines is {}",
                            bandwidth(norm.median)
                        ),
                    )
                }
                // A slow retest is inconclusive without a baseline for the same network distance,
                // because a more distant partner node may explain the low bandwidth.
                None if was_slow(run)
                    && norm(kind, size_bytes, None)
                        .map_or(minimum == 0 || kind.is_none(), |any| any.is_slow(rate)) =>
                {
                    (CheckRunState::NoResult, format!("{shown}, with no comparable runs"))
                }
                None => (
                    CheckRunState::Passed,
                    format!("{shown}; fewer than {MIN_NODES} nodes have a comparable measurement"),
                ),
            };
            CheckRun { state: state.into(), message, ..(*run).clone() }
        };
        runs.iter().map(judge).collect()
    }
}
