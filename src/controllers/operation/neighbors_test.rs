//! Tests of nodes that another system removes or upgrades.

use navarch_proto::api::{HealthStatus, NodeStatus};
use navarch_scheduler::DriverUpgrade;

use super::hand_overs_test::{NODES, Owned};
use crate::testing::fixture::check;

impl Owned {
    fn size(&self) -> usize {
        self.fleet.world.fleet().node_count_in_pool("x")
    }

    fn alarms(&self) -> Vec<String> {
        ["node-lost", "breaker", "operation", "alert"]
            .map(|kind| self.fleet.world.events(kind))
            .concat()
    }

    async fn upgrade(&mut self, node: &str, phase: Option<DriverUpgrade>) {
        self.scheduler.change(node, |seen| seen.ownership.driver_upgrade = phase);
        self.run(10).await;
    }
}

#[tokio::test(flavor = "current_thread")]
async fn nodes_that_were_removed_during_a_leader_change_are_gone_unless_they_send_heartbeats() {
    let mut owned = Owned::new("karpenter").await;
    NODES[..4].iter().for_each(|node| owned.remove(node));
    owned.scheduler.leave("e5");
    owned.change_leader();
    owned.run(120).await;
    assert_eq!((owned.size(), owned.alarms()), (2, Vec::new()));
}

#[tokio::test(flavor = "current_thread")]
async fn empty_or_failed_listing_removes_no_node() {
    for fails in [false, true] {
        let mut owned = Owned::new("karpenter").await;
        NODES[usize::from(fails)..].iter().for_each(|node| owned.remove(node));
        owned.scheduler.silence(fails);
        owned.run(120).await;
        assert_eq!(owned.size(), 6);
        assert!(owned.problems().contains(&"breaker"));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn breaker_closes_at_once_if_the_silent_nodes_turn_out_to_be_removed() {
    let mut owned = Owned::new("karpenter").await;
    owned.fleet.silent.extend(NODES[..4].iter().map(ToString::to_string));
    owned.run(60).await;
    assert!(owned.problems().contains(&"breaker"));
    NODES[..4].iter().for_each(|node| owned.remove(node));
    owned.run(20).await;
    assert_eq!((owned.size(), owned.problems()), (2, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_its_owner_is_removing_loses_its_repair_and_its_protection() {
    let mut owned = Owned::new("karpenter").await;
    owned.fail("e1", "reboot").await;
    assert_eq!(owned.seen("e1").ownership.is_protected_by_us, Some(true));
    owned.scheduler.change("e1", |seen| seen.ownership.is_being_removed = true);
    owned.fleet.silent.insert("e1".to_owned());
    owned.run(120).await;
    assert_eq!(owned.seen("e1").ownership.is_protected_by_us, Some(false));
    assert!(owned.fleet.operation("e1").is_none() && !owned.fleet.world.node("e1").is_lost());
}

#[tokio::test(flavor = "current_thread")]
async fn driver_upgrade_excuses_silence_and_failed_checks_until_ten_minutes_after_its_end() {
    let mut owned = Owned::new("karpenter").await;
    for phase in [Some(DriverUpgrade::Running), None] {
        owned.upgrade("e1", phase).await;
        owned.upgrade("e2", phase).await;
        owned.fleet.silent.insert("e1".to_owned());
        owned.fleet.report("e2", vec![check(HealthStatus::Unhealthy)]).await;
        owned.run(400).await;
        assert_eq!((owned.alarms(), owned.fleet.status("e2")), (vec![], NodeStatus::Active));
    }
    owned.run(300).await;
    owned.fleet.report("e2", vec![check(HealthStatus::Unhealthy)]).await;
    assert!(owned.fleet.world.node("e1").is_lost() && owned.fleet.operation("e2").is_some());
}

#[tokio::test(flavor = "current_thread")]
async fn driver_start_after_navarchs_own_reboot_does_not_cancel_the_repair() {
    let mut owned = Owned::new("karpenter").await;
    owned.fail("e1", "reboot").await;
    owned.upgrade("e1", Some(DriverUpgrade::Running)).await;
    assert_eq!(owned.fleet.progress("e1"), "fault reboot running");
}

#[tokio::test(flavor = "current_thread")]
async fn taint_is_lifted_only_while_the_drivers_daemons_start_and_the_fault_is_kept() {
    let mut owned = Owned::new("none").await;
    owned.fail("e1", "replace").await;
    owned.scheduler.change("e1", |seen| seen.cordoned_by_others = Some("cordoned".to_owned()));
    for (phase, is_tainted) in
        [(DriverUpgrade::StartingDaemons, false), (DriverUpgrade::Running, true)]
    {
        owned.upgrade("e1", Some(phase)).await;
        assert_eq!(owned.seen("e1").cordoned_by_us.is_some(), is_tainted);
        assert_eq!(owned.fleet.progress("e1"), "fault await-owner running");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_is_deleted_during_an_operators_maintenance_returns_cordoned() {
    let mut owned = Owned::new("none").await;
    owned.fleet.cordon("e1", 0);
    owned.remove("e1");
    owned.run(120).await;
    owned.join("e1", "new");
    owned.run(60).await;
    owned.fleet.silent.clear();
    owned.run(20).await;
    assert!(owned.seen("e1").cordoned_by_us.is_some() && owned.alarms().is_empty());
}
