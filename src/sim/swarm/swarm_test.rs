use std::ops::Range;

use navarch_fleet::HIGHEST_LEVEL;

use super::{
    oracle::Invariant,
    run::Swarm,
    scenario::{Action, Event, Fault, Scenario},
};

const REGRESSIONS: &str = include_str!("scenarios/regressions.yaml");
/// Each scenario's first line names a rule of the gate, and the invariant that depends on it.
const REMOVED_RULES: &str = include_str!("scenarios/removed-rules.yaml");
/// The scenarios that are expected to fail. Each one's first line names the invariant and the cause.
/// They are listed under "Known bugs" in docs/limits.md.
const KNOWN_FAILURES: &str = include_str!("scenarios/known-failures.yaml");

/// The number of seeds to test, including those that only `tests/run.sh --slow` runs.
const FIRST_SEEDS: u64 = 160;

/// The number of those seeds that `tests/run.sh` runs.
const QUICK_SEEDS: u64 = 20;

fn documents(file: &str) -> impl Iterator<Item = &str> {
    file.split("---\n")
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

/// Generates the scenarios of `seeds`, except those that are stored as known failures.
fn generated(seeds: Range<u64>) -> impl Iterator<Item = Scenario> {
    let known = documents(KNOWN_FAILURES).map(|text| Scenario::from_yaml(text).unwrap().seed);
    let known: Vec<_> = known.collect();
    seeds
        .filter(move |seed| !known.contains(seed))
        .map(|seed| Scenario::generate(seed, HIGHEST_LEVEL))
}

/// Replays every second scenario, so that two cores can share the list.
fn assert_regressions_pass(first: usize) {
    let half = documents(REGRESSIONS).skip(first).step_by(2);
    assert_eq!(violations(half.map(|text| Scenario::from_yaml(text).unwrap())), [""; 0]);
}

#[test]
fn odd_scenarios_that_once_failed_violate_no_invariant() {
    assert_regressions_pass(0);
}

#[test]
fn even_scenarios_that_once_failed_violate_no_invariant() {
    assert_regressions_pass(1);
}

#[test]
fn random_scenarios_from_a_fixed_range_of_seeds_violate_no_invariant() {
    assert_eq!(violations(generated(0..QUICK_SEEDS)), [""; 0]);
}

#[test]
fn random_scenarios_from_further_seeds_violate_no_invariant() {
    assert_eq!(violations(generated(QUICK_SEEDS..FIRST_SEEDS)), [""; 0]);
}

#[test]
#[cfg(debug_assertions)]
fn disabling_any_safety_check_on_node_disruption_causes_an_invariant_violation() {
    use navarch_fleet::GateRule;

    // The leader checks a node's work and its maintenance itself, so those rules only stop a wrong
    // proposal. The tests of the controllers and of the gate make one. They also cover the wait for
    // evidence, which protects no work.
    let rechecks = [GateRule::Witness, GateRule::Maintenance, GateRule::Evidence];
    for &rule in GateRule::ALL.iter().filter(|rule| !rechecks.contains(*rule)) {
        let heading = format!("# Without the rule {rule}: ");
        let text =
            documents(REMOVED_RULES).find(|text| text.starts_with(&heading)).expect(&heading);
        let (swarm, scenario) = (Swarm::default(), Scenario::from_yaml(text).unwrap());
        assert_eq!(swarm.run(&scenario).unwrap().violation, None, "{rule}");
        let violation =
            rule.while_removed(|| swarm.run(&scenario).unwrap().violation).expect(&heading);
        assert!(
            text.starts_with(&format!("{heading}{}\n", violation.invariant)),
            "{rule}: {violation}"
        );
    }
}

#[test]
#[cfg(debug_assertions)]
fn blind_agent_reboots_a_busy_machine_for_a_cleared_fault_only_if_it_counts_its_own_deadline() {
    let scenario = Scenario::from_yaml(include_str!("scenarios/blind-agent.yaml")).unwrap();
    let run = || Swarm::default().run(&scenario).unwrap().violation;
    assert_eq!(run(), None);
    let violation = navarch_fleet::JobRule::Permit.while_removed(run).expect("no violation");
    assert_eq!(violation.invariant, Invariant::JobsSurvive, "{violation}");
}

#[test]
#[cfg(debug_assertions)]
fn invariants_about_faults_fail_if_the_rule_for_their_end_is_weakened() {
    use navarch_fleet::JobRule;

    let rules = [
        (JobRule::Coverage, Invariant::FaultsStopWork),
        (JobRule::Boot, Invariant::SoundMachinesStay),
        (JobRule::Test, Invariant::TestsComeFirst),
    ];
    for ((rule, invariant), text) in
        rules.into_iter().zip(documents(include_str!("scenarios/fault-ends.yaml")))
    {
        let run = || Swarm::default().run(&Scenario::from_yaml(text).unwrap()).unwrap().violation;
        assert_eq!(run(), None);
        assert_eq!(rule.while_removed(run).map(|one| one.invariant), Some(invariant));
    }
}

#[test]
#[cfg(debug_assertions)]
fn invariants_about_restarts_fail_if_a_crashed_job_is_left_or_requeued_twice() {
    let scenario = Scenario::from_yaml(include_str!("scenarios/crash.yaml")).unwrap();
    let run = || Swarm::default().run(&scenario).unwrap().violation.map(|one| one.invariant);
    assert_eq!(run(), None);
    assert_eq!(
        navarch_fleet::JobRule::SingleRestart.while_removed(run),
        Some(Invariant::RestartsNeedFailure)
    );
    let ignored = Swarm::run_with(&scenario, &|world| {
        world.ended.iter_mut().for_each(|one| one.requeues.clear())
    });
    assert_eq!(ignored.unwrap().violation.unwrap().invariant, Invariant::CrashedJobsRestart);
}

#[test]
#[cfg(debug_assertions)]
fn invariant_about_replicas_fails_if_a_planned_eviction_needs_no_room() {
    let scenario = Scenario::from_yaml(include_str!("scenarios/full-cluster.yaml")).unwrap();
    let run = || Swarm::default().run(&scenario).unwrap().violation.map(|one| one.invariant);
    assert_eq!(run(), None);
    assert_eq!(navarch_fleet::JobRule::Room.while_removed(run), Some(Invariant::ReplicasHaveRoom));
}

#[test]
fn each_known_failure_still_violates_its_invariant() {
    let swarm = Swarm::default();
    for text in documents(KNOWN_FAILURES) {
        let violation = swarm.run(&Scenario::from_yaml(text).unwrap()).unwrap().violation;
        let passes = || panic!("this scenario passes; move it to regressions.yaml:\n{text}");
        let invariant = violation.unwrap_or_else(passes).invariant;
        assert!(text.starts_with(&format!("# {invariant}: ")), "{invariant}\n{text}");
    }
}

#[test]
fn minimized_failing_scenario_gives_the_same_outcome_after_a_yaml_round_trip() {
    let swarm = Swarm::default();
    let mut known = documents(KNOWN_FAILURES).map(|text| Scenario::from_yaml(text).unwrap());
    let minimal = known.find(|scenario| scenario.events.len() == 2).unwrap();
    let invariant = swarm.run(&minimal).unwrap().violation.unwrap().invariant;
    let mut scenario = minimal.clone();
    let action = Action::Fault(Fault::LeaderChange);
    scenario.events.insert(0, Event { at: 300, target: 0, action });
    let shrunk = swarm.shrink(scenario, invariant);
    assert_eq!(shrunk, minimal);
    let outcome = swarm.run(&shrunk).unwrap();
    assert_eq!(swarm.run(&Scenario::from_yaml(&shrunk.to_yaml()).unwrap()).unwrap(), outcome);
    assert_eq!(outcome.violation.unwrap().invariant, invariant);
}

#[test]
fn every_generated_scenario_is_valid_and_survives_a_yaml_round_trip() {
    for seed in 0..200 {
        let scenario = Scenario::generate(seed, HIGHEST_LEVEL);
        scenario.setup.spec().unwrap();
        assert_eq!(Scenario::from_yaml(&scenario.to_yaml()).unwrap(), scenario, "seed {seed}");
    }
}

#[test]
fn scenario_below_the_operating_level_is_refused() {
    let error = Swarm::default().run(&Scenario::generate(0, 3)).unwrap_err();
    assert!(error.to_string().starts_with("feature level 3 cannot be simulated"), "{error}");
}
