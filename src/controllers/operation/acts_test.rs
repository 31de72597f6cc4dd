//! Tests that a repair ends only on evidence of that repair, and outlives its operation.

use navarch_analysis::{ProblemKind, list_problems};
use navarch_fleet::LogTime;
use navarch_proto::{
    api::{GpuInfo, ListIncidentsRequest, NodeMetadata, RegisterNodeRequest},
    fleet::{CreateOperation, RecordAct, RegisterNode, act::State, proposal::Kind},
};

use crate::testing::{
    Call,
    fixture::{Fixture, HOUR, NODE, xid},
};

const GPU: &str = "m-i1-gpu0";

/// Returns a fleet in which the repair `action` of a fault has been sent.
async fn repairing(code: u32, action: &str, is_reserved: bool) -> Fixture {
    let reservation = if is_reserved { "block-1" } else { "" };
    let mut fleet =
        Fixture::with(|pool| pool.providers[0].reservation = reservation.to_owned()).await;
    fleet.event(NODE, xid(code, action, GPU)).await;
    fleet.finish_drain(NODE).await;
    fleet
}

fn begin(fleet: &Fixture) {
    let (command_id, state) = (fleet.command(NODE).unwrap().id.to_string(), State::Accepted.into());
    fleet.world.accept(Kind::RecordAct(RecordAct { command_id, state, ..Default::default() }));
}

async fn boot_with(fleet: &mut Fixture, boot_id: &str, uuids: &[&str]) {
    let gpu = |uuid: &&str| GpuInfo { uuid: (*uuid).to_owned(), ..Default::default() };
    let request = Some(RegisterNodeRequest {
        node_id: NODE.to_owned(),
        provider: "cloud".to_owned(),
        gpus: uuids.iter().map(gpu).collect(),
        metadata: Some(NodeMetadata { boot_id: boot_id.to_owned(), ..Default::default() }),
        ..Default::default()
    });
    fleet.world.accept(Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
    fleet.run(1).await;
}

fn reports(fleet: &Fixture) -> Vec<String> {
    let id = |call| if let Call::RepairHost(fault) = call { Some(fault.id) } else { None };
    fleet.world.cloud().take_calls().into_iter().filter_map(id).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn time_limit_of_a_reboot_starts_when_the_agent_begins_it() {
    let mut fleet = repairing(79, "reboot", false).await;
    assert!(fleet.info(NODE).message.ends_with("once the GPUs are idle"));
    assert!(fleet.command(NODE).unwrap().deadline.as_ms() > fleet.world.now_ms() + 1_000 * HOUR);
    begin(&fleet);
    assert_eq!(fleet.info(NODE).message, "waiting for the machine to return from its reboot");
    fleet.lose(NODE).await;
    fleet.run(1_800).await;
    let operation = fleet.operation(NODE).unwrap();
    assert!(operation.goal > navarch_fleet::Step::Reboot, "{operation:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn reboot_that_a_dead_machine_never_fetches_fails_once() {
    let mut fleet = Fixture::with(|pool| pool.auto_replace = false).await;
    fleet.configure(|spec| spec.pools[0].repair = vec!["reboot".to_owned()]);
    fleet.event(NODE, xid(79, "reboot", GPU)).await;
    fleet.finish_drain(NODE).await;
    fleet.lose(NODE).await;
    for _ in 0..8 {
        fleet.run(HOUR).await;
    }
    let commands = fleet.world.fleet().commands_of(NODE);
    let reboots = commands.iter().filter(|one| one.repair().is_some() && !one.is_by_provider());
    assert_eq!((reboots.count(), fleet.command(NODE)), (1, None));
}

#[tokio::test(flavor = "current_thread")]
async fn reset_that_runs_on_after_an_uncordon_is_in_the_incident() {
    let mut fleet = repairing(119, "reset-gpu", false).await;
    begin(&fleet);
    fleet.uncordon(NODE);
    fleet.run(30).await;
    fleet.answer(NODE, "reset-gpu", "").await;
    let (state, now) = (fleet.world.fleet(), LogTime::from_ms(fleet.world.now_ms()));
    let [id] = state.find_incidents(&ListIncidentsRequest::default(), 9).try_into().unwrap();
    let [repair] = state.incident(id, now).unwrap().repairs.try_into().unwrap();
    assert_eq!(
        (&*repair.action, repair.succeeded, &*repair.outcome),
        ("reset-gpu", true, "unknown")
    );
}

#[tokio::test(flavor = "current_thread")]
async fn manual_reset_that_the_driver_refuses_is_a_problem_at_once() {
    let mut fleet = Fixture::new().await;
    fleet.world.accept(Kind::CreateOperation(CreateOperation {
        node_id: NODE.to_owned(),
        cause: "operator".to_owned(),
        action: "reset-gpu".to_owned(),
        ..Default::default()
    }));
    fleet.run(1).await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reset-gpu", "exit status: 255: In use by another client; not run").await;
    let problems = list_problems(&fleet.world.fleet(), LogTime::from_ms(fleet.world.now_ms()));
    let problem = problems.iter().find(|one| one.kind == ProblemKind::OperationBlocked);
    assert!(problem.is_some_and(|one| one.text.contains("In use")), "{problems:?}");
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn boot_of_a_machine_that_was_down_anyway_is_a_host_repair_only_if_the_gpu_is_new(
    #[values(GPU, "another")] gpu: &str,
) {
    let mut fleet =
        Fixture::with(|pool| pool.providers[0].reservation = "block-1".to_owned()).await;
    fleet.event(NODE, xid(79, "replace", GPU)).await;
    fleet.silent.insert(NODE.to_owned());
    fleet.run(20).await;
    fleet.finish_drain(NODE).await;
    let first = reports(&fleet);
    fleet.silent.clear();
    boot_with(&mut fleet, "boot-2", &[gpu, "m-i1-gpu1"]).await;
    fleet.run(10).await;
    let second = reports(&fleet);
    assert_eq!(fleet.world.node(NODE).faults().count(), usize::from(gpu == GPU));
    assert_eq!((first.len(), second.len()), (1, usize::from(gpu == GPU)));
    assert_ne!(first, second, "the provider would take the second report for the first");
}

#[tokio::test(flavor = "current_thread")]
async fn host_repair_that_ends_without_a_driver_says_so() {
    let mut fleet = repairing(79, "replace", true).await;
    fleet.run(24 * HOUR - 120).await;
    boot_with(&mut fleet, "boot-2", &[]).await;
    fleet.run(180).await;
    let steps = fleet.operation(NODE).unwrap().done;
    assert!(
        steps.iter().any(|one| one.message.contains("GPU driver has not started")),
        "{steps:?}"
    );
}
