//! Tests of the power cycle, and of machines that are at their vendor.

use navarch_proto::api::{HealthEventType, NodeStatus};

use super::hand_overs_test::Owned;
use crate::testing::{
    cloud::Call,
    fixture::{Fixture, HOUR, NODE, xid},
};

const GPUS: [&str; 2] = ["e1-gpu0", "e1-gpu1"];

impl Owned {
    async fn with_power_switch() -> Self {
        let owned = Self::new("none").await;
        owned.fleet.configure(|spec| {
            spec.pools[1].external.as_mut().unwrap().restart = "command".to_owned();
        });
        owned
    }

    /// Gives `e1` an XID that returns after its reboot.
    async fn fail_reboot(&mut self, code: u32) {
        let mut fault = xid(code, "reboot", GPUS[0]);
        fault.event.as_mut().unwrap().set_event_type(HealthEventType::Xid);
        self.fleet.event("e1", fault.clone()).await;
        self.run(30).await;
        self.fleet.finish_drain("e1").await;
        self.run(30).await;
        self.fleet.answer("e1", "reboot", "").await;
        self.boot_with("e1", GPUS).await;
        self.fleet.event("e1", fault).await;
        self.run(30).await;
    }

    async fn drain_and_take_requests(&mut self, node: &str) -> Vec<(String, bool)> {
        if self.fleet.progress(node).ends_with("drain running") {
            self.fleet.finish_drain(node).await;
        }
        self.run(30).await;
        self.fleet.world.power.take_requests()
    }
}

#[tokio::test(flavor = "current_thread")]
async fn power_cycle_follows_a_failed_reboot_and_counts_only_after_a_boot() {
    let mut owned = Owned::with_power_switch().await;
    owned.fail_reboot(79).await;
    assert_eq!(owned.drain_and_take_requests("e1").await, [("e1".to_owned(), false)]);
    owned.fleet.report("e1", vec![]).await;
    assert_eq!(owned.fleet.progress("e1"), "fault restart running");

    owned.boot_with("e1", GPUS).await;
    owned.fleet.answer("e1", "reboot", "").await;
    owned.fleet.report("e1", vec![]).await;
    owned.run(30).await;
    assert_eq!(owned.fleet.status("e1"), NodeStatus::Active);
    assert_eq!(owned.fleet.world.power.take_requests(), []);
}

#[tokio::test(flavor = "current_thread")]
async fn power_cycle_that_boots_nothing_has_failed_and_is_not_repeated() {
    let mut owned = Owned::with_power_switch().await;
    owned.fail_reboot(79).await;
    assert_eq!(owned.drain_and_take_requests("e1").await.len(), 1);
    owned.run(HOUR).await;
    assert_eq!(owned.drain_and_take_requests("e1").await, []);
    assert_eq!(owned.problems(), ["needs-replacement"]);
}

#[tokio::test(flavor = "current_thread")]
async fn power_cycle_is_skipped_for_damaged_memory_and_without_a_switch() {
    for (mut owned, code) in
        [(Owned::with_power_switch().await, 95), (Owned::new("none").await, 79)]
    {
        owned.fail_reboot(code).await;
        assert_eq!(owned.drain_and_take_requests("e1").await, []);
        owned.run(HOUR / 4).await;
        assert_eq!(owned.drain_and_take_requests("e1").await, []);
        assert_eq!(owned.problems(), ["needs-replacement"]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn power_cycle_waits_for_the_nodes_job() {
    let mut owned = Owned::with_power_switch().await;
    owned.scheduler.run("e1", &["training"]);
    owned.fleet.report_fault("e1", "restart", false).await;
    owned.run(HOUR / 2).await;
    assert_eq!(owned.fleet.world.power.take_requests(), []);
    owned.scheduler.run("e1", &[]);
    assert_eq!(owned.drain_and_take_requests("e1").await.len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn cloud_machine_is_power_cycled_only_if_its_pool_asks_for_it() {
    for (repairs, is_restarted) in [(vec![], false), (vec!["reboot", "restart", "replace"], true)] {
        let repairs = repairs.into_iter().map(str::to_owned).collect();
        let mut fleet = Fixture::with(|pool| pool.repair = repairs).await;
        fleet.world.cloud().offer_restarts();
        fleet.event(NODE, xid(79, "reboot", "m-i1-gpu0")).await;
        fleet.finish_drain(NODE).await;
        fleet.answer(NODE, "reboot", "exit status 1").await;
        fleet.run(10).await;
        let calls = fleet.world.cloud().take_calls();
        assert_eq!(calls.iter().any(|call| matches!(call, Call::Restart(_))), is_restarted);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_at_its_vendor_stays_out_of_service_and_uses_no_budget() {
    let mut owned = Owned::with_power_switch().await;
    for node in ["e1", "e2"] {
        owned.fleet.report_fault(node, "replace", false).await;
        owned.run(HOUR / 4).await;
        owned.drain_and_take_requests(node).await;
    }
    owned.run(HOUR).await;
    let is_handed_over = |owned: &Owned| owned.fleet.world.node("e2").hand_over().is_some();
    assert!(!is_handed_over(&owned), "{:?}", owned.fleet.info("e2"));
    owned.fleet.acknowledge("e1", 1_000 * HOUR).await;
    owned.drain_and_take_requests("e2").await;
    owned.run(30).await;
    assert!(is_handed_over(&owned), "{:?}", owned.fleet.info("e2"));

    owned.fleet.lose("e1").await;
    owned.run(HOUR).await;
    owned.fleet.find("e1").await;
    owned.boot_with("e1", GPUS).await;
    assert_ne!(owned.fleet.status("e1"), NodeStatus::Active);
    assert_eq!(owned.fleet.world.power.take_requests(), []);
    assert!(owned.fleet.alerts().iter().all(|key| !key.contains("e1")));

    owned.boot_with("e1", ["new", GPUS[1]]).await;
    owned.run(60).await;
    assert_eq!(owned.fleet.status("e1"), NodeStatus::Active);
    let parts = owned.fleet.last_incident("e1").parts;
    assert_eq!((&*parts[0].old, &*parts[0].new), (GPUS[0], "new"));
}
