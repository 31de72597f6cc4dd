use std::{collections::VecDeque, f64::consts::TAU, time::Duration};

use navarch_host::SharedRng;
use navarch_provider::timestamp::millis;

use crate::scenario::{
    trace::Trace,
    training_plan::{FailureKind, RepairTime, Symptom, TrainingPlan},
};

/// A random or recorded failure, scheduled for later in the run.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct DrawnFailure {
    /// Failure time in milliseconds since the scenario started. Always a whole number of seconds.
    pub(super) at_ms: u64,
    /// The failing machine's position among the machines of all jobs. Positions beyond those refer
    /// to machines without a job.
    pub(super) slot: usize,
    pub(super) kind: FailureKind,
    /// How long the provider takes to repair the host, once it has received it.
    pub(super) host_repair_ms: u64,
}

/// Converts a fault trace's outages to failures, sorted by time. Each machine in the trace is
/// mapped to a random one of the `slots` simulated machines, so `slots` must be at least the
/// trace's number of machines.
pub(super) fn replay(
    trace: &Trace,
    slots: usize,
    duration_ms: u64,
    rng: &SharedRng,
) -> VecDeque<DrawnFailure> {
    let mut free: Vec<_> = (0..slots).collect();
    let assigned: Vec<_> =
        (0..trace.machines).map(|_| free.swap_remove(rng.below(free.len()))).collect();
    let outages = trace.outages.iter().filter(|outage| outage.from_ms < duration_ms);
    outages
        .map(|outage| DrawnFailure {
            at_ms: outage.from_ms,
            slot: assigned[outage.machine],
            kind: outage.kind(),
            host_repair_ms: outage.until_ms.unwrap_or(duration_ms) - outage.from_ms,
        })
        .collect()
}

/// Generates the failures of `slots` machines, sorted by time. Each slot is a Poisson process, and
/// slots are generated in order. Jobs therefore get the same failures regardless of which machines
/// they use and how many spares there are. Repair times and fault visibility are drawn from the
/// separate `details` generator, so that changing them does not change when failures occur.
pub(super) fn draw(
    plan: &TrainingPlan,
    slots: usize,
    duration_ms: u64,
    [rng, details]: &[SharedRng; 2],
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
            if let Some(mut kind) = kind(&plan.kinds, rng) {
                let is_invisible = 100.0 * details.share() < plan.invisible_percent;
                if is_invisible && kind.symptom != Symptom::JobCrash {
                    kind.symptom = Symptom::Invisible;
                }
                let host_repair_ms = repair_ms(plan.host_repair, details).min(duration_ms);
                failures.push(DrawnFailure { at_ms, slot, kind, host_repair_ms });
            }
            at_ms = at_ms.saturating_add(gap_ms());
        }
    }
    failures.sort_by_key(|failure| failure.at_ms);
    failures.into()
}

/// Draws a repair time. The normal deviate comes from the Box-Muller transform.
fn repair_ms(time: RepairTime, rng: &SharedRng) -> u64 {
    let [median, mean] =
        [time.median_ms, time.mean_ms].map(|ms| Duration::from_millis(ms).as_secs_f64());
    let sigma = (2.0 * (mean / median).ln()).sqrt();
    let normal = (-2.0 * (1.0 - rng.share()).ln()).sqrt() * (TAU * rng.share()).cos();
    Duration::try_from_secs_f64(median * (sigma * normal).exp()).map_or(u64::MAX, millis)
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

    fn a_month(slots: usize, days: u64) -> VecDeque<DrawnFailure> {
        let text = include_str!("../../../deploy/scenarios/a-month.yaml");
        let plan = crate::parse(text, "a-month").unwrap().training.unwrap();
        draw(&plan, slots, days * 86_400_000, &[1, 2].map(SharedRng::seeded))
    }

    #[test]
    fn simulated_repair_times_and_share_of_undetected_faults_match_published_fleet_data() {
        let mut failures = Vec::from(a_month(10_000, 1_000));
        failures.retain(|one| one.kind.symptom != Symptom::JobCrash);
        failures.sort_by_key(|one| one.host_repair_ms);
        let count = failures.len();
        let median = failures[count / 2].host_repair_ms / 3_600_000;
        let total_ms: u64 = failures.iter().map(|one| one.host_repair_ms).sum();
        let mean = total_ms / count as u64 / 3_600_000;
        assert!((31..=34).contains(&median) && (175..=200).contains(&mean), "{median} {mean}");
        let invisible = failures.iter().filter(|one| one.kind.symptom == Symptom::Invisible);
        assert!((23..=24).contains(&(100 * invisible.count() / count)));
    }

    /// `--compare` is fair only if every strategy gets the same failures.
    #[test]
    fn simulated_failures_match_configured_rate_regardless_of_the_number_of_spare_nodes() {
        let (without, mut with) = (a_month(1_000, 1_000), a_month(1_006, 1_000));
        assert!((6_250..6_750).contains(&without.len()), "{}", without.len());
        with.retain(|failure| failure.slot < 1_000);
        assert_eq!(with, without);
    }
}
