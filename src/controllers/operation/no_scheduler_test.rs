//! Tests of pools without a workload system, whose jobs only the agents can see.

use std::sync::Arc;

use navarch_analysis::{Problem, clear_call};
use navarch_fleet::{AgentTestimony, GPU_PROCESSES_LABEL, InstanceState, LogTime, Occupancy, Step};
use navarch_proto::{
    api::{GpuMetrics, GpuProcesses, Incident, NodeStatus},
    fleet::{
        CancelOperation, CreateOperation, DrainNode, NotifierSpec, RecordTermination,
        TerminateInstance, Witness, Workload, proposal::Kind,
    },
};

use super::{drain::drains::conclude, waits::Waits};
use crate::{
    alert::{alerts::Alerts, sources::ProblemSource as _},
    breaker::missing_instances::MissingInstances,
    scheduler::silences::Silences,
    testing::fixture::{Fixture, HOUR, NODE, xid},
};

/// Returns a fleet in which `NODE` has a GPU process.
async fn busy(preflight: &str) -> Fixture {
    let mut fleet = Fixture::with(|pool| pool.preflight = preflight.to_owned()).await;
    fleet.world.cloud().offer_restarts();
    fleet.register_with(&[("pool", "a"), (GPU_PROCESSES_LABEL, "true")], NODE, "boot-1");
    let alerts = Alerts::default().with_source(Box::new(Waits(fleet.schedulers.clone())));
    *fleet.controllers.last_mut().unwrap() = Box::new(alerts);
    fleet.controllers.push(Box::new(Silences {
        providers: Arc::clone(&fleet.world.providers),
        liveness: Arc::clone(&fleet.world.liveness),
        missing_instances: MissingInstances::default(),
        schedulers: fleet.schedulers.clone(),
    }));
    fleet.report_processes(NODE, true).await;
    fleet
}

fn problems(fleet: &Fixture) -> Vec<Problem> {
    Waits(fleet.schedulers.clone()).problems(&fleet.world.fleet(), fleet.world.now_ms())
}

fn incident(fleet: &Fixture, node: &str) -> Incident {
    let (state, now) = (fleet.world.fleet(), LogTime::from_ms(fleet.world.now_ms()));
    let ids = state.find_incidents(&Default::default(), usize::MAX).into_iter();
    ids.filter_map(|id| state.incident(id, now)).find(|one| one.node_id == node).unwrap()
}

#[tokio::test(flavor = "current_thread")]
async fn lost_agent_of_a_busy_machine_raises_an_alert_until_a_cordon_saves_its_jobs() {
    let mut fleet = busy("").await;
    fleet.lose(NODE).await;
    assert!(fleet.alerts().is_empty(), "the drain may not have its deadline yet");
    fleet.run(5).await;
    assert_eq!(fleet.alerts(), ["agent-lost/1"]);
    fleet.cordon(NODE, 0);
    for _ in 0..2 {
        fleet.run(600).await;
    }
    assert!(!fleet.alerts().concat().contains("agent-lost"));
    assert_eq!((fleet.instance_state(NODE), fleet.command(NODE)), (InstanceState::Running, None));
}

#[tokio::test(flavor = "current_thread")]
async fn lost_agent_of_a_busy_machine_gets_a_substitute_and_never_costs_the_job() {
    let only_notified = NotifierSpec { r#type: "webhook".to_owned(), ..NotifierSpec::default() };
    for notifier in [None, Some(only_notified)] {
        let mut fleet = busy("").await;
        fleet.configure(|spec| spec.pools[0].notifier = notifier);
        fleet.lose(NODE).await;
        fleet.run(600).await;
        assert_eq!(fleet.requested().len(), 1);
        fleet.boot_requested().await;
        for _ in 0..48 {
            fleet.run(HOUR).await;
        }
        assert_eq!(
            (fleet.instance_state(NODE), fleet.command(NODE)),
            (InstanceState::Running, None)
        );
        assert_eq!(fleet.alerts(), ["agent-lost/1"]);
        assert!(problems(&fleet)[0].text.contains("`navarch instance terminate i1 --force`"));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn webhook_without_a_status_url_does_not_answer_for_an_agent_that_cannot_see_its_gpus() {
    let fleet = busy("").await;
    let webhook = NotifierSpec { r#type: "webhook".to_owned(), ..NotifierSpec::default() };
    fleet.configure(|spec| spec.pools[0].notifier = Some(webhook));
    let (node, now) = (fleet.world.node(NODE), LogTime::from_ms(fleet.world.now_ms()));
    let report = GpuProcesses { error: "no driver".to_owned(), ..GpuProcesses::default() };
    let agent = AgentTestimony { report: Some((report, now)), ..AgentTestimony::default() };
    let answer = navarch_fleet::Testimony::new(Occupancy::Free, now);
    let seen = fleet.world.fleet().observe(&node, Some(answer), &agent, now);
    assert!(matches!(seen.occupancy, Occupancy::Unknown(_)), "{seen:?}");
}

/// Makes the other agents report GPU processes too.
fn register_witnesses(fleet: &Fixture) {
    for number in 2..=5 {
        fleet.register_with(
            &[("pool", "a"), (GPU_PROCESSES_LABEL, "true")],
            &format!("m-i{number}"),
            "boot-1",
        );
    }
}

/// Reports a process on each of the five machines. That of `NODE` has not computed for `idle_seconds`.
async fn serve(fleet: &mut Fixture, idle_seconds: u64) {
    for node in fleet.world.fleet().nodes() {
        let idle_seconds = if node.id.as_str() == NODE { idle_seconds } else { 0 };
        let report = GpuProcesses { in_use: true, idle_seconds, ..GpuProcesses::default() };
        let now = LogTime::from_ms(fleet.world.now_ms());
        fleet.world.liveness.witnesses().record_processes(node.number, report, now);
    }
    fleet.run(1).await;
}

#[tokio::test(flavor = "current_thread")]
async fn surplus_machine_keeps_serving_until_its_gpus_have_been_idle_for_ten_minutes() {
    let mut fleet = busy("").await;
    register_witnesses(&fleet);
    serve(&mut fleet, 599).await;
    fleet.scale(3);
    fleet.run(2 * HOUR).await;
    assert_eq!(fleet.world.fleet().inactive_nodes().count(), 0);
    let problem = problems(&fleet).remove(0);
    assert!(!problem.is_tentative);
    for part in [
        "2 surplus machines keep serving at a cost of $4.00 per hour",
        "ignore_gpu_processes: true",
    ] {
        assert!(problem.text.contains(part), "{problem:?}");
    }
    serve(&mut fleet, 600).await;
    assert_eq!(fleet.progress(NODE), "scale-down drain running");
    serve(&mut fleet, 0).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active, "work has returned during the drain");
    let workload = Workload { ignores_gpu_processes: true, ..Workload::default() };
    fleet.configure(|spec| spec.pools[0].workload = Some(workload));
    fleet.run(1).await;
    assert_eq!(fleet.world.fleet().operations().count(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_records_the_idle_process_that_it_ends() {
    let mut fleet = busy("").await;
    register_witnesses(&fleet);
    fleet.controllers.push(Box::new(fleet.world.drainer()));
    serve(&mut fleet, 600).await;
    fleet.scale(4);
    for _ in 0..3 {
        serve(&mut fleet, 600).await;
    }
    let gone = RecordTermination { instance_id: "i1".to_owned(), ..RecordTermination::default() };
    fleet.world.accept(Kind::RecordTermination(gone));
    assert_eq!(fleet.world.events("job-ended").len(), 1);
}

/// Sends heartbeats like the Go daemon's for `seconds`, and returns the name of the node's occupancy.
async fn compute(fleet: &mut Fixture, percents: &[f64], seconds: u64) -> &'static str {
    let gpu = |percent: &f64| GpuMetrics { utilization_percent: *percent, ..GpuMetrics::default() };
    let gpus: Vec<_> = percents.iter().map(gpu).collect();
    for _ in 0..seconds / 30 {
        fleet.run(30).await;
        let now = LogTime::from_ms(fleet.world.now_ms());
        fleet.world.liveness.record_utilization(
            &fleet.world.fleet(),
            &fleet.world.node(NODE),
            &gpus,
            now,
        );
    }
    let now = LogTime::from_ms(fleet.world.now_ms());
    fleet.schedulers.observe(&fleet.world.fleet(), &fleet.world.node(NODE), now).occupancy.name()
}

#[tokio::test(flavor = "current_thread")]
async fn go_daemon_has_work_until_all_of_its_gpus_have_been_idle_for_ten_minutes() {
    let mut fleet = Fixture::new().await;
    drain(&fleet);
    assert_eq!(compute(&mut fleet, &[0.0, 0.0], 30).await, "free");
    assert_eq!(compute(&mut fleet, &[0.0, 0.4], 30).await, "busy");
    assert_eq!(compute(&mut fleet, &[0.0, 0.0], 570).await, "busy");
    assert_eq!(compute(&mut fleet, &[], 30).await, "busy", "unknown is not idle");
    assert_eq!(compute(&mut fleet, &[0.0, 0.0], 570).await, "busy");
    assert_eq!(compute(&mut fleet, &[0.0, 0.0], 30).await, "free");
}

#[tokio::test(flavor = "current_thread")]
async fn simulated_gpus_run_no_job() {
    let mut fleet = Fixture::new().await;
    fleet.register_with(&[("pool", "a"), (navarch_fleet::AGENT_LABEL, "new")], NODE, "boot-1");
    drain(&fleet);
    assert_eq!(compute(&mut fleet, &[90.0], 30).await, "free");
}

#[tokio::test(flavor = "current_thread")]
async fn lost_go_daemon_keeps_its_machine_if_its_gpus_were_in_use_also_after_a_leader_change() {
    let mut fleet = Fixture::new().await;
    fleet
        .controllers
        .push(Box::new(crate::node::digest::Digest::new(Arc::clone(&fleet.world.liveness))));
    fleet.controllers.push(Box::new(fleet.world.drainer()));
    compute(&mut fleet, &[90.0], 60).await;
    fleet.lose(NODE).await;
    fleet.run(600).await;
    fleet.world.liveness.open_session(fleet.world.now_ms());
    fleet.run(2 * HOUR).await;
    assert_eq!(fleet.progress(NODE), "unreachable drain blocked");
    assert_eq!((fleet.instance_state(NODE), fleet.command(NODE)), (InstanceState::Running, None));
}

#[tokio::test(flavor = "current_thread")]
async fn lost_agent_in_a_manual_repair_is_a_problem_despite_a_cordon_until_the_repair_is_canceled()
{
    let mut fleet = busy("").await;
    let workload = Workload { drain_deadline_ms: 600_000, ..Workload::default() };
    fleet.configure(|spec| spec.pools[0].workload = Some(workload));
    fleet.lose(NODE).await;
    fleet.world.accept(Kind::CreateOperation(CreateOperation {
        node_id: NODE.to_owned(),
        cause: "operator".to_owned(),
        action: "replace".to_owned(),
        ..Default::default()
    }));
    fleet.cordon(NODE, 0);
    fleet.run(5).await;
    let id = fleet.operation(NODE).unwrap().id;
    let remedy = format!("`navarch operation cancel {id}` to keep it");
    assert!(problems(&fleet).iter().any(|one| one.text.ends_with(&remedy)));
    let cancel = CancelOperation { operation_id: id.0, by_operator: true, ..Default::default() };
    fleet.world.accept(Kind::CancelOperation(cancel));
    fleet.run(5).await;
    assert!(!problems(&fleet).iter().any(|one| one.text.ends_with("to keep it")));
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
}

#[tokio::test(flavor = "current_thread")]
async fn stopped_machine_is_down_from_its_last_heartbeat_although_a_drain_has_begun() {
    let mut fleet = busy("").await;
    fleet.lose(NODE).await;
    fleet.run(120).await;
    assert_eq!(incident(&fleet, NODE).class, "unobserved");
    fleet.world.cloud().stop(NODE);
    fleet.run(10).await;
    fleet.run(10).await;
    let one = incident(&fleet, NODE);
    assert_eq!((&*one.class, one.unobserved_ms, one.job_wait_ms), ("unreachable", 0, 0));
    assert!(one.description.ends_with("as stopped"), "{one:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn machine_that_fails_its_preflight_check_is_kept_until_its_gpu_processes_end() {
    let mut fleet = busy("burn-in").await;
    fleet.answer(NODE, "burn-in", "out of memory").await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
    fleet.report_processes(NODE, false).await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Failed);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_preflight_check_is_a_hardware_incident_only_if_another_machine_has_passed() {
    let mut fleet = busy("burn-in").await;
    for (node, error) in [("m-i2", "too slow"), ("m-i3", ""), ("m-i4", "too slow")] {
        fleet.answer(node, "burn-in", error).await;
    }
    assert_eq!(["m-i2", "m-i4"].map(|node| incident(&fleet, node).class), ["software", "hardware"]);
    assert_eq!(incident(&fleet, "m-i4").description, "preflight check burn-in failed: too slow");
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_does_not_take_the_idle_gpus_of_a_lost_node_for_the_end_of_its_job() {
    let mut fleet = busy("").await;
    fleet.lose(NODE).await;
    let (state, node) = (fleet.world.fleet(), fleet.world.node(NODE));
    let agent = AgentTestimony {
        report: None,
        utilization: Some(0),
        is_silent: true,
        powered_off_at: None,
    };
    let seen = state.observe(&node, None, &agent, LogTime::from_ms(fleet.world.now_ms()));
    assert!(matches!(seen.occupancy, Occupancy::Unknown(_)), "{seen:?}");
}

/// Follows the drain of `NODE`, and returns whether its provider may terminate the machine.
fn may_terminate(fleet: &Fixture) -> bool {
    let (node, now) = (fleet.world.node(NODE), LogTime::from_ms(fleet.world.now_ms()));
    let seen = fleet.schedulers.observe(&fleet.world.fleet(), &node, now);
    if let Some(step) = conclude(&fleet.world.fleet(), &node, &seen, "free") {
        fleet.world.accept(step);
    }
    let state = fleet.world.fleet();
    clear_call(&state, state.instance("i1").unwrap(), Step::Terminate, |_| seen, now).is_ok()
}

fn drain(fleet: &Fixture) {
    fleet.world.accept(Kind::DrainNode(DrainNode { node_id: NODE.into(), ..Default::default() }));
}

/// Returns a fleet in which the machine of `NODE` is to be terminated, because it was free.
async fn terminating() -> Fixture {
    let mut fleet = busy("").await;
    drain(&fleet);
    fleet.report_processes(NODE, false).await;
    assert!(may_terminate(&fleet));
    fleet.world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: "i1".to_owned(),
        witness: Witness::Idle.into(),
        ..Default::default()
    }));
    fleet
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_delays_a_termination_stays_protected_when_its_agent_falls_silent() {
    let mut fleet = terminating().await;
    fleet.report_processes(NODE, true).await;
    assert!(!may_terminate(&fleet));
    fleet.world.advance(600).await;
    assert!(!may_terminate(&fleet), "the agent is silent");
    let problems = problems(&fleet);
    assert!(problems.iter().any(|one| one.text.ends_with("terminate i1 --force`")), "{problems:?}");
    fleet.report_processes(NODE, false).await;
    assert!(may_terminate(&fleet));
}

#[tokio::test(flavor = "current_thread")]
async fn restarted_agent_reports_the_end_of_a_job_that_delays_a_termination() {
    let mut fleet = terminating().await;
    fleet.report_processes(NODE, true).await;
    assert!(!may_terminate(&fleet));
    fleet.register_with(&[("pool", "a"), (GPU_PROCESSES_LABEL, "true")], NODE, "boot-1");
    assert_eq!(fleet.instance_state(NODE), InstanceState::Terminating);
    assert!(!may_terminate(&fleet));
    fleet.report_processes(NODE, false).await;
    assert!(may_terminate(&fleet));
}

#[tokio::test(flavor = "current_thread")]
async fn repeated_drain_does_not_delay_a_termination() {
    let fleet = terminating().await;
    drain(&fleet);
    assert!(!fleet.world.node(NODE).delays_termination());
}

#[tokio::test(flavor = "current_thread")]
async fn fault_is_an_incident_while_a_job_delays_the_termination() {
    let mut fleet = terminating().await;
    fleet.report_processes(NODE, true).await;
    assert!(!may_terminate(&fleet));
    fleet.event(NODE, xid(79, "reboot", "")).await;
    assert_eq!(incident(&fleet, NODE).class, "hardware");
}

#[tokio::test(flavor = "current_thread")]
async fn incident_counts_the_wait_for_a_job_that_delays_a_replacement() {
    let mut fleet = busy("").await;
    fleet.event(NODE, xid(79, "replace", "")).await;
    fleet.run(600).await;
    fleet.boot_requested().await;
    for _ in 0..5 {
        fleet.run(5).await;
        fleet.report_processes(NODE, false).await;
        may_terminate(&fleet);
    }
    assert_eq!(fleet.progress(NODE), "fault terminate running");
    fleet.report_processes(NODE, true).await;
    assert!(!may_terminate(&fleet) && fleet.world.node(NODE).delays_termination());
    let before_ms = incident(&fleet, NODE).job_wait_ms;
    fleet.world.advance(20).await;
    assert_eq!(incident(&fleet, NODE).job_wait_ms - before_ms, 20_000);
}
