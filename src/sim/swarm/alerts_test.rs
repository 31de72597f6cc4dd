//! Pages for outages of a rack and of the scheduler.

use super::{oracle::Invariant, run::Swarm, scenario::Scenario, time::elapsed, world::World};

fn scenario(kind: &str, lasts: u32) -> Scenario {
    let text = format!(
        "seed: 1\nlevel: 4\nduration: 5400\nsetup: {{workloads: scheduler, observe: false, \
         two_providers: false, default_timeouts: false, cloud_restarts: true, agent_repairs: true, \
         job_gap: 60, pools: [{{min_nodes: 12, nodes: 12, max_nodes: 12, \
         spares: 0, auto_replace: true, repairs: [], reserved: false, autoscaling: null, \
         at_once_percent: 50, per_hour_percent: 50, has_cost_budget: false}}], rack_size: 4}}\n\
         events: [{{at: 1800, target: 0, fault: {{kind: {kind}, lasts: {lasts}}}}}]\n"
    );
    Scenario::from_yaml(&text).unwrap()
}

#[test]
fn outage_pages_only_if_it_lasts_and_its_page_is_resolved_before_the_breaker_closes() {
    for (kind, lasts, expected) in [
        ("dark-rack", 180, "breaker-opened breaker-closed"),
        ("dark-rack", 1_200, "breaker-opened alert-firing alert-resolved breaker-closed"),
        ("scheduler-outage", 180, ""),
        ("scheduler-outage", 1_200, "alert-firing alert-resolved"),
    ] {
        let outcome = Swarm::default().run(&scenario(kind, lasts)).unwrap();
        let kinds = outcome.log.iter().filter_map(|line| line.split(' ').nth(1));
        let kinds = kinds.filter(|one| one.starts_with("alert-") || one.starts_with("breaker-"));
        assert_eq!(kinds.collect::<Vec<_>>().join(" "), expected, "{kind} for {lasts} s");
        assert_eq!(outcome.violation, None);
    }
}

#[test]
fn invariant_checker_detects_a_page_without_an_outage_and_an_outage_without_a_page() {
    let outage = scenario("scheduler-outage", 1_200);
    let violated = |tamper: &dyn Fn(&mut World)| {
        Swarm::run_with(&outage, tamper).unwrap().violation.map(|one| one.invariant)
    };
    // The outage disappears between Navarch's page and the check.
    let log = Swarm::default().run(&outage).unwrap().log;
    let page = log.iter().find(|line| line.contains(" alert-firing ")).unwrap();
    let erase = |world: &mut World| {
        if page.starts_with(&format!("{} ", elapsed(world.now))) {
            world.scheduler_down_until = 0;
        }
    };
    assert_eq!(violated(&erase), Some(Invariant::PagesAreNeeded));
    // The scheduler is down during each check, but responds to each poll.
    let invent = |world: &mut World| world.scheduler_down_until = world.now + 1;
    assert_eq!(violated(&invent), Some(Invariant::OutagesPage));
}
