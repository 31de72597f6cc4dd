//! Selects a batch's seeds and computes the simulation rate.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use super::SimOptions;
use crate::sim::REGRESSIONS;

/// Returns the range of seeds requested on the command line.
pub(super) fn requested(options: &SimOptions) -> Range<u64> {
    options.first..options.first.saturating_add(options.seeds)
}

/// Returns the seeds that once found a bug and are outside the range requested on the command line.
pub(super) fn known(options: &SimOptions) -> BTreeSet<u64> {
    let requested = requested(options);
    REGRESSIONS.iter().map(|(seed, _)| *seed).filter(|seed| !requested.contains(seed)).collect()
}

/// Returns the simulation rate, in seeds per minute per core.
#[allow(clippy::cast_precision_loss, reason = "seed and CPU counts are far below 2^53")]
pub(super) fn pace(seeds: u64, took: Duration, jobs: usize) -> f64 {
    let minutes = took.as_secs_f64() / 60.0;
    if minutes > 0.0 { seeds as f64 / minutes / jobs.max(1) as f64 } else { 0.0 }
}
