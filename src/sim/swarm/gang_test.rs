//! Multi-node jobs in a cloud with partial capacity, under a leader that changes twice an hour.

use super::{
    run::{Outcome, Swarm},
    scenario::Scenario,
};

const GANG: &str = "{kind: gang, nodes: 4, lasts: 86400}";

fn run(zones: &str, job: &str) -> Outcome {
    let change =
        |half: u32| format!("{{at: {}, target: 0, fault: {{kind: leader-change}}}}", half * 1_800);
    let changes = (1..48).map(change).collect::<Vec<_>>().join(", ");
    let text = format!(
        "seed: 1\nlevel: 4\nduration: 86400\nsetup: {{workloads: scheduler, observe: false, \
         two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, \
         job_gap: 60, pools: [{{min_nodes: 0, nodes: 0, max_nodes: 8, \
         spares: 0, auto_replace: true, repairs: [], reserved: false, autoscaling: demand, \
         at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false}}], site: \
         {{boot_minutes: 5, zones: {zones}, falls_back: false, single_zone: true}}}}\n\
         events: [{{at: 1700, target: 0, fault: {job}}}, {changes}]\n"
    );
    Swarm::default().run(&Scenario::from_yaml(&text).unwrap()).unwrap()
}

#[test]
fn gang_starts_in_the_zone_that_has_room_for_all_of_it() {
    let outcome = run("[3, 8]", GANG);
    assert_eq!(outcome.violation, None);
    assert!(outcome.coverage.cells().any(|cell| cell == ("gang started".to_owned(), 1)));
}

#[test]
fn unused_machine_time_is_bounded_across_leader_changes() {
    let returning = "{kind: gang, nodes: 2, lasts: 86400, returns_every: 900}";
    for job in [GANG, returning] {
        assert_eq!(run("[3]", job).violation, None, "{job}");
    }
}
