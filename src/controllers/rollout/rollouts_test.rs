//! Tests of rollouts that do not replace machines, such as reboots.

use navarch_analysis::list_problems;
use navarch_config::parse_window;
use navarch_fleet::{AGENT_LABEL, LogTime, PROGRAMS_LABEL};
use navarch_proto::{
    api::{CommandResult, HealthStatus, NodeStatus, RolloutInfo, StartRolloutRequest},
    fleet::{
        AcknowledgeCommand, BreakerForce, BreakerScope, ChangeRollout, CordonNode, OverrideBreaker,
        PausePool, PoolSpec, change_rollout::Change, proposal::Kind,
    },
};

use crate::{
    node::digest::Digest,
    testing::fixture::{Fixture, HOUR, NODE, check, xid},
};

pub(crate) fn request(action: &str, max_unavailable: u32) -> StartRolloutRequest {
    StartRolloutRequest {
        pool: "a".to_owned(),
        action: action.to_owned(),
        then_reboot: action.starts_with("run:"),
        max_unavailable: max_unavailable.to_string(),
        ..StartRolloutRequest::default()
    }
}

impl Fixture {
    /// Creates a pool whose disruption budget does not limit a rollout.
    pub(crate) async fn for_rollouts(change: impl FnOnce(&mut PoolSpec)) -> Self {
        Self::with(|pool| {
            (pool.replace_at_once_percent, pool.replace_per_hour_percent) = (100, 100);
            change(pool);
        })
        .await
    }

    fn upgrade_agent(&self, node: &str) {
        let labels = [("pool", "a"), (AGENT_LABEL, "9"), (PROGRAMS_LABEL, "other,driver")];
        self.register_with(&labels, node, "boot-1");
    }

    pub(crate) async fn start(&mut self, request: StartRolloutRequest) -> Result<(), String> {
        let now = LogTime::from_ms(self.world.now_ms());
        let prepared =
            navarch_rollout::prepare(&self.world.fleet(), &request, now.into(), &|_| None, &|_| {
                None
            });
        self.world.accept(Kind::StartRollout(prepared.map_err(|one| one.to_string())?.proposal));
        self.run(1).await;
        Ok(())
    }

    /// Returns the newest rollout.
    pub(crate) fn rollout(&self) -> RolloutInfo {
        let (fleet, now) = (self.world.fleet(), LogTime::from_ms(self.world.now_ms()));
        let rollout = fleet.rollouts().next_back().unwrap();
        let nodes = navarch_rollout::nodes_info(&fleet, rollout, now);
        RolloutInfo { nodes, ..navarch_rollout::info(&fleet, rollout, now.into()) }
    }

    /// Returns the rollout's state and the first letter of each node's state, with `k` for skipped.
    pub(crate) fn picture(&self) -> String {
        let RolloutInfo { state, nodes, .. } = self.rollout();
        let letters =
            nodes.iter().map(|one| if one.state == "skipped" { "k" } else { &one.state[..1] });
        format!("{state} {}", letters.collect::<String>())
    }

    pub(crate) async fn change(&mut self, change: Change) {
        let rollout_id = self.world.fleet().rollouts().next_back().unwrap().id.0;
        let change = ChangeRollout { rollout_id, change: change.into(), ..Default::default() };
        self.world.accept(Kind::ChangeRollout(change));
        self.run(1).await;
    }

    async fn reboot(&mut self, node: &str) {
        self.finish_drain(node).await;
        self.answer(node, "reboot", "").await;
        self.report(node, vec![]).await;
    }

    async fn reach_program(&mut self, node: &str) {
        self.finish_drain(node).await;
        self.answer(node, "await-idle", "").await;
    }
}

async fn upgrading(max_unavailable: u32) -> Fixture {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    (1..=5).for_each(|number| fleet.upgrade_agent(&format!("m-i{number}")));
    fleet.start(request("run:driver", max_unavailable)).await.unwrap();
    fleet
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_verifies_the_canary_node_and_then_updates_up_to_max_unavailable_nodes_at_once() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("reboot", 2)).await.unwrap();
    assert_eq!((fleet.picture(), fleet.deadline(NODE)), ("running ipppp".to_owned(), None));
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    assert_eq!(fleet.picture(), "running ipppp", "no health report has arrived");
    fleet.report(NODE, vec![]).await;
    assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("running siipp", NodeStatus::Active));
    for node in ["m-i2", "m-i3", "m-i4", "m-i5"] {
        fleet.reboot(node).await;
    }
    assert_eq!(fleet.picture(), "succeeded sssss");
    assert!(fleet.world.fleet().nodes().all(|node| !node.wants_attention()));
}

#[tokio::test(flavor = "current_thread")]
async fn pausing_a_rollout_removes_the_deadline_of_its_drain_in_progress() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet
        .start(StartRolloutRequest { drain_deadline_ms: 60_000, ..request("reboot", 1) })
        .await
        .unwrap();
    assert_eq!(fleet.deadline(NODE), Some(60));
    fleet.change(Change::Pause).await;
    assert_eq!(fleet.deadline(NODE), None);
    assert!(fleet.info(NODE).message.ends_with("suspended: rollout ro-1 is paused"));
}

#[tokio::test(flavor = "current_thread")]
async fn disruption_budget_limits_a_rollout_but_the_rollout_does_not_delay_a_repair() {
    let mut fleet = Fixture::new().await;
    fleet.start(request("reboot", 4)).await.unwrap();
    fleet.reboot(NODE).await;
    assert_eq!(fleet.picture(), "running sippp");
    assert!(fleet.rollout().message.contains("disruption budget"));
    fleet.event("m-i5", xid(48, "reset-gpu", "m-i5-gpu0")).await;
    assert_eq!(fleet.progress("m-i5"), "fault drain running");
}

#[tokio::test(flavor = "current_thread")]
async fn fault_repair_preempts_a_rollouts_drain_and_the_rollout_retries_the_node_afterward() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("reboot", 1)).await.unwrap();
    fleet.event(NODE, xid(48, "reset-gpu", "m-i1-gpu0")).await;
    assert_eq!(
        (&*fleet.progress(NODE), &*fleet.picture()),
        ("fault drain running", "running ppppp")
    );
    assert!(fleet.rollout().message.contains("1 out of service for other reasons (m-i1)"));
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.picture(), "running ipppp");
}

#[tokio::test(flavor = "current_thread")]
async fn health_check_failure_during_a_rollouts_driver_upgrade_starts_no_repair() {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    for _ in 0..3 {
        fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await;
    }
    fleet.change(Change::Pause).await;
    fleet.answer(NODE, "driver", "").await;
    assert_eq!(fleet.command(NODE).unwrap().parameters["idle_seconds"], "0");
    fleet.answer(NODE, "reboot", "").await;
    fleet.report(NODE, vec![]).await;
    assert_eq!((&*fleet.picture(), fleet.status(NODE)), ("paused spppp", NodeStatus::Active));
    assert_eq!(fleet.alerts(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_canary_node_stays_out_of_service_and_is_retried_first_when_the_rollout_resumes() {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await;
    fleet.answer(NODE, "driver", "exit status: 1: no headers").await;
    for _ in 0..3 {
        fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await;
    }
    fleet.run(HOUR).await;
    assert_eq!(
        (&*fleet.picture(), fleet.alerts()),
        ("paused fpppp", vec!["rollout/ro-1".to_owned()])
    );
    assert!(fleet.rollout().message.ends_with("run failed: exit status: 1: no headers"));
    assert!(fleet.command(NODE).is_none() && fleet.requested().is_empty());
    assert_eq!(fleet.quarantined(), [""; 0]);
    fleet.change(Change::Resume).await;
    assert_eq!(
        (&*fleet.picture(), &*fleet.progress(NODE)),
        ("running ipppp", "planned drain running")
    );
    fleet.reach_program(NODE).await;
    assert_eq!(fleet.command(NODE).unwrap().parameters["drained"], "true");
}

#[tokio::test(flavor = "current_thread")]
async fn alert_of_a_stopped_rollout_ends_when_all_of_its_failed_nodes_are_back_in_service() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("reboot", 2)).await.unwrap();
    fleet.reboot(NODE).await;
    for node in ["m-i2", "m-i3"] {
        fleet.finish_drain(node).await;
        fleet.answer(node, "reboot", "7 of 8 GPUs respond").await;
    }
    for node in ["m-i2", "m-i3"] {
        assert_eq!(fleet.alerts(), ["rollout/ro-1"]);
        fleet.uncordon(node);
        fleet.run(5).await;
    }
    assert_eq!((fleet.listed(), fleet.alerts()), (vec![], vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn problem_of_a_paused_rollout_names_every_node_that_failed() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("reboot", 2)).await.unwrap();
    fleet.reboot(NODE).await;
    for node in ["m-i2", "m-i3"] {
        fleet.finish_drain(node).await;
        fleet.answer(node, "reboot", "7 of 8 GPUs respond").await;
    }
    assert_one_problem(&fleet, "; failed nodes: m-i2, m-i3");
}

#[rstest::rstest]
#[case::fault(false, "; it also has a fault: ")]
#[case::loss(true, "; it is also lost")]
#[tokio::test(flavor = "current_thread")]
async fn problem_of_a_node_that_a_rollout_left_cordoned_says_what_else_is_wrong_with_it(
    #[case] is_lost: bool,
    #[case] expected: &str,
) {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    fleet.answer(NODE, "driver", "exit status: 1: no headers").await;
    fleet.change(Change::Cancel).await;
    match is_lost {
        true => fleet.lose(NODE).await,
        false => fleet.event(NODE, xid(79, "reboot", "")).await,
    }
    assert_one_problem(&fleet, &format!("no headers{expected}"));
}

fn assert_one_problem(fleet: &Fixture, part: &str) {
    let problems = list_problems(&fleet.world.fleet(), LogTime::from_ms(fleet.world.now_ms()));
    assert_eq!(problems.iter().filter(|one| one.text.contains(part)).count(), 1, "{problems:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn resumed_rollout_keeps_an_operators_cordon_whose_reason_repeats_the_failure() {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    fleet.answer(NODE, "driver", "exit status: 1: no headers").await;
    let reason = fleet.world.node(NODE).operator_hold().unwrap().reason.to_string();
    let cordon = CordonNode { node_id: NODE.to_owned(), reason, ..CordonNode::default() };
    fleet.world.accept(Kind::CordonNode(cordon));
    fleet.change(Change::Resume).await;
    assert!(fleet.world.node(NODE).operator_hold().is_some());
    assert_eq!(fleet.operation(NODE), None);
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn retry_assumes_an_unloaded_driver_only_after_a_program_has_started(
    #[values(false, true)] program_started: bool,
) {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    fleet.world.accept(Kind::AcknowledgeCommand(AcknowledgeCommand {
        node_id: NODE.to_owned(),
        command_id: fleet.command(NODE).unwrap().id.to_string(),
        result: CommandResult::Failed.into(),
        error: "a message in any wording".to_owned(),
        could_not_run: true,
        program_started,
        ..AcknowledgeCommand::default()
    }));
    fleet.run(6).await;
    assert_eq!(fleet.command(NODE).unwrap().parameters["drained"], program_started.to_string());
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_pauses_when_two_nodes_fail_after_the_canary_has_succeeded() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.start(request("reboot", 3)).await.unwrap();
    fleet.reboot(NODE).await;
    for (node, expected) in [("m-i2", "running sfiip"), ("m-i3", "paused sffip")] {
        fleet.finish_drain(node).await;
        fleet.answer(node, "reboot", "7 of 8 GPUs respond").await;
        assert_eq!(fleet.picture(), expected);
    }
    fleet.finish_drain("m-i4").await;
    assert!(fleet.command("m-i4").is_none());
    fleet.change(Change::Cancel).await;
    assert_eq!(fleet.status("m-i4"), NodeStatus::Active);
    assert_eq!(fleet.status("m-i3"), NodeStatus::Cordoned);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_counts_cordoned_nodes_toward_max_unavailable_and_finally_skips_them() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.cordon(NODE, 0);
    fleet.start(request("reboot", 2)).await.unwrap();
    fleet.reboot("m-i2").await;
    assert_eq!(fleet.picture(), "running psipp");
    fleet.uncordon("m-i3");
    fleet.run(1).await;
    assert_eq!((&*fleet.picture(), fleet.status("m-i3")), ("running pskip", NodeStatus::Active));
    fleet.reboot("m-i4").await;
    fleet.reboot("m-i5").await;
    assert_eq!(fleet.picture(), "succeeded kskss");
    assert_eq!(fleet.rollout().nodes[0].message, "the node is in maintenance");
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_starts_drains_and_reboots_only_during_the_maintenance_window() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    let hour = (fleet.world.now_ms() / 1_000 / HOUR + 2) % 24;
    let window = parse_window(&format!("{{start: {hour}, end: {}}}", hour + 1)).unwrap();
    fleet.configure(|spec| spec.pools[0].maintenance_windows = vec![window]);
    fleet.start(request("reboot", 1)).await.unwrap();
    assert!(fleet.rollout().message.contains("the next maintenance window opens at"));
    assert_eq!(fleet.picture(), "running ppppp");
    fleet.run(2 * HOUR).await;
    assert_eq!(fleet.picture(), "running ipppp");
    fleet.run(HOUR).await;
    fleet.finish_drain(NODE).await;
    assert!(fleet.command(NODE).is_none() && fleet.info(NODE).message.contains("window opens"));
    fleet.run(23 * HOUR).await;
    assert!(fleet.command(NODE).is_some());
}

#[tokio::test(flavor = "current_thread")]
async fn maintenance_window_follows_the_calendar_while_the_fleets_time_is_ahead() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    let hour = (fleet.world.now_ms() / 1_000 / HOUR + 2) % 24;
    let window = parse_window(&format!("{{start: {hour}, end: {}}}", hour + 1)).unwrap();
    fleet.configure(|spec| spec.pools[0].maintenance_windows = vec![window]);
    fleet.start(request("reboot", 1)).await.unwrap();
    let steps = |fleet_hours: u64, calendar_hours: u64| {
        let at =
            |hours| navarch_fleet::LogTime::from_ms(fleet.world.now_ms() + hours * HOUR * 1_000);
        let now = navarch_fleet::Now { fleet: at(fleet_hours), calendar: at(calendar_hours) };
        navarch_rollout::plan(&fleet.world.fleet(), now, &|_| None).len()
    };
    assert_eq!([steps(2, 0), steps(10, 2)], [0, 1]);
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_request_that_cannot_be_carried_out_is_rejected_with_an_explanation() {
    let mut fleet = Fixture::for_rollouts(|pool| {
        pool.max_nodes = 6;
        pool.maintenance_windows = vec![parse_window("{start: 1, end: 2}").unwrap()];
    })
    .await;
    fleet.upgrade_agent(NODE);
    let with = |change: &dyn Fn(&mut StartRolloutRequest)| {
        let mut request = request("replace", 1);
        change(&mut request);
        request
    };
    for (request, expected) in [
        (with(&|one| one.pool.clear()), "no nodes are selected"),
        (with(&|one| one.pool = "b".to_owned()), "there is no pool \"b\""),
        (with(&|one| one.zone = "z9".to_owned()), "no running node matches"),
        (with(&|one| one.drifted = true), "no running node matches"),
        (with(&|one| one.node_ids = vec!["x".to_owned()]), "there is no node \"x\""),
        (with(&|one| one.max_surge = "2".to_owned()), "raise max_nodes to 7, or use --max-surge 1"),
        (with(&|one| one.windows = vec!["{start: 2, end: 3}".to_owned()]), "never opens"),
        (with(&|one| one.then_reboot = true), "remove --then"),
        (request("replace", 0), "prevent any node from draining"),
        (request("upgrade", 1), "is not an action"),
        (request("run:reboot", 1), "use --action reboot"),
        (request("run:driver", 1), "on 4 of the 5 nodes selected, such as m-i2"),
        (request("run:drive", 1), "--diagnostic drive=/PROGRAM"),
    ] {
        let error = fleet.start(request).await.unwrap_err();
        assert!(error.contains(expected), "{error}");
    }
    assert_eq!(fleet.world.events("rollout"), [""; 0]);
    fleet.start(request("reboot", 1)).await.unwrap();
    assert!(fleet.start(request("replace", 1)).await.unwrap_err().contains("rollout cancel ro-1"));
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    fleet.world.accept(Kind::PausePool(pause));
    assert!(fleet.start(request("replace", 1)).await.unwrap_err().contains("pool resume a"));
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_plan_puts_idle_nodes_first_and_estimates_the_cost_of_downtime() {
    let fleet = Fixture::for_rollouts(|_| {}).await.world.fleet();
    let is_busy = |node: &navarch_fleet::Node| Some(node.id.as_str() < "m-i4");
    let prepared = navarch_rollout::prepare(
        &fleet,
        &request("reboot", 2),
        fleet.log_time().into(),
        &is_busy,
        &|_| None,
    );
    let plan = prepared.unwrap().plan;
    let order: Vec<_> = plan.nodes.iter().map(|node| &node.node_id[3..]).collect();
    assert_eq!(order, ["4", "5", "1", "2", "3"]);
    // Three batches (one canary node, then two nodes twice) take 10 minutes each. The cost is 10
    // minutes on each of five machines at $2 an hour.
    assert_eq!((plan.expected_seconds, plan.expected_cents), (1_800, Some(167)));
}

#[tokio::test(flavor = "current_thread")]
async fn resumed_rollout_checks_again_that_the_gpus_are_idle() {
    let mut fleet = upgrading(1).await;
    fleet.finish_drain(NODE).await;
    fleet.change(Change::Pause).await;
    fleet.answer(NODE, "await-idle", "").await;
    fleet.run(HOUR).await;
    fleet.change(Change::Resume).await;
    fleet.run(1).await;
    fleet.answer(NODE, "await-idle", "").await;
    assert_eq!(fleet.progress(NODE), "planned run running");
}

#[tokio::test(flavor = "current_thread")]
async fn wait_for_idle_gpus_does_not_succeed_by_timing_out_during_a_pause() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    (1..=5).for_each(|number| fleet.upgrade_agent(&format!("m-i{number}")));
    let request = StartRolloutRequest { drain_deadline_ms: 300_000, ..request("run:driver", 1) };
    fleet.start(request).await.unwrap();
    fleet.finish_drain(NODE).await;
    for (change, next) in [(Change::Pause, "await-idle waiting"), (Change::Resume, "run running")] {
        fleet.run(10).await;
        fleet.change(change).await;
        fleet.run(300).await;
        fleet.answer(NODE, "await-idle", "").await;
        assert_eq!(fleet.progress(NODE), format!("planned {next}"));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn retried_program_waits_for_idle_gpus_as_its_first_attempt_did() {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    let first = fleet.command(NODE).unwrap().parameters["idle_seconds"].clone();
    fleet.answer(NODE, "driver", "not run: pool a is paused").await;
    fleet.run(60).await;
    assert_ne!(first, "0");
    assert_eq!(fleet.command(NODE).unwrap().parameters["idle_seconds"], first);
}

#[tokio::test(flavor = "current_thread")]
async fn unknown_gpu_processes_delay_a_retried_program_unless_it_has_started_before() {
    let mut fleet = upgrading(1).await;
    fleet.reach_program(NODE).await;
    let drained = |fleet: &Fixture| fleet.command(NODE).unwrap().parameters["drained"].clone();
    fleet.answer(NODE, "driver", "not run: pool a is paused").await;
    fleet.run(60).await;
    assert_eq!(drained(&fleet), "false");
    fleet.answer(NODE, "driver", "exit status: 75: dkms could not run").await;
    fleet.run(60).await;
    assert_eq!(drained(&fleet), "true");
}

#[tokio::test(flavor = "current_thread")]
async fn rollout_does_not_choose_a_node_that_has_missed_a_heartbeat_as_its_canary() {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet.controllers.push(Box::new(Digest::new(fleet.world.liveness.clone())));
    fleet.run(5).await;
    fleet.silent.insert(NODE.to_owned());
    fleet.run(60).await;
    fleet.start(request("reboot", 1)).await.unwrap();
    assert_eq!(fleet.operation(NODE), None);
    assert!(fleet.operation("m-i2").is_some());
}

#[rstest::rstest]
#[case::before_the_start(false)]
#[case::before_the_drain(true)]
#[tokio::test(flavor = "current_thread")]
async fn silent_nodes_behind_a_zones_breaker_count_toward_max_unavailable(#[case] has_turn: bool) {
    let mut fleet = Fixture::for_rollouts(|_| {}).await;
    fleet
        .controllers
        .insert(0, Box::new(Digest::new(std::sync::Arc::clone(&fleet.world.liveness))));
    for node in ["far-1", "far-2", "far-3"] {
        fleet.world.register(node, "far", Some("a"));
    }
    fleet.run(1).await;
    let zone = fleet.world.node("far-1").zone_key().to_string();
    fleet.world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: BreakerScope::Zone.into(),
        name: zone,
        force: BreakerForce::Open.into(),
        duration_ms: 24 * HOUR * 1_000,
        reason: "network".to_owned(),
        ..Default::default()
    }));
    let node_ids = vec![NODE.to_owned(), "m-i2".to_owned()];
    let reboot = StartRolloutRequest { node_ids, pool: String::new(), ..request("reboot", 2) };
    if has_turn {
        let operations = fleet.controllers.remove(4);
        fleet.start(reboot.clone()).await.unwrap();
        fleet.controllers.push(operations);
    }
    fleet.silent.extend(["far-1".to_owned(), "far-2".to_owned()]);
    fleet.run(600).await;
    if !has_turn {
        fleet.start(reboot).await.unwrap();
    }
    assert_eq!(fleet.picture(), if has_turn { "running ip" } else { "running pp" });
    assert_eq!(fleet.world.events("node-draining"), [""; 0]);
    assert_eq!(fleet.rollout().unavailable, Some(2 + u32::from(has_turn)));
    fleet.silent.remove("far-1");
    fleet.run(30).await;
    assert_eq!(fleet.progress(NODE), "planned drain running");
}
