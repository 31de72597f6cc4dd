//! A bounded exhaustive search: every sequence of up to `DEPTH` of the `STEPS`, with each of the
//! `GAPS` between two steps, on one idle or busy machine with each kind of workload system.

use super::{
    oracle::{Invariant, Violation},
    run::Swarm,
    scenario::{Event, Scenario},
};

/// The default length of the sequences. `NAVARCH_SEARCH_DEPTH` overrides it.
const DEPTH: usize = 2;
/// The times between two steps, in seconds: within the time for which an agent counts as alive, and
/// within a deadline.
const GAPS: [u32; 2] = [15, 240];
/// When the first step happens, in seconds. The machine is in service by then.
const FIRST_AT: u32 = 300;
/// How long a run continues after its last step, in seconds. That covers the latest alert.
const TAIL: u32 = 90 * 60;

const JOB: &str = "fault: {kind: stray-job, listed_after: 0}";
/// Each step is one or more events at the same time.
const STEPS: &[&[&str]] = &[
    &["command: {kind: drain, lasts: 9000}"],
    &["command: {kind: drain, lasts: 9000, deadline: 300}"],
    &["command: {kind: terminate, deadline: 300}"],
    &["command: {kind: repair, action: reboot}"],
    &["command: {kind: scale, by: -1}"],
    &["command: {kind: rollout, action: replace, max_unavailable: 1}"],
    &["command: {kind: pause, lasts: 1200}"],
    &["fault: {kind: xid, code: 79, fixed_by: reboot}"],
    &["fault: {kind: failing-check, lasts: 300, fixed_by: reboot}"],
    &["fault: {kind: notice, notice: maintenance, lead: 1200}"],
    &["fault: {kind: dead-agent}"],
    &["fault: {kind: scheduler-outage, lasts: 900}", "fault: {kind: webhook-outage, lasts: 900}"],
    &["fault: {kind: leader-change}"],
    &[JOB],
    &["fault: {kind: stray-job}"],
    &["fault: {kind: dead-agent, lasts: 45}", JOB],
    &["fault: {kind: job-ends}"],
];

/// Returns a scenario without events. With a scheduler, the default deadlines also apply once,
/// because a pool that sets `drain_deadline` evicts no dead job early.
fn starts(workloads: &str) -> Vec<Scenario> {
    let deadlines: &[&str] = if workloads == "scheduler" { &["600", "null"] } else { &["600"] };
    let job = format!("{{at: {}, target: 0, {JOB}}}", FIRST_AT - 60);
    let start = |deadline: &str, job: &str| {
        Scenario::from_yaml(&format!(
            "seed: 0\nlevel: {}\nduration: 0\nevents: [{job}]\nsetup: {{workloads: {workloads}, \
             observe: false, two_providers: false, default_timeouts: false, cloud_restarts: true, \
             agent_repairs: true, job_gap: 0, scripted_jobs: true, pools: \
             [{{min_nodes: 0, nodes: 1, max_nodes: 2, spares: 0, auto_replace: true, repairs: \
             [reboot], reserved: false, at_once_percent: 100, per_hour_percent: 100, \
             has_cost_budget: false, drain_deadline: {deadline}}}]}}",
            navarch_fleet::HIGHEST_LEVEL
        ))
        .unwrap()
    };
    deadlines.iter().flat_map(|one| [start(one, &job), start(one, "")]).collect()
}

/// Returns each way to append a step to `scenario`.
fn extensions(scenario: &Scenario) -> Vec<Scenario> {
    let last = scenario.events.last().map(|one| one.at).filter(|at| *at >= FIRST_AT);
    let times = last.map_or(vec![FIRST_AT], |at| GAPS.map(|gap| at + gap).into());
    let extend = |at: u32, step: &[&str]| {
        let event =
            |text| navarch_host::from_yaml::<Event>(&format!("{{at: {at}, target: 0, {text}}}"));
        let mut longer = Scenario { duration: at + TAIL, ..scenario.clone() };
        longer.events.extend(step.iter().map(|text| event(text).unwrap()));
        longer
    };
    times.into_iter().flat_map(|at| STEPS.iter().map(move |step| extend(at, step))).collect()
}

/// Searches breadth first. Returns the shortest counterexample, or else the number of runs.
fn search(workloads: &str) -> Result<usize, (Violation, String)> {
    let depth = std::env::var("NAVARCH_SEARCH_DEPTH").map_or(DEPTH, |text| text.parse().unwrap());
    let (swarm, mut layer, mut runs) = (Swarm::default(), starts(workloads), 0);
    for _ in 0..depth {
        layer = layer.iter().flat_map(extensions).collect();
        for scenario in &layer {
            if let Some(violation) = swarm.run(scenario).unwrap().violation {
                return Err((violation, scenario.to_yaml()));
            }
        }
        runs += layer.len();
    }
    Ok(runs)
}

fn require_no_counterexample(workloads: &str) {
    match search(workloads) {
        Ok(runs) => assert!(runs > STEPS.len(), "{runs} runs"),
        Err((violation, scenario)) => panic!("{violation}\n{scenario}"),
    }
}

#[test]
fn exhaustive_search_finds_no_violation_without_a_workload_system() {
    require_no_counterexample("absent");
}

#[test]
fn exhaustive_search_finds_no_violation_with_a_webhook() {
    require_no_counterexample("webhook");
}

#[test]
fn exhaustive_search_finds_no_violation_with_a_scheduler() {
    require_no_counterexample("scheduler");
}

#[test]
#[cfg(debug_assertions)]
fn exhaustive_search_finds_a_counterexample_for_each_removed_rule() {
    use navarch_fleet::JobRule;

    for (rule, expected) in [
        (JobRule::Freshness, &[Invariant::DrainsAreTrue, Invariant::JobsSurvive][..]),
        (JobRule::Ownership, &[Invariant::JobsSurvive]),
        (JobRule::Suspension, &[Invariant::JobsSurvive]),
        (JobRule::Alert, &[Invariant::WaitsAreAlerted]),
    ] {
        let (violation, scenario) =
            rule.while_removed(|| search("absent")).expect_err("no counterexample");
        println!("without {rule:?}: {violation}\n{scenario}");
        assert!(expected.contains(&violation.invariant), "{rule:?}: {violation}\n{scenario}");
    }
}
