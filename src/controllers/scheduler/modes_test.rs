//! Tests of the modes `observe`, `cordon` and `repair`.

use std::sync::Arc;

use navarch_fleet::{InstanceState, SchedulingState};
use navarch_proto::api::{HealthStatus, NodeStatus};

use super::members_test::Racks;
use crate::{
    instance::launch::provisioner::Provisioner,
    testing::fixture::{Fixture, HOUR, NODE, check, xid},
};

impl Racks {
    async fn set_mode(&mut self, mode: &str) {
        self.configure(|pool| mode.clone_into(&mut pool.mode)).await;
    }
}

#[tokio::test(flavor = "current_thread")]
async fn each_mode_allows_one_more_step() {
    let mut racks = Racks::new("").await;
    racks.fail("n0").await;
    assert_eq!(racks.slurm.take_calls(), Vec::<String>::new());
    assert_eq!(racks.fleet.world.node("n0").scheduling_state, SchedulingState::Active);
    assert_eq!(
        racks.fleet.info("n0").message,
        "would run cordon, drain, reset-gpu, verify, but pool racks is in observe mode; set \
         `pools.racks.mode: repair`"
    );
    racks.set_mode("cordon").await;
    assert_eq!(racks.slurm.take_calls(), ["hold n0: XID 119"]);
    assert_eq!(racks.fleet.progress("n0"), "fault drain waiting");
    racks.set_mode("repair").await;
    assert_eq!(racks.fleet.progress("n0"), "fault reset-gpu running");
}

#[tokio::test(flavor = "current_thread")]
async fn imminent_interruption_drains_a_node_in_cordon_mode_but_not_in_observe_mode() {
    let mut racks = Racks::new("observe").await;
    racks.slurm.run("n0", &["job 1"]);
    let notice = racks.fleet.notice(10);
    racks.fleet.report("n0", vec![notice]).await;
    racks.poll().await;
    assert_eq!(racks.slurm.take_calls(), Vec::<String>::new());
    racks.set_mode("cordon").await;
    assert_eq!(racks.fleet.status("n0"), NodeStatus::Draining);
}

#[tokio::test(flavor = "current_thread")]
async fn return_to_observe_lifts_cordons_except_for_a_running_reset_and_an_operators_cordon() {
    let mut racks = Racks::new("repair").await;
    racks.slurm.run("n0", &["job 1"]);
    racks.fail("n0").await;
    racks.fail("n1").await;
    racks.fleet.cordon("n2", 0);
    racks.poll().await;
    racks.slurm.take_calls();
    racks.set_mode("observe").await;
    assert_eq!(racks.slurm.take_calls(), ["release n0"]);
    racks.fleet.answer("n1", "reset-gpu", "the reset failed").await;
    racks.fleet.uncordon("n2");
    racks.fleet.run(2 * HOUR).await;
    racks.poll().await;
    assert_eq!(racks.slurm.take_calls(), ["release n1", "release n2"]);
    assert_eq!(
        (racks.fleet.status("n1"), racks.fleet.command("n1")),
        (NodeStatus::Unhealthy, None)
    );
    racks.set_mode("repair").await;
    assert!(racks.fleet.deadline("n0").unwrap() > HOUR - 60, "the job gets its full time again");
}

#[tokio::test(flavor = "current_thread")]
async fn reboot_by_others_with_clear_checks_ends_a_fault_in_every_mode() {
    for mode in ["observe", "cordon", "repair"] {
        let mut racks = Racks::new(mode).await;
        racks.slurm.run("n0", &["job 1"]);
        racks.fail("n0").await;
        racks.fleet.report("n0", Vec::new()).await;
        racks.fleet.register_in("", "n0", "boot-2");
        racks.fleet.report("n0", vec![check(HealthStatus::Unknown)]).await;
        assert_eq!(racks.fleet.world.node("n0").faults().count(), 1, "{mode}");
        racks.fleet.report("n0", Vec::new()).await;
        assert_eq!(racks.fleet.status("n0"), NodeStatus::Active, "{mode}");
        assert!(racks.fleet.operation("n0").is_none(), "{mode}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn pool_with_a_provider_neither_launches_nor_terminates_below_repair_mode() {
    for mode in ["observe", "cordon"] {
        let mut fleet = Fixture::new().await;
        fleet.configure(|spec| mode.clone_into(&mut spec.pools[0].mode));
        fleet.controllers.push(Box::new(Provisioner::new(
            Arc::clone(&fleet.world.providers),
            Default::default(),
        )));
        fleet.event(NODE, xid(79, "replace", "m-i1-gpu0")).await;
        fleet.scale(7);
        fleet.run(HOUR).await;
        let held = fleet.world.fleet().pool("a").unwrap().held_reason.to_string();
        assert!(held.contains(&format!("pool a is in {mode} mode: would launch 2")), "{held}");
        fleet.scale(1);
        fleet.run(2 * HOUR).await;
        let state = fleet.world.fleet();
        assert_eq!(
            state.instances().map(|one| one.state).collect::<Vec<_>>(),
            [InstanceState::Running; 5]
        );
        assert!(state.nodes().all(|node| node.status() != NodeStatus::Draining));
    }
}

#[tokio::test(flavor = "current_thread")]
async fn first_boot_id_of_a_node_ends_no_fault() {
    let mut racks = Racks::new("cordon").await;
    racks.fleet.register_in("racks", "early", "");
    racks.fail("early").await;
    racks.fleet.register_in("racks", "early", "boot-1");
    racks.fleet.report("early", Vec::new()).await;
    assert_eq!(racks.fleet.status("early"), NodeStatus::Unhealthy);
}
