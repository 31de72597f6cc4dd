use std::time::Duration;

use navarch_host::SharedRng;

use super::{RandomFaults, Scenario};

/// One scheduled fault of a scenario run.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct ScheduledFault {
    /// The injection time, relative to the start of the run.
    pub at: Duration,
    /// The time at which the fault is healed.
    pub until: Duration,
    /// The fault's name in the catalog.
    pub fault: String,
}

/// The fault schedule of a scenario run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// The faults, sorted by injection time.
    pub acts: Vec<ScheduledFault>,
}

impl Plan {
    /// Builds the schedule for `scenario`. The same `seed` always gives the same schedule.
    pub fn of(scenario: &Scenario, seed: u64) -> Self {
        let mut acts: Vec<_> = scenario
            .steps
            .iter()
            .map(|step| ScheduledFault {
                at: step.at,
                until: step.at + step.lasts,
                fault: step.fault.clone(),
            })
            .collect();
        if let Some(draws) = &scenario.random {
            acts.extend(drawn(draws, scenario.length, &SharedRng::seeded(seed)));
        }
        acts.sort();
        Self { acts }
    }
}

/// Schedules as many consecutive random faults as fit within `length`. Every fault is used once
/// before any repeats.
fn drawn(draws: &RandomFaults, length: Duration, rng: &SharedRng) -> Vec<ScheduledFault> {
    let around = |mean: Duration| mean / 2 + mean.mul_f64(rng.share());
    let (mut acts, mut left, mut now) = (Vec::new(), Vec::new(), around(draws.every));
    loop {
        let until = now + around(draws.lasts);
        if until > length {
            return acts;
        }
        if left.is_empty() {
            left.clone_from(&draws.faults);
        }
        let fault = left.swap_remove(rng.below(left.len()));
        acts.push(ScheduledFault { at: now, until, fault });
        now = until + around(draws.every);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const TEXT: &str = "
name: a
for: 120s
load: {clients: 2}
steps: [{at: 5s, fault: kill-all, for: 1s}]
random: {every: 2s, for: 1s, faults: [kill-leader, pause-leader, bridge]}
";

    #[test]
    fn fault_schedule_is_determined_by_seed() {
        let scenario = Scenario::parse(TEXT).unwrap();
        let plan = Plan::of(&scenario, 7);
        assert_eq!(plan, Plan::of(&scenario, 7));
        assert_ne!(plan, Plan::of(&scenario, 8));
        assert!(plan.acts.is_sorted_by_key(|act| act.at));
        assert!(plan.acts.iter().all(|act| act.at < act.until));
        assert!(plan.acts.iter().all(|act| act.until <= scenario.length));
        let count = |name: &str| plan.acts.iter().filter(|act| act.fault == name).count();
        assert_eq!(count("kill-all"), 1);
        let drawn = ["kill-leader", "pause-leader", "bridge"].map(count);
        assert!(drawn.iter().all(|&times| times > 5), "{drawn:?}");
        assert!(drawn.iter().max().unwrap() - drawn.iter().min().unwrap() <= 1, "{drawn:?}");
    }
}
