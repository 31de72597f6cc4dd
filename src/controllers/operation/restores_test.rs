//! Tests that a restored record is not taken for the present until the node's agent has reported.

use navarch_fleet::{IncidentClass, LogTime, NodeState};
use navarch_proto::{
    api::NodeStatus,
    fleet::{
        BeginAdoption, ConfirmNode, DrainNode, EndAdoption, ForgetNode, NodeMemo, Workload,
        proposal::Kind,
    },
    timestamp::to_unix_ms,
};

use crate::testing::fixture::{Fixture, HOUR, NODE, xid};

fn memo(fleet: &Fixture) -> NodeMemo {
    fleet.world.fleet().memo(&fleet.world.node(NODE)).unwrap()
}

/// Restores the present state as a snapshot, an hour later.
async fn restore(fleet: &mut Fixture) {
    let restored_ms = fleet.world.now_ms() + 1_000 * HOUR;
    let begin =
        BeginAdoption { machine_tag: "cluster-1".to_owned(), snapshot_index: 1, restored_ms };
    fleet.world.accept(Kind::BeginAdoption(begin));
    fleet.run(HOUR).await;
}

/// Returns the memo of a fleet that went on from the same start, in the way that `change` says.
async fn later(change: impl AsyncFnOnce(&mut Fixture)) -> NodeMemo {
    let mut fleet = Fixture::new().await;
    change(&mut fleet).await;
    memo(&fleet)
}

async fn confirm(fleet: &mut Fixture, memo: NodeMemo) {
    fleet
        .world
        .accept(Kind::ConfirmNode(ConfirmNode { node_id: NODE.to_owned(), memo: Some(memo) }));
    fleet.run(1).await;
}

async fn resume(fleet: &mut Fixture) {
    fleet.world.accept(Kind::EndAdoption(EndAdoption {}));
    fleet.run(1).await;
}

fn state(fleet: &Fixture) -> NodeState {
    fleet.world.fleet().node_state(&fleet.world.node(NODE), false)
}

#[tokio::test(flavor = "current_thread")]
async fn fault_cordon_and_boot_from_after_the_snapshot_come_back_with_the_memo() {
    let memo = later(async |fleet| {
        fleet.register(NODE, "boot-2");
        fleet.event(NODE, xid(79, "reboot", "m-i1-gpu0")).await;
        fleet.cordon(NODE, 0);
    });
    let (memo, mut fleet) = (memo.await, Fixture::new().await);
    restore(&mut fleet).await;
    assert_eq!((state(&fleet), fleet.status(NODE)), (NodeState::Unconfirmed, NodeStatus::Active));
    confirm(&mut fleet, memo).await;
    let node = fleet.world.node(NODE);
    assert_eq!((state(&fleet), node.boot_id()), (NodeState::Unhealthy, "boot-2".to_owned()));
    assert_eq!(&*node.operator_hold().unwrap().reason, "driver upgrade");
}

#[tokio::test(flavor = "current_thread")]
async fn fault_that_was_repaired_after_the_snapshot_is_neither_shown_nor_counted_nor_repaired() {
    let memo = later(async |fleet| {
        fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
        fleet.finish_drain(NODE).await;
        fleet.answer(NODE, "reset-gpu", "").await;
        fleet.report(NODE, vec![]).await;
    });
    let (memo, mut fleet) = (memo.await, Fixture::new().await);
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    restore(&mut fleet).await;
    let (now, restored) = (LogTime::from_ms(fleet.world.now_ms()), fleet.world.fleet());
    let incident = restored.incident(restored.open_incident_id(NODE).unwrap(), now).unwrap();
    assert_eq!(
        (state(&fleet), IncidentClass::of(&incident)),
        (NodeState::Unconfirmed, IncidentClass::Hardware)
    );
    assert!(incident.downtime_ms < 5_000, "{incident:?}");
    let mut events = restored.events_since(0, usize::MAX);
    let begun = events.find(|one| one.kind == "adoption-begun").unwrap();
    assert_eq!(to_unix_ms(&begun.time.unwrap()), restored.restored_ms());
    confirm(&mut fleet, memo).await;
    resume(&mut fleet).await;
    assert_eq!((state(&fleet), &*fleet.progress(NODE)), (NodeState::Active, "none"));
}

#[tokio::test(flavor = "current_thread")]
async fn memo_from_before_the_snapshot_clears_no_fault() {
    let mut fleet = Fixture::new().await;
    let old = memo(&fleet);
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    restore(&mut fleet).await;
    confirm(&mut fleet, old).await;
    assert_eq!(state(&fleet), NodeState::Unhealthy);
}

#[tokio::test(flavor = "current_thread")]
async fn memo_does_not_bring_back_a_fault_that_an_operator_has_cleared_since_the_restore() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    let faulty = memo(&fleet);
    restore(&mut fleet).await;
    fleet.uncordon(NODE);
    confirm(&mut fleet, faulty).await;
    assert_eq!(state(&fleet), NodeState::Active);
}

#[tokio::test(flavor = "current_thread")]
async fn nothing_acts_on_the_restored_fault_or_deadline_of_a_silent_node() {
    let mut fleet = Fixture::new().await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    let (node_id, deadline_ms) = ("m-i2".to_owned(), fleet.world.now_ms() + 60_000);
    fleet.world.accept(Kind::DrainNode(DrainNode { node_id, deadline_ms, ..Default::default() }));
    restore(&mut fleet).await;
    resume(&mut fleet).await;
    assert_eq!(fleet.progress(NODE), "fault drain waiting");
    assert!(fleet.info(NODE).message.contains("has not reported since"));
    assert_eq!(fleet.world.node("m-i2").operator_deadline(), None);
    assert!(fleet.world.node("m-i3").is_out_of_service(), "a rollout must count it");
}

#[tokio::test(flavor = "current_thread")]
async fn restored_drain_keeps_the_time_that_it_had_left_although_the_limit_was_lowered() {
    let limit =
        |seconds: u64| Some(Workload { drain_deadline_ms: seconds * 1_000, ..Default::default() });
    let mut fleet = Fixture::with(|pool| pool.workload = limit(5 * HOUR)).await;
    fleet.event(NODE, xid(119, "reset-gpu", "m-i1-gpu0")).await;
    fleet.configure(|spec| spec.pools[0].workload = limit(60));
    let faulty = memo(&fleet);
    restore(&mut fleet).await;
    confirm(&mut fleet, faulty).await;
    resume(&mut fleet).await;
    assert!(fleet.deadline(NODE) > Some(4 * HOUR), "{:?}", fleet.deadline(NODE));
}

#[tokio::test(flavor = "current_thread")]
async fn cordon_of_a_node_that_the_snapshot_lacks_comes_back_after_adopt_mode() {
    let memo = later(async |fleet| fleet.cordon(NODE, 0)).await;
    let mut fleet = Fixture::new().await;
    restore(&mut fleet).await;
    resume(&mut fleet).await;
    fleet.register_in("", "late", "boot-1");
    let confirm = ConfirmNode { node_id: "late".to_owned(), memo: Some(memo) };
    fleet.world.accept(Kind::ConfirmNode(confirm));
    assert_eq!(fleet.status("late"), NodeStatus::Cordoned);
}

#[tokio::test(flavor = "current_thread")]
async fn forgotten_node_gets_its_fault_back_from_its_agent_but_not_its_cordon() {
    let mut fleet = Fixture::new().await;
    fleet.register_in("", "s", "boot-1");
    fleet.cordon("s", 0);
    fleet.event("s", xid(79, "reboot", "s-gpu0")).await;
    let memo = fleet.world.fleet().memo(&fleet.world.node("s"));
    fleet.world.accept(Kind::ForgetNode(ForgetNode { node_id: "s".to_owned() }));
    fleet.register_in("", "s", "boot-1");
    fleet.world.accept(Kind::ConfirmNode(ConfirmNode { node_id: "s".to_owned(), memo }));
    let node = fleet.world.node("s");
    assert_eq!((node.faults().count(), node.operator_hold()), (1, None));
}
