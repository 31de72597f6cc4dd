use navarch_fleet::HIGHEST_LEVEL;

use crate::{Invariant, Scenario, Swarm};

/// Seeds that once found a bug at the highest feature level.
const REGRESSIONS: &[u64] = &[8, 41, 253];

/// Seeds that find a known bug of the planner of release 0.2.0, which runs at feature level 1.
const RELEASED_BUGS: &[(u64, Invariant, &str)] = &[
    (1, Invariant::QuarantineNeedsFault, "a requested replacement quarantines the GPUs"),
    (3, Invariant::MaintenanceProtects, "a cordoned machine is restarted during its maintenance"),
    (8, Invariant::InterruptionsAreDrained, "a spot notice drains nothing in a paused pool"),
    (15, Invariant::MachinesAreUsed, "one failed check keeps a node out of service"),
    (21, Invariant::DisruptionsHaveReasons, "one error from a restart costs the machine"),
    (23, Invariant::QuarantineNeedsFault, "a misspelled preflight check quarantines GPUs"),
    (32, Invariant::JobsSurvive, "a partition ends a job without a drain"),
    (50, Invariant::JobsSurvive, "a job is evicted long before the maintenance"),
];

fn violations(seeds: impl IntoIterator<Item = u64>) -> Vec<String> {
    let swarm = Swarm::default();
    let failed = seeds.into_iter().filter_map(|seed| {
        let violation = swarm.run(&Scenario::generate(seed, HIGHEST_LEVEL)).unwrap().violation?;
        Some(format!("`navarch sim swarm --first {seed} --seeds 1`: {violation}"))
    });
    failed.collect()
}

#[test]
fn seeds_that_once_failed_violate_no_invariant() {
    assert_eq!(violations(REGRESSIONS.iter().copied()), [""; 0]);
}

#[test]
fn first_seeds_violate_no_invariant() {
    assert_eq!(violations(0..50), [""; 0]);
}

#[test]
fn oracle_finds_the_known_bugs_of_feature_level_1() {
    let swarm = Swarm::default();
    for (seed, invariant, bug) in RELEASED_BUGS {
        let violation = swarm.run(&Scenario::generate(*seed, 1)).unwrap().violation;
        assert_eq!(violation.map(|one| one.invariant), Some(*invariant), "seed {seed}: {bug}");
    }
}

#[test]
fn shrunk_scenario_is_replayed_from_its_file_with_the_same_log() {
    let (swarm, scenario) = (Swarm::default(), Scenario::generate(8, 1));
    let shrunk = swarm.shrink(scenario.clone(), Invariant::InterruptionsAreDrained);
    assert!(scenario.events.len() > 2);
    assert_eq!(shrunk.events.len(), 2, "the notice and the pause remain");
    let outcome = swarm.run(&shrunk).unwrap();
    assert_eq!(swarm.run(&Scenario::from_yaml(&shrunk.to_yaml()).unwrap()).unwrap(), outcome);
    assert_eq!(outcome.violation.unwrap().invariant, Invariant::InterruptionsAreDrained);
}

#[test]
fn every_generated_scenario_is_valid_and_survives_its_file_format() {
    for seed in 0..200 {
        let scenario = Scenario::generate(seed, HIGHEST_LEVEL);
        scenario.setup.spec().unwrap();
        assert_eq!(Scenario::from_yaml(&scenario.to_yaml()).unwrap(), scenario, "seed {seed}");
    }
}
