use std::time::Duration;

use navarch_host::SharedRng;

use super::{
    fault::{Fault, FaultKind},
    fault_filter::FaultFilter,
    group_size::REPLICAS,
};
use crate::report::millis_of;

/// Earliest start of a fault, which leaves time for the group to form and launch its first
/// instances.
const FIRST: Duration = Duration::from_secs(8);
/// Minimum number of random faults drawn for a simulation run. A fault that conflicts with another
/// is dropped, so a run may have fewer.
const MIN_FAULTS: usize = 4;
const MAX_FAULTS: usize = 9;
/// Mixed into the seed so that upgrade times use a separate random stream.
const UPGRADE_SALT: u64 = 0x0b1d_5eed;
/// Mixed into the seed so that faults that affect instance launches use a separate random stream.
const LAUNCH_FAULT_SALT: u64 = 0x0bad_5a1e;
/// Mixed into the seed so that partial faults use a separate random stream.
const PARTIAL_FAULT_SALT: u64 = 0x0a1f_0a1f;
/// Minimum duration of a fault.
const SHORTEST: Duration = Duration::from_millis(500);
const LONGEST: Duration = Duration::from_secs(15);
/// Duration of a fault that affects instance launches. It is long enough for instances to be marked
/// as failed and for the pool's launch backoff to start.
const LAUNCH_FAULT_DURATION: Duration = Duration::from_secs(25);
/// Minimum gap between two faults in the same subsystem.
const MIN_GAP: Duration = Duration::from_secs(1);

/// The fault schedule of a simulation run, derived from its seed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    /// The faults, sorted by start time.
    pub faults: Vec<Fault>,
    /// The time at which each replica is upgraded from a build that supports no newer level.
    /// Empty if all replicas start on the current build.
    pub upgrades: Vec<Duration>,
    /// The end of the fault phase, by which all faults are healed.
    pub heals: Duration,
}

impl Plan {
    /// Generates the plan for `seed` with a fault phase of `length`. Fault kinds are equally
    /// likely, and faults in the same subsystem never overlap.
    pub fn draw(seed: u64, length: Duration) -> Self {
        let rng = SharedRng::seeded(seed);
        let count = MIN_FAULTS + rng.below(MAX_FAULTS - MIN_FAULTS + 1);
        let mut faults: Vec<Fault> = Vec::new();
        for _ in 0..count {
            let usual = FaultKind::ALL.len()
                - FaultKind::LAUNCH_FAULTS.len()
                - FaultKind::PARTIAL_FAULTS.len();
            let kind = FaultKind::ALL[rng.below(usual)];
            let room = length.saturating_sub(FIRST + SHORTEST);
            let from = FIRST + room.mul_f64(rng.share());
            let lasts = SHORTEST + (LONGEST - SHORTEST).mul_f64(rng.share().powi(2));
            let until = (from + lasts).min(length);
            let fault = Fault { kind, from: whole_ms(from), until: whole_ms(until) };
            if faults.iter().all(|other| are_compatible(other, &fault)) {
                faults.push(fault);
            }
        }
        for fault in
            draw_launch_fault(seed, length).into_iter().chain(draw_partial_fault(seed, length))
        {
            if faults.iter().all(|other| are_compatible(other, &fault)) {
                faults.push(fault);
            }
        }
        faults.sort_by_key(|fault| fault.from);
        Self { faults, upgrades: draw_upgrades(seed, length), heals: length }
    }

    /// Returns a copy of the plan with only the faults in `kept`.
    #[must_use]
    pub fn only(&self, kept: &FaultFilter) -> Self {
        let numbered = self.faults.iter().enumerate();
        let faults = numbered.filter(|(number, _)| kept.has(*number)).map(|(_, fault)| *fault);
        Self { faults: faults.collect(), ..self.clone() }
    }
}

/// For half of all seeds, chooses a fault that affects instance launches. The choice does not
/// change the seed's other faults.
fn draw_launch_fault(seed: u64, length: Duration) -> Option<Fault> {
    let rng = SharedRng::seeded(seed ^ LAUNCH_FAULT_SALT);
    let kinds = FaultKind::LAUNCH_FAULTS;
    let kind = *kinds.get(rng.below(2 * kinds.len()))?;
    let room = length.saturating_sub(FIRST + LAUNCH_FAULT_DURATION);
    let from = whole_ms(FIRST + room.mul_f64(rng.share()));
    let until = (from + LAUNCH_FAULT_DURATION).min(length);
    (from < until).then_some(Fault { kind, from, until })
}

/// Chooses a fault with which a replica half works. The choice does not change the seed's other
/// faults.
fn draw_partial_fault(seed: u64, length: Duration) -> Option<Fault> {
    let rng = SharedRng::seeded(seed ^ PARTIAL_FAULT_SALT);
    let kind = FaultKind::PARTIAL_FAULTS[rng.below(FaultKind::PARTIAL_FAULTS.len())];
    let from = whole_ms(FIRST + length.saturating_sub(FIRST + LONGEST).mul_f64(rng.share()));
    let until = (from + LONGEST).min(length);
    (from < until).then_some(Fault { kind, from, until })
}

/// For half of all seeds, chooses when each replica is upgraded from the previous release. The
/// choice does not change the seed's faults.
fn draw_upgrades(seed: u64, length: Duration) -> Vec<Duration> {
    let rng = SharedRng::seeded(seed ^ UPGRADE_SALT);
    if rng.below(2) == 0 {
        return Vec::new();
    }
    let room = length.saturating_sub(FIRST);
    (0..REPLICAS).map(|_| whole_ms(FIRST + room.mul_f64(rng.share()))).collect()
}

fn are_compatible(one: &Fault, other: &Fault) -> bool {
    one.kind.subsystem() != other.kind.subsystem()
        || one.until + MIN_GAP < other.from
        || other.until + MIN_GAP < one.from
}

fn whole_ms(duration: Duration) -> Duration {
    Duration::from_millis(millis_of(duration))
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn fault_schedules_are_deterministic_per_seed_and_together_cover_every_fault_kind() {
        let length = Duration::from_secs(60);
        assert_eq!(Plan::draw(7, length), Plan::draw(7, length));
        let mut kinds = BTreeSet::new();
        for seed in 0..200 {
            let plan = Plan::draw(seed, length);
            assert!(!plan.faults.is_empty(), "seed {seed}");
            for (number, fault) in plan.faults.iter().enumerate() {
                assert!(fault.from < fault.until && fault.until <= length, "{fault:?}");
                let later = plan.faults.iter().skip(number + 1);
                assert!(later.clone().all(|other| are_compatible(fault, other)), "seed {seed}");
            }
            kinds.extend(plan.faults.iter().map(|fault| fault.kind));
        }
        assert_eq!(kinds.len(), FaultKind::ALL.len());
    }

    #[test]
    fn filtered_fault_schedule_keeps_only_the_selected_faults() {
        let plan = Plan::draw(3, Duration::from_secs(60));
        let two = plan.only(&FaultFilter::first(3).without(1));
        assert_eq!(two.faults, [plan.faults[0], plan.faults[2]]);
        assert_eq!(two.heals, plan.heals);
    }
}
