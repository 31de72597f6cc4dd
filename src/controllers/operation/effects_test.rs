//! Operations follow what has happened: the time that a job has had, a refused termination, a machine
//! that is off, and a fault after a repair.

use std::{sync::Arc, time::Duration};

use navarch_analysis::{Remedy, decide};
use navarch_fleet::{InstanceState, LogTime};
use navarch_proto::{
    api::NodeStatus,
    fleet::{CreateOperation, PausePool, RetryOperation, proposal::Kind},
};
use navarch_provider::{MachineState, ProviderError, Restart};
use rstest::rstest;

use super::{
    maintenance_test::end_cordon,
    permits_test::{fail, with_witness},
    power::Power,
};
use crate::{
    instance::terminator::Terminator,
    testing::{
        cloud::Call,
        fixture::{Fixture, HOUR, NODE, xid},
    },
};

fn request(fleet: &Fixture, action: &str) {
    let (node_id, cause, action) = (NODE.to_owned(), "operator".to_owned(), action.to_owned());
    fleet.world.accept(Kind::CreateOperation(CreateOperation {
        node_id,
        cause,
        action,
        ..Default::default()
    }));
}

fn refuse_terminations(fleet: &mut Fixture) {
    let terminator = Terminator::new(Arc::clone(&fleet.world.providers), fleet.schedulers.clone());
    fleet.controllers.push(Box::new(terminator));
    let retry_after = Duration::from_secs(1);
    let refusal = |_| Err(ProviderError::RateLimited { message: String::new(), retry_after });
    fleet.world.cloud().script_terminations(std::array::from_fn::<_, 30, _>(refusal));
}

#[tokio::test(flavor = "current_thread")]
async fn refused_termination_ends_no_job_for_a_fault_that_has_cleared() {
    let mut fleet = with_witness(|pool| pool.repair = vec!["replace".to_owned()]).await;
    refuse_terminations(&mut fleet);
    fail(&mut fleet, true).await;
    fleet.boot_requested().await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Terminating);
    fleet.report(NODE, vec![]).await;
    fleet.run(30).await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.status(NODE)),
        (InstanceState::Running, NodeStatus::Active)
    );
}

#[tokio::test(flavor = "current_thread")]
async fn withdrawn_termination_without_a_replacement_does_not_use_the_hourly_budget() {
    let mut fleet = with_witness(|pool| {
        (pool.repair, pool.max_nodes) = (vec!["replace".to_owned()], 5);
    })
    .await;
    let replaced = |fleet: &Fixture| {
        fleet.world.fleet().pools().map(|one| one.replaced_at.len()).sum::<usize>()
    };
    refuse_terminations(&mut fleet);
    fail(&mut fleet, true).await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    assert_eq!((fleet.instance_state(NODE), replaced(&fleet)), (InstanceState::Terminating, 1));
    fleet.report(NODE, vec![]).await;
    fleet.run(30).await;
    assert_eq!((fleet.instance_state(NODE), replaced(&fleet)), (InstanceState::Running, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_withdraws_a_termination_once_the_provider_shows_that_it_had_no_effect() {
    let mut fleet = with_witness(|pool| pool.repair = vec!["replace".to_owned()]).await;
    refuse_terminations(&mut fleet);
    fail(&mut fleet, true).await;
    fleet.boot_requested().await;
    fleet.run(HOUR).await;
    fleet.report_processes(NODE, true).await;
    fleet.run(10).await;
    fleet.controllers.pop();
    // The leader changes during a request.
    let state = navarch_proto::fleet::act::State::Sent.into();
    let sent = navarch_proto::fleet::RecordAct {
        instance_id: "i1".to_owned(),
        state,
        ..Default::default()
    };
    fleet.world.accept(Kind::RecordAct(sent));
    fleet.report(NODE, vec![]).await;
    fleet.world.cloud().take_calls();
    fleet.world.cloud().script_lookups([Some(MachineState::Running); 60]);
    refuse_terminations(&mut fleet);
    for _ in 0..12 {
        fleet.run(10).await;
    }
    assert_eq!(fleet.instance_state(NODE), InstanceState::Terminating);
    fleet.run(10).await;
    fleet.run(10).await;
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running);
    let calls = fleet.world.cloud().take_calls();
    assert!(
        !calls.iter().any(|call| matches!(call, Call::Terminate(id) if id == NODE)),
        "{calls:?}"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn time_for_a_fault_outlasts_the_operations_of_a_node_that_is_lost_and_found() {
    let mut fleet = Fixture::new().await;
    fleet.use_webhook();
    fleet.event(NODE, xid(79, "reboot", "")).await;
    fleet.run(3_000).await;
    fleet.lose(NODE).await;
    fleet.run(180).await;
    fleet.find(NODE).await;
    assert_eq!(fleet.progress(NODE), "fault drain running");
    assert!((410..=420).contains(&fleet.deadline(NODE).unwrap()), "{:?}", fleet.deadline(NODE));
}

#[rstest]
#[case::pause(|fleet: &Fixture| {
    fleet.world.accept(Kind::PausePool(PausePool { pool: "a".into(), paused: true, ..Default::default() }));
}, "fault terminate waiting")]
#[case::cordon(|fleet: &Fixture| fleet.cordon(NODE, 0), "fault drain waiting")]
#[tokio::test(flavor = "current_thread")]
async fn refused_termination_is_withdrawn_and_not_repeated(
    #[case] stop: fn(&Fixture),
    #[case] expected: &str,
) {
    let mut fleet = with_witness(|_| {}).await;
    refuse_terminations(&mut fleet);
    fleet.event(NODE, xid(79, "replace", "")).await;
    fleet.run(600).await;
    fleet.boot_requested().await;
    for _ in 0..2 {
        fleet.report_processes(NODE, false).await;
    }
    assert_eq!(fleet.instance_state(NODE), InstanceState::Terminating);
    fleet.world.cloud().take_calls();
    stop(&fleet);
    fleet.run(60).await;
    assert_eq!(
        (fleet.instance_state(NODE), fleet.progress(NODE).as_str()),
        (InstanceState::Running, expected)
    );
    assert!(
        !fleet.world.cloud().take_calls().iter().any(|call| matches!(call, Call::Terminate(..)))
    );
    assert_eq!(fleet.quarantined(), [""; 0]);
}

#[rstest]
#[case::confirmed(Some(MachineState::Running), "unreachable restart running")]
#[case::unconfirmed(None, "unreachable drain running")]
#[tokio::test(flavor = "current_thread")]
async fn lost_machine_waits_for_no_job_if_its_provider_confirms_that_it_is_off(
    #[case] answer: Option<MachineState>,
    #[case] expected: &str,
) {
    let mut fleet = with_witness(|_| {}).await;
    let providers = Arc::clone(&fleet.world.providers);
    fleet
        .controllers
        .insert(0, Box::new(Power { providers, schedulers: fleet.schedulers.clone() }));
    fleet.world.cloud().offer_restarts();
    fleet.world.cloud().script_lookups([answer; 30]);
    fleet.report_processes(NODE, true).await;
    fleet.world.cloud().stop(NODE);
    fleet.lose(NODE).await;
    fleet.run(5).await;
    assert_eq!(fleet.progress(NODE), expected);
}

#[tokio::test(flavor = "current_thread")]
async fn node_stays_cordoned_if_a_host_repair_without_a_clear_answer_is_canceled() {
    let mut fleet = Fixture::with(|pool| pool.repair = vec!["repair-host".to_owned()]).await;
    fleet.world.cloud().answer_host_repair(Err(ProviderError::Ambiguous("503".to_owned())));
    request(&fleet, "repair-host");
    fleet.run(1).await;
    fleet.finish_drain(NODE).await;
    let operation_id = fleet.operation(NODE).filter(|one| one.attempts == 1).unwrap().id.0;
    let cancel = navarch_proto::fleet::CancelOperation {
        operation_id,
        by_operator: true,
        ..Default::default()
    };
    fleet.world.accept(Kind::CancelOperation(cancel));
    fleet.run(1).await;
    assert!(fleet.world.node(NODE).operator_hold().is_some());
}

#[tokio::test(flavor = "current_thread")]
async fn host_repair_does_not_clear_a_fault_of_the_new_boot() {
    let mut fleet =
        Fixture::with(|pool| pool.repair = vec!["repair-host".to_owned(), "replace".to_owned()])
            .await;
    fleet.world.cloud().answer_host_repair(Ok(Restart::Begun));
    fleet.event(NODE, xid(79, "reboot", "")).await;
    fleet.finish_drain(NODE).await;
    assert_eq!(fleet.progress(NODE), "fault repair-host running");
    fleet.run(HOUR / 2).await;
    fleet.register(NODE, "boot-2");
    fleet.event(NODE, xid(79, "reboot", "")).await;
    fleet.report(NODE, vec![]).await;
    assert_eq!(fleet.progress(NODE), "fault launch-replacement running");
}

fn remedy(fleet: &Fixture) -> Option<Remedy> {
    let state = fleet.world.fleet();
    decide(&mut state.gate(LogTime::from_ms(fleet.world.now_ms())), &fleet.world.node(NODE), None)
        .wait()
        .and_then(|wait| wait.remedy)
}

/// Does what the remedy's command does, and checks that the obstacle goes and no fault is cleared.
async fn follow(fleet: &mut Fixture, command: &str) {
    let (advice, faults) = (remedy(fleet).unwrap(), fleet.world.node(NODE).faults().count());
    assert_eq!(advice.command(), command);
    match advice {
        Remedy::EndMaintenance(node) => end_cordon(fleet, node.as_str()),
        Remedy::Retry(id) => {
            drop(fleet.world.accept(Kind::RetryOperation(RetryOperation { operation_id: id.0 })))
        }
    }
    fleet.run(1).await;
    assert_eq!((remedy(fleet), fleet.world.node(NODE).faults().count()), (None, faults));
}

#[tokio::test(flavor = "current_thread")]
async fn every_remedy_removes_its_obstacle_and_clears_no_fault() {
    let mut fleet = Fixture::new().await;
    fleet.cordon(NODE, 0);
    fleet.lose(NODE).await;
    follow(&mut fleet, "navarch uncordon m-i1").await;
    fleet.find(NODE).await;
    assert_eq!(fleet.status(NODE), NodeStatus::Active);

    fleet.cordon(NODE, 0);
    fleet.event(NODE, xid(79, "reboot", "")).await;
    follow(&mut fleet, "navarch uncordon m-i1").await;
    fleet.finish_drain(NODE).await;
    fleet.answer(NODE, "reboot", "not run").await;
    let id = fleet.operation(NODE).unwrap().id;
    follow(&mut fleet, &format!("navarch operation retry {id}")).await;
    assert_eq!(fleet.progress(NODE), "fault reboot running");
}

#[tokio::test(flavor = "current_thread")]
async fn scale_down_waits_for_a_broken_machine_instead_of_removing_an_idle_one() {
    let mut fleet = with_witness(|_| {}).await;
    fail(&mut fleet, true).await;
    fleet.scale(4);
    fleet.report_processes(NODE, true).await;
    for healthy in ["m-i2", "m-i3", "m-i4", "m-i5"] {
        assert_eq!(fleet.progress(healthy), "none", "{healthy}");
    }
    assert_eq!(fleet.instance_state(NODE), InstanceState::Running, "it still has a process");
    for _ in 0..3 {
        fleet.report_processes(NODE, false).await;
    }
    assert_eq!(fleet.instance_state(NODE), InstanceState::Terminating);
}
