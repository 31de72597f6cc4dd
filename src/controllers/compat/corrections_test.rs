use navarch_fleet::{GPU_PROCESSES_LABEL, InstanceState};
use navarch_proto::api::{HealthStatus::Unhealthy, NodeStatus};

use crate::testing::fixture::{Fixture, HOUR, NODE, check};

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn replacement_for_a_withdrawn_notice_does_not_keep_the_repair_of_a_cleared_fault_going(
    #[values(3, 4)] level: u32,
) {
    let mut fleet = Fixture::at_level(level, |_| {}).await;
    let notice = fleet.notice(10 * HOUR);
    fleet.report(NODE, vec![notice.clone()]).await;
    assert!(fleet.world.instance("i1").is_being_replaced());
    for _ in 0..2 {
        fleet.report(NODE, vec![notice.clone(), check(Unhealthy)]).await;
    }
    assert!(fleet.progress(NODE).starts_with("fault "), "{}", fleet.progress(NODE));
    fleet.report(NODE, vec![]).await;
    assert_eq!((fleet.progress(NODE), fleet.status(NODE)), ("none".to_owned(), NodeStatus::Active));
    assert!(!fleet.world.instance("i1").is_being_replaced());
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
}

#[rstest::rstest]
#[tokio::test(flavor = "current_thread")]
async fn lost_node_whose_operation_began_at_level_2_gets_a_drain(
    #[values((3, InstanceState::Failed), (4, InstanceState::Running))] case: (u32, InstanceState),
) {
    let mut fleet = Fixture::at_level(2, |pool| pool.repair = vec!["replace".to_owned()]).await;
    fleet.register_with(&[("pool", "a"), (GPU_PROCESSES_LABEL, "true")], NODE, "boot-1");
    fleet.report_processes(NODE, true).await;
    fleet.lose(NODE).await;
    assert_eq!(fleet.requested().len(), 1);
    let (level, end) = case;
    fleet.world.raise_level_to(level);
    fleet.run(1).await;
    fleet.boot_requested().await;
    assert_eq!(fleet.progress(NODE), "unreachable drain running");
    assert_eq!(fleet.requested(), [""; 0], "the first replacement is kept");
    fleet.run(HOUR / 4 + 1).await;
    assert_eq!(fleet.instance_state(NODE), end);
}
