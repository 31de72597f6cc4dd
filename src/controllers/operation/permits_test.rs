//! What an agent is permitted to do with a command, and what the leader does when it comes back.

use navarch_analysis::{CommandPermit, command_permit};
use navarch_fleet::{GPU_PROCESSES_LABEL, LogTime};
use navarch_proto::{
    api::{
        HealthStatus::{Unhealthy, Unknown},
        NodeStatus,
    },
    fleet::{Observation, PoolSpec, Workload},
};
use rstest::rstest;

use super::drain::drainer::Drainer;
use crate::testing::fixture::{Fixture, HOUR, NODE, check};

pub(super) async fn with_witness(change: impl FnOnce(&mut PoolSpec)) -> Fixture {
    let mut fleet = Fixture::with(change).await;
    fleet.register_with(&[("pool", "a"), (GPU_PROCESSES_LABEL, "true")], NODE, "boot-1");
    let drainer: Drainer = fleet.world.drainer();
    fleet.controllers.push(Box::new(drainer));
    fleet
}

fn fault() -> Observation {
    Observation { repair: "reset-gpu".to_owned(), ..check(Unhealthy) }
}

/// Reports the fault, and then whether there is a job, until the leader has reacted.
pub(super) async fn fail(fleet: &mut Fixture, is_busy: bool) {
    for _ in 0..2 {
        fleet.report(NODE, vec![fault()]).await;
    }
    for _ in 0..2 {
        fleet.report_processes(NODE, is_busy).await;
    }
}

fn permit(fleet: &Fixture) -> CommandPermit {
    let now = LogTime::from_ms(fleet.world.now_ms());
    command_permit(&fleet.world.fleet(), &fleet.command(NODE).unwrap(), now).unwrap()
}

#[tokio::test(flavor = "current_thread")]
async fn permit_to_end_a_job_ends_with_the_fault() {
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, true).await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!(permit(&fleet), CommandPermit::EndsWork);
    fleet.report(NODE, vec![]).await;
    assert_eq!(permit(&fleet), CommandPermit::IfIdle { may_be_blind: false, ends_wait: true });
    fleet.answer(NODE, "reset-gpu", "not run: a process uses the GPUs").await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
}

#[rstest]
#[tokio::test(flavor = "current_thread")]
async fn job_that_starts_after_a_command_for_a_free_node_is_shown_and_gets_its_time(
    #[values(false, true)] ignores_gpu_processes: bool,
) {
    let workload = Workload { ignores_gpu_processes, ..Default::default() };
    let mut fleet = with_witness(|pool| pool.workload = Some(workload)).await;
    fail(&mut fleet, false).await;
    assert_eq!(permit(&fleet), CommandPermit::IfIdle { may_be_blind: false, ends_wait: false });
    fleet.report_processes(NODE, true).await;
    assert!(fleet.world.node(NODE).scheduling_state.unfinished_drain().is_some());
    assert_eq!(fleet.info(NODE).message, "waiting for the GPU processes to end");
    fleet.answer(NODE, "reset-gpu", "not run: a process uses the GPUs").await;
    fleet.run(HOUR - 60).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!((fleet.command(NODE), fleet.alerts()), (None, Vec::new()));
    fleet.run(60).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!(permit(&fleet), CommandPermit::EndsWork);
}

#[tokio::test(flavor = "current_thread")]
async fn job_that_a_pending_repair_will_end_is_shown_with_its_own_deadline() {
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, true).await;
    let deadline = fleet.info(NODE).deadline.unwrap();
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!(permit(&fleet), CommandPermit::EndsWork);
    let info = fleet.info(NODE);
    let message = "waiting for the agent to reset the GPUs, which ends the GPU processes";
    assert_eq!((&*info.message, info.deadline), (message, Some(deadline)));
}

#[tokio::test(flavor = "current_thread")]
async fn time_limit_of_a_repair_on_a_free_node_starts_with_its_command() {
    let minutes = |fleet: &Fixture| {
        let command = fleet.command(NODE).unwrap();
        (command.deadline.as_ms() - command.issued_at.as_ms()).div_ceil(60_000)
    };
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, false).await;
    assert_eq!(minutes(&fleet), 15);
    fleet.answer(NODE, "reset-gpu", "exit status: 1").await;
    fleet.run(1).await;
    fleet.report_processes(NODE, false).await;
    assert_eq!(fleet.progress(NODE), "fault reboot running");
    assert_eq!(minutes(&fleet), 30);
}

#[tokio::test(flavor = "current_thread")]
async fn agent_that_reports_no_processes_waits_until_the_leader_ends_the_wait() {
    let mut fleet = Fixture::new().await;
    fail(&mut fleet, false).await;
    fleet.finish_drain(NODE).await;
    fleet.run(HOUR - 60).await;
    assert_eq!(permit(&fleet), CommandPermit::IfIdle { may_be_blind: false, ends_wait: false });
    fleet.run(60).await;
    assert_eq!(permit(&fleet), CommandPermit::IfIdle { may_be_blind: false, ends_wait: true });
    fleet.answer(NODE, "reset-gpu", "not run: the leader decides again").await;
    fleet.run(5).await;
    assert_eq!(permit(&fleet), CommandPermit::EndsWork);
}

#[tokio::test(flavor = "current_thread")]
async fn reset_that_the_driver_refuses_at_the_deadline_gives_way_to_a_reboot_and_one_record() {
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, true).await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    fleet.answer(NODE, "reset-gpu", "not run: In use by another client").await;
    fleet.run(5).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!(permit(&fleet), CommandPermit::EndsWork);
    assert_eq!(fleet.world.fleet().job_records().count(), 0);
    fleet.register_with(&[("pool", "a"), (GPU_PROCESSES_LABEL, "true")], NODE, "boot-2");
    fleet.answer(NODE, "reboot", "").await;
    assert_eq!(fleet.world.fleet().job_records().count(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn refused_reset_gives_way_to_a_reboot_although_its_check_was_inconclusive_meanwhile() {
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, true).await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    fleet.answer(NODE, "reset-gpu", "not run: In use by another client").await;
    fleet.report(NODE, vec![check(Unknown)]).await;
    fleet.run(10).await;
    fail(&mut fleet, true).await;
    assert_eq!(fleet.progress(NODE), "fault reboot running");
}
