//! Tests that a webhook is polled again when a new drain follows a finished or restored one.

use navarch_proto::fleet::{
    BeginAdoption, CreateOperation, DrainNode, EndAdoption, proposal::Kind,
};

use crate::testing::{
    fixture::{Fixture, NODE},
    workloads::status,
};

fn drain(fleet: &Fixture, deadline_ms: u64) {
    let drain = DrainNode { node_id: NODE.to_owned(), deadline_ms, ..DrainNode::default() };
    fleet.world.accept(Kind::DrainNode(drain));
}

fn repair(fleet: &Fixture) {
    let [node_id, cause, action, reason] = [NODE, "operator", "reboot", "fan"].map(str::to_owned);
    fleet.world.accept(Kind::CreateOperation(CreateOperation { node_id, cause, action, reason }));
}

/// Runs the drainer once, and returns the kinds of its calls to the webhook.
async fn poll(fleet: &mut Fixture) -> Vec<String> {
    fleet.world.reconcile(&mut fleet.world.drainer());
    fleet.run(1).await;
    let calls = fleet.world.workloads.take_calls();
    calls.iter().map(|call| call.split(' ').next().unwrap().to_owned()).collect()
}

async fn report_drained(fleet: &mut Fixture) {
    fleet.world.workloads.answer_statuses([status(true)]);
    assert_eq!(poll(fleet).await, ["status"]);
}

async fn fleet_with_accepted_drain() -> Fixture {
    let webhook = crate::testing::webhook();
    let mut fleet = Fixture::with(|pool| pool.notifier = Some(webhook)).await;
    drain(&fleet, 0);
    assert_eq!(poll(&mut fleet).await, ["drain"]);
    fleet
}

#[tokio::test(flavor = "current_thread")]
async fn repair_and_scale_down_wait_for_a_job_that_started_on_a_drained_node() {
    let scale_down: fn(&Fixture) = |fleet| fleet.scale(4);
    for (start, step) in [(scale_down, "terminate"), (repair, "reboot")] {
        let mut fleet = fleet_with_accepted_drain().await;
        drain(&fleet, fleet.world.now_ms() + 60_000);
        report_drained(&mut fleet).await;
        fleet.run(120).await;
        start(&fleet);
        fleet.run(1).await;
        assert_eq!(poll(&mut fleet).await, ["status"]);
        assert_eq!(fleet.info(NODE).step, "drain");
        report_drained(&mut fleet).await;
        assert_eq!(fleet.info(NODE).step, step);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn restore_keeps_neither_the_result_nor_the_deadline_of_an_operators_drain() {
    for has_finished in [false, true] {
        let mut fleet = fleet_with_accepted_drain().await;
        drain(&fleet, fleet.world.now_ms() + 60_000);
        if has_finished {
            report_drained(&mut fleet).await;
        }
        let restore = BeginAdoption { machine_tag: "old".to_owned(), ..Default::default() };
        fleet.world.accept(Kind::BeginAdoption(restore));
        fleet.run(120).await;
        assert_eq!(fleet.world.node(NODE).scheduling_state.to_string(), "cordoned");
        fleet.world.accept(Kind::EndAdoption(EndAdoption {}));
        fleet.scale(4);
        fleet.run(1).await;
        assert_eq!(poll(&mut fleet).await, ["drain"]);
        assert_eq!((fleet.info(NODE).step, fleet.deadline(NODE)), ("drain".into(), None));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn webhook_cannot_refuse_a_drain_that_a_repair_has_completed() {
    let webhook = crate::testing::webhook();
    let mut fleet = Fixture::with(|pool| pool.notifier = Some(webhook)).await;
    repair(&fleet);
    fleet.run(1).await;
    fleet.finish_drain(NODE).await;
    drain(&fleet, 0);
    assert_eq!(poll(&mut fleet).await, ["status"]);
}
