//! Shows that the simulation exercises external pools and the pause of the fleet, and that each of
//! their invariants can fail.

use super::{
    oracle::Invariant,
    run::Swarm,
    scenario::{Remedy, Scenario},
    setup::Mode,
    time::{MINUTE, NEVER, START},
    world::{GpuFault, World},
};

const LASTING_XID: &str = "fault: {kind: xid, code: 48, fixed_by: replace}";
const SCALE_DOWN: &str = "fault: {kind: owner-scales, by: -5, announces: false}";

/// Returns a scenario with six idle machines, in which `events` happen after ten minutes.
fn scenario(mode: &str, owner: &str, events: &[&str]) -> Scenario {
    let events: Vec<_> =
        events.iter().map(|one| format!("{{at: 600, target: 0, {one}}}")).collect();
    Scenario::from_yaml(&format!(
        "seed: 0\nlevel: 4\nduration: 7200\nevents: [{}]\nsetup: {{workloads: scheduler, observe: \
         false, two_providers: false, default_timeouts: false, cloud_restarts: true, \
         agent_repairs: true, job_gap: 0, scripted_jobs: true, pools: \
         [{{min_nodes: 0, nodes: 6, max_nodes: 6, spares: 0, auto_replace: true, repairs: \
         [reset-gpu, reboot], reserved: false, at_once_percent: 50, per_hour_percent: 100, \
         has_cost_budget: false, external: {{mode: {mode}, replace: {owner}, selects: true}}}}]}}",
        events.join(", ")
    ))
    .unwrap()
}

#[test]
fn scenarios_with_an_external_pool_reach_their_coverage_cases() {
    let pause = "command: {kind: pause-fleet, lasts: 1200, expires: true}";
    for (mode, owner, events, case) in [
        ("observe", "label", &[LASTING_XID][..], "external fault in observe mode"),
        ("cordon", "label", &[LASTING_XID], "external fault in cordon mode"),
        ("repair", "manual", &[LASTING_XID], "hand-over to an operator"),
        ("repair", "label", &[LASTING_XID], "hand-over by a label"),
        ("repair", "karpenter", &[pause, LASTING_XID], "hand-over to Karpenter"),
        ("repair", "karpenter", &[SCALE_DOWN], "removal by an autoscaler"),
    ] {
        let outcome = Swarm::default().run(&scenario(mode, owner, events)).unwrap();
        assert_eq!(outcome.violation, None, "{case}");
        let is_reached = outcome.coverage.cells().any(|(name, runs)| name == case && runs == 1);
        assert!(is_reached, "{case}: {:#?}", outcome.log);
    }
}

/// Returns the invariant that fails if `tamper` changes the world without Navarch's knowledge.
fn violated(event: &str, tamper: fn(&mut World)) -> Invariant {
    let later = |world: &mut World| {
        if world.now > START + 5 * MINUTE {
            tamper(world);
        }
    };
    let outcome = Swarm::run_with(&scenario("repair", "karpenter", &[event]), &later).unwrap();
    outcome.violation.unwrap_or_else(|| panic!("no violation: {:#?}", outcome.log)).invariant
}

#[test]
fn invariant_checker_detects_an_ignored_mode_or_fleet_pause() {
    let observe = |world: &mut World| {
        world.setup.pools[0].external.as_mut().unwrap().mode = Mode::Observe;
    };
    // This fault causes a cordon, and clears before a repair.
    let brief = "fault: {kind: failing-check, lasts: 10, fixed_by: reboot}";
    assert_eq!(violated(brief, observe), Invariant::ObserveModeOnlyObserves);
    let pause = |world: &mut World| world.fleet_pause = (START, NEVER);
    assert_eq!(violated(LASTING_XID, pause), Invariant::SafeguardsApply);
}

#[test]
fn invariant_checker_detects_conflicts_with_an_owner() {
    let hand_over = |world: &mut World| world.machines[0].custody.key = Some("earlier".to_owned());
    assert_eq!(violated(LASTING_XID, hand_over), Invariant::HandOversHappenOnce);
    let keep_listed = |world: &mut World| {
        for machine in world.machines.iter_mut().filter(|one| one.terminated_at.is_some()) {
            machine.custody.owner = None;
            machine.is_removed_from_scheduler = false;
        }
    };
    assert_eq!(violated(SCALE_DOWN, keep_listed), Invariant::RemovalsAreNotFailures);
}

#[test]
fn invariant_checker_detects_a_wrong_state_and_an_unexplained_outage() {
    let cordon = "command: {kind: cordon, lasts: 7000}";
    let lose_report = |world: &mut World| {
        let fault = GpuFault::new(super::world::Symptom::Xid(79), Remedy::Reboot, NEVER);
        let fault = GpuFault { reported_at: Some(START), ..fault };
        world.machines[1].faults = vec![fault];
    };
    assert_eq!(violated(cordon, lose_report), Invariant::StatesAreTrue);
    let forget_hold = |world: &mut World| world.machines[0].hold = None;
    assert_eq!(violated(cordon, forget_hold), Invariant::OutagesAreListed);
}
