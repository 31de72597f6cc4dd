use navarch_cluster::ReplicaId;
use navarch_proto::fleet::{FailInstance, FailureKind, PausePool};

use navarch_provider::{MachineState, Termination};

use super::{super::termination_call::termination_status, *};
use crate::testing::{Call, TestFleet, machine, pool};

fn terminating() -> TestFleet {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    let instance_id = "i1".to_owned();
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id,
        ..TerminateInstance::default()
    }));
    world
}

fn state(world: &TestFleet) -> String {
    world.instance("i1").state.to_string()
}

/// Runs the terminator once per second and returns the seconds until the instance is terminated, or
/// `None` after `limit`.
async fn gone_after(world: &TestFleet, limit: u64) -> Option<u64> {
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    for second in 0..=limit {
        world.reconcile(&mut terminator);
        if state(world) == "terminated" {
            return Some(second);
        }
        world.advance(1).await;
    }
    None
}

#[tokio::test(flavor = "current_thread")]
async fn machine_of_failed_instance_is_terminated() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.launched("i1", "a");
    world.order("i2", "a");
    for (id, kind) in [("i1", FailureKind::Stale), ("i2", FailureKind::Capacity)] {
        let (instance_id, kind) = (id.to_owned(), kind.into());
        world.accept(Kind::FailInstance(FailInstance {
            instance_id,
            kind,
            ..FailInstance::default()
        }));
    }
    let report =
        world.reconcile(&mut Terminator::new(Arc::clone(&world.providers), world.schedulers()));
    assert_eq!((report.steps, report.failed), (2, 0));
    let states = world.states("a").into_iter().map(|(_, state)| state);
    assert_eq!(
        states.collect::<Vec<_>>(),
        ["terminated", "failed"],
        "the unconfirmed launch had no machine"
    );
    let (end, check) = (Call::Terminate("m-i1".to_owned()), Call::Get("m-i1".to_owned()));
    assert_eq!(world.cloud().take_calls(), [end, check]);
}

#[tokio::test(flavor = "current_thread")]
async fn termination_is_retried_until_provider_confirms_it() {
    let there = Some(MachineState::Terminating);
    let error = |error: fn(String) -> ProviderError| Err(error("no".to_owned()));
    let table = [
        ("gone", vec![Ok(Termination::Gone)], vec![], 0),
        ("gone at the first check", vec![Ok(Termination::Accepted)], vec![], 0),
        ("present for two checks", vec![], vec![there, there], 10),
        ("an error first", vec![error(ProviderError::Ambiguous)], vec![], 5),
        ("not reached twice", vec![error(ProviderError::Unreachable); 2], vec![], 10),
    ];
    for (what, ends, lookups, seconds) in table {
        let world = terminating();
        world.cloud().script_terminations(ends);
        world.cloud().script_lookups(lookups);
        assert_eq!(gone_after(&world, 60).await, Some(seconds), "{what}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_not_found_at_provider_counts_as_terminated_only_after_a_full_minute() {
    let never = || Ok(Termination::NeverExisted);
    let there = Some(MachineState::Running);
    let table = [
        ("never seen again", vec![never(); 20], vec![None; 20], Some(60)),
        ("a spurious one", vec![never()], vec![None, there], Some(10)),
        (
            "it turns up after 30 s",
            vec![],
            [vec![None; 6], vec![there], vec![None; 13]].concat(),
            Some(95),
        ),
        (
            "terminate reports not found, but the lookup finds it",
            vec![never(); 20],
            vec![there; 20],
            None,
        ),
    ];
    for (what, ends, lookups, seconds) in table {
        let world = terminating();
        world.cloud().script_terminations(ends);
        world.cloud().script_lookups(lookups);
        assert_eq!(gone_after(&world, 95).await, seconds, "{what}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn machine_not_found_at_provider_is_not_terminated_while_it_sends_heartbeats() {
    let world = terminating();
    world.cloud().script_terminations(vec![Ok(Termination::NeverExisted); 99]);
    world.cloud().script_lookups(vec![None; 99]);
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    let mut failed = 0;
    for _ in 0..30 {
        world.heartbeat("m-i1", 0.0);
        failed = world.reconcile(&mut terminator).failed;
        world.advance(10).await;
    }
    assert_eq!((state(&world).as_str(), failed), ("terminating", 1));
    world.advance(30).await;
    world.reconcile(&mut terminator);
    assert_eq!(state(&world), "terminated");
}

#[tokio::test(flavor = "current_thread")]
async fn leader_without_confirmed_lease_terminates_nothing() {
    let world = terminating();
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    world.group.group.cut_off(ReplicaId(1));
    let report = world.reconcile(&mut terminator);
    assert_eq!((report.failed, world.cloud().take_calls()), (1, vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn terminator_handles_new_terminations_before_retries() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    for id in ["i1", "i2", "i3"] {
        world.running(id, "a");
        world.accept(Kind::TerminateInstance(TerminateInstance {
            instance_id: id.to_owned(),
            ..TerminateInstance::default()
        }));
    }
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    let leader = world.leader("terminator");
    let now = leader.store().clock().now() + Duration::from_secs(10);
    for (id, before) in [("i1", 1), ("i2", 2)] {
        let not_before = now - Duration::from_secs(before);
        terminator.attempts.insert(
            id.to_owned(),
            TerminationAttempt { not_before, missing_since: None, running_since: None },
        );
    }
    let due = terminator.due(&world.fleet(), now);
    let order: Vec<_> = due.ids().collect();
    assert_eq!(order, ["i3", "i2", "i1"]);
}

#[tokio::test(flavor = "current_thread")]
async fn new_machine_that_reuses_the_id_of_a_terminated_machine_is_not_terminated() {
    let world = terminating();
    world.order("i2", "a");
    let launched = |key: &str, state| {
        let mut machine = machine("m-i1", state);
        machine.idempotency_key = key.to_owned();
        Some(machine)
    };
    let table = [
        (launched("i1", MachineState::Running), TerminationStatus::Present),
        (launched("i2", MachineState::Running), TerminationStatus::Gone(0)),
        // An unknown idempotency key, as on an adopted machine, does not mean its machine ID was
        // reused.
        (launched("o-1", MachineState::Running), TerminationStatus::Present),
        (launched("i1", MachineState::Terminated), TerminationStatus::Gone(0)),
        (None, TerminationStatus::Missing),
    ];
    for (machine, expected) in table {
        let case = format!("{machine:?}");
        assert_eq!(
            termination_status(&world.fleet(), &world.instance("i1"), machine),
            expected,
            "{case}"
        );
    }
    // The machine's status is checked before each repeated termination request.
    world.cloud().script_lookups(vec![Some(MachineState::Terminating); 2]);
    assert_eq!(gone_after(&world, 60).await, Some(10));
    let ends = world.cloud().take_calls();
    let ends = ends.iter().filter(|call| matches!(call, Call::Terminate(_))).count();
    assert_eq!(ends, 2, "no request may be sent once the machine is gone");
}

#[tokio::test(flavor = "current_thread")]
async fn refused_termination_of_a_machine_without_a_node_waits_for_the_end_of_a_pause() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.launched("i1", "a");
    let (instance_id, kind) = ("i1".to_owned(), FailureKind::Stale.into());
    world.accept(Kind::FailInstance(FailInstance { instance_id, kind, ..Default::default() }));
    let pause = |paused| {
        world.accept(Kind::PausePool(PausePool { pool: "a".into(), paused, ..Default::default() }))
    };
    world.cloud().script_terminations(vec![Err(ProviderError::Unreachable("no".to_owned())); 3]);
    assert_eq!(gone_after(&world, 12).await, None);
    pause(true);
    world.cloud().take_calls();

    assert_eq!(gone_after(&world, 60).await, None);
    assert!(!world.cloud().take_calls().iter().any(|call| matches!(call, Call::Terminate(_))));
    pause(false);
    assert!(gone_after(&world, 60).await.is_some());
}

/// Returns a fleet whose provider has refused to terminate a surplus machine without a node.
async fn refused_surplus() -> (TestFleet, Terminator) {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.launched("i1", "a");
    let terminate = TerminateInstance { instance_id: "i1".to_owned(), ..Default::default() };
    let author = navarch_store::Author::controller("scale-down", world.session);
    navarch_store::testing::propose(&world.store, Kind::TerminateInstance(terminate), &author)
        .unwrap();
    world
        .cloud()
        .script_terminations(vec![Err(ProviderError::Unauthorized("protected".to_owned())); 9]);
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    world.reconcile(&mut terminator);
    world.advance(5).await;
    (world, terminator)
}

#[tokio::test(flavor = "current_thread")]
async fn next_leader_takes_back_a_refused_termination_if_the_pool_needs_the_machine_again() {
    let (mut world, _) = refused_surplus().await;
    let shown = navarch_analysis::termination_wait(&world.fleet(), &world.instance("i1"));
    assert!(shown.ends_with("its last answer was: refused: protected"), "{shown}");
    world.new_session();
    let scale =
        navarch_proto::fleet::ScalePool { pool: "a".to_owned(), target: 1, ..Default::default() };
    world.accept(Kind::ScalePool(scale));
    assert!(!crate::instance::launch::shortage::is_any(&world.fleet()), "no launch in its place");
    let mut terminator = Terminator::new(Arc::clone(&world.providers), world.schedulers());
    world.cloud().take_calls();
    for _ in 0..2 {
        world.reconcile(&mut terminator);
    }
    assert_eq!((&*state(&world), world.cloud().take_calls()), ("pending_registration", vec![]));
}

#[tokio::test(flavor = "current_thread")]
async fn pool_that_needs_a_machine_again_waits_three_minutes_for_an_unclear_termination() {
    let (world, _) = refused_surplus().await;
    let scale = |target| {
        let pool = "a".to_owned();
        world.accept(Kind::ScalePool(navarch_proto::fleet::ScalePool {
            pool,
            target,
            ..Default::default()
        }));
        crate::instance::launch::shortage::is_any(&world.fleet())
    };
    let (instance_id, is_request) = ("i1".to_owned(), true);
    let sent =
        navarch_proto::fleet::RecordAct { instance_id, is_request, ..progress(State::Sent, "") };
    for _ in 0..2 {
        world.advance(600).await;
        world.accept(Kind::RecordAct(sent.clone()));
    }
    world.advance(170).await;
    assert!(!scale(1));
    world.advance(20).await;
    assert!(scale(1));
}

#[tokio::test(flavor = "current_thread")]
async fn termination_without_a_clear_answer_cannot_be_taken_back() {
    let (world, mut terminator) = refused_surplus().await;
    world.cloud().script_lookups([Some(MachineState::Running)]);
    let sent = navarch_proto::fleet::RecordAct {
        instance_id: "i1".to_owned(),
        ..progress(State::Sent, "")
    };
    world.accept(Kind::RecordAct(sent));
    world.reconcile(&mut terminator);
    assert_eq!(world.instance("i1").act().state(), State::Sent, "a later refusal proves nothing");
    let withdraw = WithdrawTermination { instance_id: "i1".to_owned(), ..Default::default() };
    assert_eq!(
        world.reject(Kind::WithdrawTermination(withdraw)),
        navarch_proto::fleet::RejectionCode::Stale
    );
}
