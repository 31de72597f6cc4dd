use navarch_fleet::HIGHEST_LEVEL;

use crate::{
    Invariant, Scenario, Swarm,
    scenario::{Action, Fault},
};

/// Seeds that once failed at the highest feature level, because of a bug in Navarch or in the
/// invariant checker.
const REGRESSIONS: &[u64] = &[
    8, 41, 57, 64, 119, 253, 492, 565, 765, 1147, 1327, 1338, 1356, 1397, 1564, 1576, 1658, 1927,
    1964, 2012, 2038, 2106, 2121, 2273, 2387, 2663, 3025, 3453, 3492, 3515, 3519, 3921, 3930, 4067,
    4197, 4221, 4334, 4337, 4346, 4424, 4452, 4585, 4830,
];

/// Seeds that once failed in a cloud with zones or racks.
const REGRESSIONS_WITH_SITE: &[u64] = &[
    187, 1531, 1881, 2126, 2770, 2981, 3554, 3588, 4674, 5302, 5718, 6083, 6725, 6771, 7200, 7390,
    7707, 7808, 7981, 8271, 8687, 8847, 8909, 9202, 9406, 9616,
];

/// The number of seeds to test, including those that only `tests/run.sh --slow` runs.
const FIRST_SEEDS: u64 = 160;

/// The number of those seeds that `tests/run.sh` runs.
const QUICK_SEEDS: u64 = 20;

/// Seeds that reproduce known bugs in the repair logic of release 0.2.0, used at feature level 1.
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

/// Generates a scenario without zones or racks. The seeds that use this function were found in such
/// scenarios.
fn without_site(seed: u64) -> Scenario {
    let mut scenario = Scenario::generate(seed, HIGHEST_LEVEL);
    (scenario.setup.site, scenario.setup.rack_size) = (None, None);
    scenario.events.retain(|one| !matches!(one.action, Action::Fault(Fault::DarkRack { .. })));
    scenario
}

fn violations(scenarios: impl Iterator<Item = Scenario>) -> Vec<String> {
    let swarm = Swarm::default();
    let failed = scenarios.filter_map(|scenario| {
        let violation = swarm.run(&scenario).unwrap().violation?;
        Some(format!(
            "{violation}; save this for `navarch sim swarm --replay`:\n{}",
            scenario.to_yaml()
        ))
    });
    failed.collect()
}

#[test]
fn random_scenarios_from_regression_seeds_violate_no_invariant() {
    let whole = REGRESSIONS_WITH_SITE.iter().map(|seed| Scenario::generate(*seed, HIGHEST_LEVEL));
    assert_eq!(violations(REGRESSIONS.iter().copied().map(without_site).chain(whole)), [""; 0]);
}

#[test]
fn random_scenarios_from_a_fixed_range_of_seeds_violate_no_invariant() {
    assert_eq!(
        violations((0..QUICK_SEEDS).map(|seed| Scenario::generate(seed, HIGHEST_LEVEL))),
        [""; 0]
    );
}

#[test]
fn random_scenarios_from_further_seeds_violate_no_invariant() {
    assert_eq!(
        violations((QUICK_SEEDS..FIRST_SEEDS).map(|seed| Scenario::generate(seed, HIGHEST_LEVEL))),
        [""; 0]
    );
}

#[test]
#[cfg(debug_assertions)]
fn disabling_any_safety_check_on_node_disruption_causes_an_invariant_violation() {
    use navarch_fleet::GateRule;

    for &rule in GateRule::ALL {
        let (seed, invariant) = match rule {
            GateRule::Suspended => (154, Invariant::SafeguardsApply),
            GateRule::Observe => (10, Invariant::ObserveModeOnlyObserves),
            GateRule::Pause => (13, Invariant::SafeguardsApply),
            GateRule::Maintenance => (35, Invariant::MaintenanceProtects),
            GateRule::Breaker => (46, Invariant::SafeguardsApply),
            GateRule::Backoff => (48, Invariant::SafeguardsApply),
            GateRule::NotNear => (0, Invariant::JobsSurvive),
            GateRule::Rollout => (15, Invariant::RolloutsKeepLimit),
            GateRule::Budget => (20, Invariant::SafeguardsApply),
            GateRule::Needed => (612, Invariant::DisruptionsHaveReasons),
            GateRule::NotDrained => (18, Invariant::JobsSurvive),
            GateRule::Witness => (8, Invariant::JobsSurvive),
        };
        let (swarm, scenario) = (Swarm::default(), without_site(seed));
        let violation = rule.while_removed(|| swarm.run(&scenario).unwrap().violation);
        assert_eq!(violation.map(|one| one.invariant), Some(invariant), "{rule}, seed {seed}");
    }
}

#[test]
fn invariant_checker_detects_the_known_bugs_in_the_repair_logic_of_release_0_2_0() {
    let swarm = Swarm::default();
    for (seed, invariant, bug) in RELEASED_BUGS {
        let violation = swarm.run(&Scenario::generate(*seed, 1)).unwrap().violation;
        assert_eq!(violation.map(|one| one.invariant), Some(*invariant), "seed {seed}: {bug}");
    }
}

#[test]
fn invariant_checker_detects_replacement_of_an_unreachable_rack_at_feature_level_1() {
    let dark_racks = (0..FIRST_SEEDS).filter_map(|seed| {
        let mut scenario = Scenario::generate(seed, HIGHEST_LEVEL);
        scenario.events.retain(|one| matches!(one.action, Action::Fault(Fault::DarkRack { .. })));
        (!scenario.events.is_empty()).then_some(scenario)
    });
    let (swarm, mut unprotected) =
        (Swarm::default(), dark_racks.map(|one| Scenario { level: 1, ..one }));
    let is_found = |scenario: &Scenario| {
        swarm.run(scenario).unwrap().violation.is_some_and(|one| one.message.contains("whole rack"))
    };
    let found = unprotected.find(is_found).expect("no scenario shows the difference");
    assert_eq!(violations([Scenario { level: HIGHEST_LEVEL, ..found }].into_iter()), [""; 0]);
}

#[test]
fn minimized_failing_scenario_gives_the_same_outcome_after_a_yaml_round_trip() {
    let (swarm, scenario) = (Swarm::default(), Scenario::generate(8, 1));
    let shrunk = swarm.shrink(scenario.clone(), Invariant::InterruptionsAreDrained);
    assert!(scenario.events.len() > 2);
    assert_eq!(shrunk.events.len(), 2, "the notice and the pause remain");
    let outcome = swarm.run(&shrunk).unwrap();
    assert_eq!(swarm.run(&Scenario::from_yaml(&shrunk.to_yaml()).unwrap()).unwrap(), outcome);
    assert_eq!(outcome.violation.unwrap().invariant, Invariant::InterruptionsAreDrained);
}

#[test]
fn every_generated_scenario_is_valid_and_survives_a_yaml_round_trip() {
    for seed in 0..200 {
        let scenario = Scenario::generate(seed, HIGHEST_LEVEL);
        scenario.setup.spec().unwrap();
        assert_eq!(Scenario::from_yaml(&scenario.to_yaml()).unwrap(), scenario, "seed {seed}");
    }
}
