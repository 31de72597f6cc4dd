//! Tests that a scale-down or repair kills no job or machine once an operator has overruled it.

use navarch_fleet::InstanceState;
use navarch_proto::{
    api::HealthStatus,
    fleet::{CreateOperation, Workload, proposal::Kind},
};

use crate::testing::fixture::{Fixture, HOUR, NODE, check};

#[tokio::test(flavor = "current_thread")]
async fn only_lowering_the_target_lets_a_scale_down_remove_a_node_in_maintenance() {
    let mut fleet = Fixture::new().await;
    fleet.scale(2);
    fleet.run(1).await;
    fleet.cordon(NODE, 0);
    for target in [2, 3] {
        fleet.run(1).await;
        fleet.scale(target);
        let state = fleet.world.fleet();
        assert!(state.is_protected_from_scale_down(&fleet.world.node(NODE), state.log_time()));
    }
    fleet.scale(1);
    fleet.run(1).await;
    assert_eq!(fleet.progress(NODE), "scale-down drain running");
    fleet.cordon(NODE, 0);
    fleet.run(1).await;
    assert_eq!(fleet.progress(NODE), "none", "a second cordon protects the node again");
}

#[tokio::test(flavor = "current_thread")]
async fn turning_off_auto_replace_keeps_the_machine_even_if_another_repair_is_turned_on() {
    let mut fleet = Fixture::with(|pool| pool.repair = vec!["replace".to_owned()]).await;
    for _ in 0..3 {
        fleet.report(NODE, vec![check(HealthStatus::Unhealthy)]).await;
    }
    assert_eq!(fleet.requested().len(), 1);
    fleet.configure(|spec| {
        (spec.pools[0].auto_replace, spec.pools[0].repair) = (false, vec!["reboot".to_owned()]);
    });
    fleet.run(1).await;
    fleet.finish_drain(NODE).await;
    assert_eq!(fleet.progress(NODE), "fault reboot running");
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
}

#[tokio::test(flavor = "current_thread")]
async fn repair_of_a_draining_node_ignores_a_drain_deadline_that_is_no_longer_configured() {
    let workload = Workload { drain_deadline_ms: 60_000, ..Workload::default() };
    let mut fleet = Fixture::with(|pool| pool.workload = Some(workload)).await;
    fleet.use_webhook();
    let [node_id, cause, action, reason] = [NODE, "operator", "reboot", "fan"].map(str::to_owned);
    fleet.world.accept(Kind::CreateOperation(CreateOperation { node_id, cause, action, reason }));
    fleet.run(0).await;
    assert_eq!(fleet.deadline(NODE), Some(60));
    fleet.configure(|spec| spec.pools[0].workload = None);
    fleet.run(HOUR).await;
    assert_eq!((fleet.deadline(NODE), fleet.command(NODE)), (None, None));
}
