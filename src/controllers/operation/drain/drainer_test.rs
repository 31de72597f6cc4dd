use navarch_fleet::{EventKind, SchedulingState};
use navarch_proto::fleet::{ApplyFleetSpec, DeclareLost, DrainNode, NotifierSpec};

use super::*;
use crate::testing::{
    TestFleet, pool, spec,
    workloads::{Answer, failed, refused, status},
};

fn world(notifier: &str) -> TestFleet {
    let mut whole = spec(vec![pool("a", 0, 5)]);
    let notifier = NotifierSpec { r#type: notifier.to_owned(), ..crate::testing::webhook() };
    whole.settings.get_or_insert_default().notifier = Some(notifier);
    let world = TestFleet::with_spec(whole);
    world.running("i1", "a");
    world
}

fn drain(world: &TestFleet, deadline_ms: u64) {
    drain_node(world, "m-i1", deadline_ms);
}

fn drain_node(world: &TestFleet, node_id: &str, deadline_ms: u64) {
    world.accept(Kind::DrainNode(DrainNode {
        node_id: node_id.to_owned(),
        reason: "maintenance".to_owned(),
        deadline_ms,
        ..DrainNode::default()
    }));
}

fn finished(world: &TestFleet) -> Option<String> {
    let (fleet, now) = (world.fleet(), LogTime::from_ms(world.now_ms()));
    match world.drainer().step(&fleet, &world.node("m-i1"), now)? {
        Kind::FinishDrain(finish) => Some(finish.reason),
        _ => None,
    }
}

fn state(world: &TestFleet) -> (String, bool, String) {
    let node = world.node("m-i1");
    let accepted = match node.scheduling_state {
        SchedulingState::Draining(drain) => drain.accepted,
        SchedulingState::Active | SchedulingState::Cordoned | SchedulingState::Terminated => false,
    };
    (node.scheduling_state.to_string(), accepted, node.scheduling_reason.to_string())
}

#[tokio::test(flavor = "current_thread")]
async fn drain_finishes_immediately_when_no_workload_scheduler_is_configured() {
    let world = world("noop");
    assert_eq!(finished(&world), None);
    drain(&world, 0);
    let reason =
        "maintenance; no workload system is configured, so the drain has nothing to wait for";
    assert_eq!(finished(&world).as_deref(), Some(reason));
    assert_eq!(world.reconcile(&mut world.drainer()).steps, 1);
    assert_eq!(world.node("m-i1").scheduling_state.to_string(), "drained");
    assert_eq!(finished(&world), None, "once");
    assert_eq!(world.workloads.take_calls(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn deadline_does_not_mark_a_busy_node_as_drained() {
    let world = world("webhook");
    let mut drainer = world.drainer();
    world.workloads.answer_statuses((0..20).map(|_| status(false)));
    drain(&world, world.now_ms() + 10_000);
    for _ in 0..12 {
        world.reconcile(&mut drainer);
        world.advance(5).await;
    }
    assert_eq!(state(&world).0, "draining");
}

#[tokio::test(flavor = "current_thread")]
async fn drained_node_that_gets_work_is_draining_again_without_its_old_deadline() {
    let world = world("webhook");
    let mut drainer = world.drainer();
    world.workloads.answer_statuses([status(true), status(false)]);
    drain(&world, world.now_ms() + 60_000);
    world.reconcile(&mut drainer);
    world.reconcile(&mut drainer);
    assert_eq!(state(&world).0, "drained");
    world.advance(5).await;
    world.reconcile(&mut drainer);
    assert_eq!(state(&world).0, "draining");
    assert_eq!(world.node("m-i1").operator_deadline(), None);
}

#[tokio::test(flavor = "current_thread")]
async fn manual_drain_keeps_waiting_for_the_webhook_when_the_node_is_lost() {
    let world = world("webhook");
    drain(&world, 0);
    let (node_id, node_revision) = ("m-i1".to_owned(), world.node("m-i1").revision.0);
    world.accept(Kind::DeclareLost(DeclareLost { node_id, node_revision, ..Default::default() }));
    assert_eq!(finished(&world), None);
    world.reconcile(&mut world.drainer());
    assert!(!world.workloads.take_calls().is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn removing_the_notifier_from_the_configuration_finishes_pending_drains() {
    let world = world("webhook");
    drain(&world, 0);
    let mut spec = (**world.fleet().spec().unwrap()).clone();
    spec.settings.get_or_insert_default().notifier = None;
    let apply = ApplyFleetSpec { spec: Some(spec), ..ApplyFleetSpec::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    assert!(finished(&world).is_some());
}

#[tokio::test(flavor = "current_thread")]
async fn workload_scheduler_is_notified_of_a_drain_and_then_polled() {
    let world = world("webhook");
    let mut drainer = world.drainer();
    drain(&world, 0);
    world.reconcile(&mut drainer);
    assert_eq!(world.workloads.take_calls(), ["drain m-i1: maintenance"]);
    assert_eq!(state(&world), ("draining".to_owned(), true, "maintenance".to_owned()));
    world.workloads.answer_statuses([status(false), status(true), status(true)]);
    let mut polled_s = Vec::new();
    for second in 0..12 {
        world.reconcile(&mut drainer);
        polled_s.extend(world.workloads.take_calls().iter().map(|_| second));
        world.advance(1).await;
    }
    assert_eq!(polled_s, [0, 5, 10], "work can start on a drained node");
    let reason = "maintenance; the workload system reported the node as drained: as it says";
    assert_eq!(state(&world), ("drained".to_owned(), true, reason.to_owned()));
}

#[tokio::test(flavor = "current_thread")]
async fn node_returns_to_service_when_the_workload_scheduler_refuses_its_drain() {
    let world = world("webhook");
    world.workloads.answer([refused()]);
    drain(&world, 0);
    let report = world.reconcile(&mut world.drainer());
    assert_eq!((report.steps, report.failed), (1, 0));
    let reason = "the workload system refused the drain: 403 Forbidden: job 7 must not move";
    assert_eq!(state(&world), ("active".to_owned(), false, reason.to_owned()));
    world.reconcile(&mut world.drainer());
    assert_eq!(world.workloads.take_calls().len(), 1, "a refused drain must not be notified again");
}

#[tokio::test(flavor = "current_thread")]
async fn workload_schedulers_late_refusal_of_an_earlier_drain_does_not_cancel_a_newer_drain() {
    let world = world("webhook");
    let mut drainer = world.drainer();
    drain(&world, 0);
    let notified = Arc::clone(world.fleet().node("m-i1").unwrap());
    drain(&world, world.now_ms() + 60_000);
    let mut report = Report::default();
    let leader = world.leader(NAME);
    let refusal = Err(NotifyError::Refused("no".to_owned()));
    let call = Call { node: notified, asked_at: LogTime::default(), answer: refusal };
    drainer.conclude(&leader, call, &mut report).await;
    assert_eq!((report.overtaken, report.failed), (1, 0));
    assert_eq!(state(&world).0, "draining");
    // The newer drain gets a separate notification.
    world.reconcile(&mut drainer);
    assert!(state(&world).1);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_drain_notification_is_retried_with_backoff() {
    let world = world("webhook");
    let mut drainer = world.drainer();
    world.workloads.answer((0..9).map(|_| failed()));
    drain(&world, world.now_ms() + 100_000);
    let mut notified_s: Vec<i32> = Vec::new();
    for second in 0..110 {
        let report = world.reconcile(&mut drainer);
        if !world.workloads.take_calls().is_empty() {
            notified_s.push(second);
            assert_eq!(report.failed, 1);
            assert!(report.last_error.contains("node m-i1 will be retried: 503"), "{report:?}");
        }
        world.advance(1).await;
    }
    // The retry delays are 1, 2, 4, 8, 16, 32 and 60 s, plus up to 25% jitter, sampled once per
    // second.
    let pauses: Vec<i32> = notified_s.windows(2).map(|pair| pair[1] - pair[0]).collect();
    for (pause, nominal) in pauses.iter().zip([1, 2, 4, 8, 16, 32]) {
        assert!((nominal..=nominal * 5 / 4 + 1).contains(pause), "{pauses:?}");
    }
    assert_eq!(state(&world), ("draining".to_owned(), false, "maintenance".to_owned()));
}

#[tokio::test(flavor = "current_thread")]
async fn forced_drain_still_sends_a_drain_notification() {
    let world = world("webhook");
    drain(&world, world.now_ms());
    world.reconcile(&mut world.drainer());
    assert_eq!(world.workloads.take_calls(), ["drain m-i1: maintenance"]);
}

#[tokio::test(flavor = "current_thread")]
async fn hung_drain_notification_does_not_block_other_nodes() {
    let world = world("webhook");
    world.running("i2", "a");
    let mut drainer = world.drainer();
    let leader = world.leader(NAME);
    world.workloads.answer([Answer::Late(Duration::from_secs(20))]);
    drain(&world, 0);
    drain_node(&world, "m-i2", 0);
    // The clock advances while the drainer waits for the response about the first node.
    let passes = async {
        for _ in 0..25 {
            drainer.reconcile(&leader).await;
        }
    };
    let time = async {
        for second in 0..25 {
            let is_second = |event: &Arc<navarch_proto::api::FleetEvent>| {
                event.kind == EventKind::NodeDrainAccepted.as_str()
            };
            let accepted: Vec<String> = {
                let fleet = world.fleet();
                let all = fleet.events_since(0, usize::MAX).filter(|one| is_second(one));
                all.map(|event| event.subject.clone()).collect()
            };
            match second {
                0 => {}
                1..20 => assert_eq!(accepted, ["node/m-i2"], "{second} s"),
                _ => {}
            }
            world.advance(1).await;
        }
    };
    futures::join!(passes, time);
    assert!(state(&world).1, "the late answer counts");
    let calls = world.workloads.take_calls();
    let notified = calls.iter().filter(|call| call.as_str() == "drain m-i1: maintenance").count();
    assert_eq!(notified, 1, "{calls:?}");
}

#[tokio::test(flavor = "current_thread")]
async fn leader_without_confirmed_lease_sends_no_drain_notification() {
    let world = world("webhook");
    drain(&world, 0);
    let mut drainer = world.drainer();
    let leader = world.leader(NAME);
    leader.end();
    let report = drainer.reconcile(&leader).await;
    assert!(report.last_error.contains("so the action was skipped"), "{report:?}");
    assert_eq!(world.workloads.take_calls(), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_resumes_drain_in_progress() {
    let mut world = world("webhook");
    world.workloads.answer([failed()]);
    drain(&world, 0);
    world.reconcile(&mut world.drainer());
    world.new_session();
    world.reconcile(&mut world.drainer());
    assert!(state(&world).1);
    world.new_session();
    world.workloads.answer_statuses([status(true)]);
    world.reconcile(&mut world.drainer());
    assert_eq!(state(&world).0, "drained");
}

#[tokio::test(flavor = "current_thread")]
async fn error_of_a_drain_request_is_recorded_for_the_node() {
    let world = world("webhook");
    world.workloads.answer([failed()]);
    drain(&world, 0);
    world.reconcile(&mut world.drainer());
    let waits_for = world.node("m-i1").scheduler.as_ref().map(|one| one.waits_for.to_string());
    assert!(
        waits_for.as_ref().is_some_and(|text| text.contains("the drain request failed")),
        "{waits_for:?}"
    );
}
