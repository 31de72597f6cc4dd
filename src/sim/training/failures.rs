use std::{collections::VecDeque, time::Duration};

use navarch_host::SharedRng;
use navarch_provider::timestamp::millis;

use super::plan::{FailureKind, TrainingPlan};

/// A randomly generated failure, scheduled for later in the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct DrawnFailure {
    /// Failure time in milliseconds since the scenario started. Always a whole number of seconds.
    pub(super) at_ms: u64,
    /// Index of the failing machine slot, numbered across all jobs. Higher indexes refer to
    /// machines without a job.
    pub(super) slot: usize,
    pub(super) kind: FailureKind,
}

/// Generates the failures of `slots` machines, sorted by time. Each slot is a Poisson process, and
/// slots are generated in order. Jobs therefore get the same failures regardless of which machines
/// they use and how many spares there are.
pub(super) fn draw(
    plan: &TrainingPlan,
    slots: usize,
    duration_ms: u64,
    rng: &SharedRng,
) -> VecDeque<DrawnFailure> {
    let per_second = plan.rates.first().map_or(0.0, |rate| rate / 1_000.0 / 86_400.0);
    let gap_ms = || {
        let gap = Duration::try_from_secs_f64((-(1.0 - rng.share()).ln() / per_second).ceil());
        gap.map_or(u64::MAX, millis)
    };
    let mut failures = Vec::new();
    for slot in 0..slots {
        let mut at_ms = gap_ms();
        while at_ms < duration_ms {
            failures.extend(kind(&plan.kinds, rng).map(|kind| DrawnFailure { at_ms, slot, kind }));
            at_ms = at_ms.saturating_add(gap_ms());
        }
    }
    failures.sort_by_key(|failure| failure.at_ms);
    failures.into()
}

fn kind(kinds: &[FailureKind], rng: &SharedRng) -> Option<FailureKind> {
    let drawn = rng.below(kinds.iter().map(|kind| kind.weight as usize).sum());
    let mut passed = 0;
    kinds.iter().copied().find(|kind| {
        passed += kind.weight as usize;
        drawn < passed
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `--compare` is fair only if every strategy gets the same failures.
    #[test]
    fn simulated_failures_match_configured_rate_regardless_of_the_number_of_spare_nodes() {
        let text = include_str!("../../../deploy/scenarios/a-month.yaml");
        let plan = crate::parse(text, "a-month").unwrap().training.unwrap();
        let of = |slots| draw(&plan, slots, 1_000 * 86_400_000, &SharedRng::seeded(1));
        let (without, mut with) = (of(1_000), of(1_006));
        assert!((6_250..6_750).contains(&without.len()), "{}", without.len());
        with.retain(|failure| failure.slot < 1_000);
        assert_eq!(with, without);
    }
}
