//! Tests of active checks together with repairs, maintenance and waiting jobs.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use navarch_analysis::suspects;
use navarch_fleet::{ACTIVE_CHECKS_LABEL, FleetState, LogTime, Node, PROGRAMS_LABEL, PoolName};
use navarch_proto::{
    api::{ActiveCheck, CommandResult, NodeStatus, Sweep, SweepState, SweepTrigger},
    fleet::{
        AcknowledgeCommand, BeginAdoption, BreakerForce, BreakerScope, OverrideBreaker, PausePool,
        StartSweep, proposal::Kind,
    },
    timestamp::to_unix_ms,
};

use super::{controller::Checks, workload::Workload};
use crate::{
    scheduler::{schedulers::Schedulers, workload::KnownWork},
    testing::fixture::{Fixture, HOUR, NODE},
};

/// Wraps the real `KnownWork` and adds a flag that simulates jobs waiting in a queue.
struct Queue(KnownWork, Arc<AtomicBool>);

impl Workload for Queue {
    fn is_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> bool {
        self.0.is_idle(fleet, node, now)
    }

    fn stays_idle(&self, fleet: &FleetState, node: &Node, now: LogTime) -> Option<bool> {
        self.0.stays_idle(fleet, node, now)
    }

    fn has_waiting_jobs(&self, _: &FleetState, _: &PoolName, _: LogTime) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

/// Returns five busy nodes with a check that needs 100 GB/s, and a flag that simulates waiting
/// jobs.
async fn checked(when: &[SweepTrigger]) -> (Fixture, Arc<AtomicBool>) {
    checked_in_groups(2, when).await
}

pub(super) async fn checked_in_groups(
    nodes: u32,
    when: &[SweepTrigger],
) -> (Fixture, Arc<AtomicBool>) {
    let check = ActiveCheck {
        name: "ring".to_owned(),
        diagnostic: "ring".to_owned(),
        nodes,
        timeout_ms: 300_000,
        when: when.iter().map(|one| i32::from(*one)).collect(),
        min_bytes_per_second: 100_000_000_000,
        port: 1,
    };
    let mut fleet = Fixture::with(|pool| pool.active_checks = vec![check]).await;
    (1..=5).for_each(|number| fleet.register_checked(&format!("m-i{number}"), "boot-1"));
    let known = KnownWork(Arc::clone(&fleet.world.liveness), Schedulers::default());
    let waiting = Arc::new(AtomicBool::new(false));
    fleet.controllers.push(Box::new(Checks::new(Queue(known, Arc::clone(&waiting)))));
    (fleet, waiting)
}

impl Fixture {
    pub(super) fn register_checked(&self, node: &str, boot_id: &str) {
        let labels = [("pool", "a"), (PROGRAMS_LABEL, "ring"), (ACTIVE_CHECKS_LABEL, "true")];
        self.register_with(&labels, node, boot_id);
    }

    pub(super) async fn start_sweep(&mut self) {
        let node_ids = (1..=5).map(|number| format!("m-i{number}")).collect();
        let (pool, trigger) = ("a".to_owned(), SweepTrigger::Operator.into());
        self.world.accept(Kind::StartSweep(StartSweep {
            pool,
            trigger,
            node_ids,
            ..Default::default()
        }));
        self.run(1).await;
    }

    pub(super) fn sweep(&self) -> Arc<Sweep> {
        Arc::clone(self.world.fleet().sweeps().next_back().unwrap())
    }

    pub(super) fn held(&self) -> Vec<String> {
        let fleet = self.world.fleet();
        fleet.nodes().filter(|one| one.is_being_checked()).map(|one| one.id.to_string()).collect()
    }

    /// Acknowledges check commands until none remain. The node `slow` reports only 40 GB/s.
    pub(super) async fn measure(&mut self, slow: &str) {
        let rate = |node: &str| if node == slow { 40 } else { 300 };
        self.print(|node| format!(r#"{{"busbw": {}}}"#, rate(node))).await;
    }

    /// Runs a sweep and returns its summary. `is_wrong` gets a node and the number of its run.
    async fn compute(&mut self, is_wrong: impl Fn(&str, usize) -> bool) -> String {
        self.utilization = 0.0;
        self.start_sweep().await;
        let mut runs = Vec::new();
        self.print(|node| {
            runs.push(node.to_owned());
            let number = runs.iter().filter(|one| *one == node).count();
            format!(r#"{{"busbw": 300, "wrong": {}}}"#, is_wrong(node, number))
        })
        .await;
        self.sweep().message.clone()
    }

    fn suspects(&self) -> usize {
        let fleet = self.world.fleet();
        let now = LogTime::from_ms(to_unix_ms(&self.sweep().created_at.unwrap()));
        suspects(&fleet, fleet.nodes_in_pool("a"), now).len()
    }

    /// Acknowledges check commands with each node's output, until none remain.
    async fn print(&mut self, mut output_of: impl FnMut(&str) -> String) {
        while !self.held().is_empty() {
            for node_id in self.held() {
                let command_id = self.command(&node_id).unwrap().id.to_string();
                let output = output_of(&node_id);
                let result = CommandResult::Succeeded.into();
                let answer = AcknowledgeCommand {
                    node_id,
                    command_id,
                    result,
                    output,
                    ..Default::default()
                };
                self.world.accept(Kind::AcknowledgeCommand(answer));
            }
            self.run(10).await;
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_fails_a_bandwidth_check_is_rebooted_and_then_replaced_if_it_fails_again() {
    let (mut fleet, _) = checked(&[]).await;
    fleet.utilization = 0.0;
    fleet.start_sweep().await;
    assert_eq!((fleet.held().len(), fleet.status(NODE)), (4, NodeStatus::Cordoned));
    fleet.measure(NODE).await;
    assert_eq!(fleet.sweep().message, "4 passed, 1 faulty, 0 without a verdict");
    assert_eq!(fleet.world.fleet().operations().count(), 1);
    assert!(
        fleet.info(NODE).reason.contains("40.0 GB/s, below the minimum"),
        "{:?}",
        fleet.info(NODE)
    );
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.register_checked(NODE, "boot-2");
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.sweep().trigger(), SweepTrigger::Repair);
    fleet.measure(NODE).await;
    assert_eq!(fleet.requested().len(), 1);
    assert!(fleet.world.fleet().pool("a").unwrap().check_gpu_ms > 0);
}

#[tokio::test(flavor = "current_thread")]
async fn active_checks_skip_busy_nodes_and_mark_no_node_faulty_if_they_cannot_run() {
    let (mut fleet, _) = checked(&[]).await;
    fleet.start_sweep().await;
    fleet.run(180).await;
    assert!(fleet.sweep().nodes[0].reason.starts_with("the node is not known to be idle; "));
    assert!(fleet.sweep().runs.is_empty());
    fleet.utilization = 0.0;
    fleet.start_sweep().await;
    while let Some(node) = fleet.held().first() {
        fleet.answer(node, "ring", "not run: no such file").await;
    }
    assert_eq!(fleet.sweep().message, "0 passed, 0 faulty, 5 without a verdict");
    assert_eq!(fleet.world.fleet().inactive_nodes().count(), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn waiting_jobs_cancel_the_weekly_node_check_without_removing_an_operators_cordon() {
    let (mut fleet, waiting) = checked(&[SweepTrigger::Weekly]).await;
    fleet.utilization = 0.0;
    fleet.run(1).await;
    let pair = fleet.held();
    assert_eq!(pair.len(), 2);
    waiting.store(true, Ordering::Relaxed);
    fleet.cordon(&pair[0], 0);
    fleet.run(2).await;
    assert_eq!(fleet.sweep().state(), SweepState::Canceled);
    assert_eq!(
        [fleet.status(&pair[0]), fleet.status(&pair[1])],
        [NodeStatus::Cordoned, NodeStatus::Active]
    );
    assert!(pair.iter().all(|node| fleet.command(node).is_none()));
    waiting.store(false, Ordering::Relaxed);
    fleet.run(1).await;
    fleet.measure("").await;
    let sweeps = fleet.sweep().id;
    fleet.run(6 * 24 * HOUR).await;
    assert_eq!((sweeps, fleet.sweep().id), (5, 5));
    fleet.run(25 * HOUR).await;
    assert_eq!(fleet.sweep().id, 6);
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn interrupting_a_round_of_active_checks_returns_its_nodes_to_service_without_repairs(
    #[values("pause", "observe", "restore")] interruption: &str,
) {
    let (mut fleet, _) = checked(&[]).await;
    fleet.utilization = 0.0;
    fleet.start_sweep().await;
    assert_eq!(fleet.held().len(), 4);
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..Default::default() };
    let restore = BeginAdoption { machine_tag: "old".to_owned(), ..Default::default() };
    match interruption {
        "pause" => drop(fleet.world.accept(Kind::PausePool(pause))),
        "restore" => drop(fleet.world.accept(Kind::BeginAdoption(restore))),
        _ => fleet.configure(|spec| {
            spec.providers[0].options.insert("mode".to_owned(), "observe".to_owned());
        }),
    }
    fleet.run(2).await;
    fleet.measure(NODE).await;
    assert_ne!(fleet.sweep().state(), SweepState::Running);
    let state = fleet.world.fleet();
    assert_eq!((state.operations().count(), state.inactive_nodes().count()), (0, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn opening_a_circuit_breaker_stops_active_checks_without_passing_or_failing_any_node() {
    let (mut fleet, _) = checked(&[]).await;
    fleet.utilization = 0.0;
    fleet.start_sweep().await;
    fleet.world.accept(Kind::OverrideBreaker(OverrideBreaker {
        scope: BreakerScope::Fleet.into(),
        force: BreakerForce::Open.into(),
        duration_ms: 60_000,
        reason: "a power failure".to_owned(),
        ..Default::default()
    }));
    fleet.run(2).await;
    assert!(fleet.held().is_empty());
    assert!(fleet.sweep().runs[0].message.ends_with("is affected by an open circuit breaker"));
    assert_eq!(fleet.sweep().message, "0 passed, 0 faulty, 5 without a verdict");
}

#[tokio::test(flavor = "current_thread")]
async fn check_in_progress_marks_no_node_faulty_after_its_bandwidth_threshold_is_lowered() {
    let (mut fleet, _) = checked(&[]).await;
    fleet.utilization = 0.0;
    fleet.start_sweep().await;
    fleet.configure(|spec| spec.pools[0].active_checks[0].min_bytes_per_second = 1);
    fleet.run(2).await;
    fleet.measure(NODE).await;
    assert_eq!((fleet.sweep().state(), &*fleet.progress(NODE)), (SweepState::Canceled, "none"));
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn node_that_repeatedly_computes_wrong_values_is_held_and_its_partners_are_cleared(
    #[values(1, 2)] nodes: u32,
    #[values(2, 3)] good_run: usize,
) {
    let (mut fleet, _) = checked_in_groups(nodes, &[]).await;
    let summary = fleet.compute(|node, run| node == NODE && run % good_run > 0).await;
    assert_eq!((&*summary, fleet.suspects()), ("4 passed, 1 faulty, 0 without a verdict", 0));
    fleet.report(NODE, vec![]).await;
    fleet.run(HOUR).await;
    assert_eq!((fleet.status(NODE), &*fleet.progress(NODE)), (NodeStatus::Unhealthy, "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn node_with_only_wrong_values_is_rebooted_and_then_held_despite_good_runs() {
    let (mut fleet, _) = checked_in_groups(1, &[]).await;
    fleet.compute(|node, _| node == NODE).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "").await;
    fleet.register_checked(NODE, "boot-2");
    fleet.report(NODE, vec![]).await;
    let mut runs = 0;
    let output = |_: &str| {
        runs += 1;
        format!(r#"{{"busbw": 300, "wrong": {}}}"#, runs == 4)
    };
    fleet.print(output).await;
    assert_eq!((fleet.status(NODE), &*fleet.progress(NODE)), (NodeStatus::Unhealthy, "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn rare_wrong_values_add_up_across_sweeps_despite_good_runs() {
    let (mut fleet, _) = checked_in_groups(1, &[]).await;
    for (wrong_run, expected, suspects) in [
        (1, "4 passed, 0 faulty, 1 without a verdict", 1),
        (0, "5 passed, 0 faulty, 0 without a verdict", 1),
        (6, "4 passed, 0 faulty, 1 without a verdict", 1),
        (2, "4 passed, 1 faulty, 0 without a verdict", 0),
    ] {
        let summary = fleet.compute(|node, run| node == NODE && run == wrong_run).await;
        assert_eq!((&*summary, fleet.suspects()), (expected, suspects));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn check_that_computes_wrong_values_on_every_node_blames_none() {
    let (mut fleet, _) = checked_in_groups(1, &[]).await;
    fleet.compute(|_, _| true).await;
    assert_eq!((fleet.sweep().state(), fleet.suspects()), (SweepState::Stopped, 0));
    let summary = fleet.compute(|node, run| run % 2 == usize::from(node == NODE)).await;
    assert_eq!(summary, "0 passed, 0 faulty, 5 without a verdict");
    assert_eq!(fleet.world.fleet().inactive_nodes().count(), 0);
}
