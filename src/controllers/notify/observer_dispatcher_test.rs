use std::sync::Mutex;

use navarch_notify::{HealthTransition, InstanceFailure, InstanceObserver, NodeHealthObserver};
use navarch_proto::{
    api::HealthStatus,
    fleet::{ApplyFleetSpec, FailInstance, FailureKind, NotifierSpec, UncordonNode},
};

use super::*;
use crate::testing::{
    TestFleet, pool,
    workloads::{failed, refused},
};

const HEALTHY: HealthStatus = HealthStatus::Healthy;
const UNHEALTHY: HealthStatus = HealthStatus::Unhealthy;
const UNKNOWN: HealthStatus = HealthStatus::Unknown;

/// An observer that records its notifications and returns scripted failures.
#[derive(Default)]
struct RecordingObserver {
    received: Mutex<Vec<(u64, String)>>,
    failures: Mutex<Vec<NotifyError>>,
    panics: bool,
}

impl RecordingObserver {
    fn write(&self, index: u64, text: String) -> Result<(), NotifyError> {
        assert!(!self.panics, "a bug");
        self.received.lock().unwrap().push((index, text));
        self.failures.lock().unwrap().pop().map_or(Ok(()), Err)
    }

    /// Returns the notifications received since the last call.
    fn take(&self) -> Vec<String> {
        self.take_with_indexes().into_iter().map(|(_, text)| text).collect()
    }

    fn take_with_indexes(&self) -> Vec<(u64, String)> {
        std::mem::take(&mut *self.received.lock().unwrap())
    }
}

#[async_trait]
impl NodeHealthObserver for RecordingObserver {
    async fn on_health_transition(&self, one: &HealthTransition) -> Result<(), NotifyError> {
        let HealthTransition { event_index, node_id, from, to, reason, .. } = one;
        self.write(*event_index, format!("{node_id} {from} {to} {reason}").trim().to_owned())
    }
}

#[async_trait]
impl InstanceObserver for RecordingObserver {
    async fn on_stale_instance(&self, one: &InstanceFailure) -> Result<(), NotifyError> {
        let text = format!("stale {} {} {}", one.instance_id, one.pool, one.provider_ref);
        self.write(one.event_index, text)
    }

    async fn on_failed_instance(&self, one: &InstanceFailure) -> Result<(), NotifyError> {
        let text = format!("failed {} {} {}", one.instance_id, one.failure, one.reason);
        self.write(one.event_index, text)
    }
}

fn world() -> TestFleet {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.running("i1", "a");
    world.running("i2", "a");
    world
}

/// Returns a new dispatcher that notifies `recorder`.
fn of(world: &TestFleet, recorder: &Arc<RecordingObserver>) -> ObserverDispatcher {
    let observers = Observers {
        health: vec![Arc::clone(recorder) as _],
        instances: vec![Arc::clone(recorder) as _],
    };
    ObserverDispatcher::new(observers, Arc::clone(&world.notifiers))
}

fn last_index_of(world: &TestFleet, kind: &str) -> u64 {
    let fleet = world.fleet();
    let events = fleet.events_since(0, usize::MAX).filter(|event| event.kind == kind);
    events.map(|event| event.index).max().unwrap()
}

fn with_webhook(world: &TestFleet) {
    let mut spec = (**world.fleet().spec().unwrap()).clone();
    spec.settings.get_or_insert_default().notifier = Some(NotifierSpec {
        r#type: "webhook".to_owned(),
        health_url: "http://health.example".to_owned(),
        ..NotifierSpec::default()
    });
    world.accept(Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec: Some(spec),
        ..ApplyFleetSpec::default()
    }));
}

fn sick(world: &TestFleet, node_id: &str) {
    world.report(node_id, UNHEALTHY, UNKNOWN);
}

fn uncordon(world: &TestFleet, node_id: &str) {
    let node_id = node_id.to_owned();
    world.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
}

fn fail(world: &TestFleet, id: &str, kind: FailureKind) {
    world.accept(Kind::FailInstance(FailInstance {
        instance_id: id.to_owned(),
        kind: kind.into(),
        reason: "so".to_owned(),
        instance_revision: 0,
        ended_ms: 0,
        lacked_capacity: false,
    }));
}

#[tokio::test(flavor = "current_thread")]
async fn each_change_of_node_health_is_delivered_to_an_observer_once() {
    let (world, recorder) = (world(), Arc::<RecordingObserver>::default());
    let mut dispatcher = of(&world, &recorder);
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), [""; 0]);
    world.report("m-i1", HEALTHY, UNKNOWN);
    sick(&world, "m-i2");
    sick(&world, "m-i2");
    uncordon(&world, "m-i2");
    world.reconcile(&mut dispatcher);
    let expected = ["m-i1 unknown healthy", "m-i2 unknown unhealthy", "m-i2 unhealthy unknown"];
    assert_eq!(recorder.take(), expected);
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), [""; 0]);
    assert_eq!(world.fleet().observed_event_index(), world.fleet().last_event_index());
}

#[tokio::test(flavor = "current_thread")]
async fn node_stays_unhealthy_for_observers_until_its_fault_is_cleared() {
    for is_prompt in [true, false] {
        let (world, recorder) = (world(), Arc::<RecordingObserver>::default());
        let mut dispatcher = of(&world, &recorder);
        world.reconcile(&mut dispatcher);
        // Each fault is an event, which the next report does not repeat.
        for events in [HEALTHY, UNHEALTHY, HEALTHY, UNHEALTHY, HEALTHY] {
            world.report("m-i1", HEALTHY, events);
            if is_prompt {
                world.reconcile(&mut dispatcher);
            }
        }
        uncordon(&world, "m-i1");
        world.reconcile(&mut dispatcher);
        let expected = ["m-i1 unknown healthy", "m-i1 healthy unhealthy", "m-i1 unhealthy unknown"];
        assert_eq!(recorder.take(), expected, "prompt: {is_prompt}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn observers_get_separate_callbacks_for_registration_timeouts_and_launch_failures() {
    let (world, recorder) = (world(), Arc::<RecordingObserver>::default());
    let mut dispatcher = of(&world, &recorder);
    world.launched("i3", "a");
    world.order("i4", "a");
    fail(&world, "i3", FailureKind::Stale);
    fail(&world, "i4", FailureKind::Capacity);
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), ["stale i3 a m-i3", "failed i4 capacity so"]);
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_resumes_event_delivery_from_saved_cursor() {
    let (mut world, recorder) = (world(), Arc::<RecordingObserver>::default());
    // The first leader session delivers no events, but saves the delivery cursor that the second
    // session starts from.
    world.reconcile(&mut of(&world, &recorder));
    world.report("m-i1", HEALTHY, UNKNOWN);
    world.new_session();
    world.reconcile(&mut of(&world, &recorder));
    assert_eq!(recorder.take(), ["m-i1 unknown healthy"]);
    world.new_session();
    sick(&world, "m-i1");
    let mut dispatcher = of(&world, &recorder);
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), ["m-i1 healthy unhealthy"]);
    // If a leader delivers an event but cannot save the cursor, the next leader redelivers it with
    // the same index.
    sick(&world, "m-i2");
    world.group.group.fault([navarch_store::LocalFault::Refuse]);
    world.reconcile(&mut dispatcher);
    let first = recorder.take_with_indexes();
    world.new_session();
    world.reconcile(&mut of(&world, &recorder));
    assert_eq!(first, recorder.take_with_indexes());
    assert_eq!(first.len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn failed_event_delivery_to_an_observer_is_retried_before_later_events_are_sent() {
    let (world, recorder) = (world(), Arc::<RecordingObserver>::default());
    let mut dispatcher = of(&world, &recorder);
    recorder.failures.lock().unwrap().push(NotifyError::Failed("busy".to_owned()));
    sick(&world, "m-i1");
    sick(&world, "m-i2");
    let report = world.reconcile(&mut dispatcher);
    assert!(report.last_error.ends_with("to an observer will be retried: busy"), "{report:?}");
    assert_eq!(recorder.take(), ["m-i1 unknown unhealthy"]);
    let observed = world.fleet().observed_event_index();
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), [""; 0], "the retry is not due yet");
    world.advance(2).await;
    world.reconcile(&mut dispatcher);
    assert_eq!(recorder.take(), ["m-i1 unknown unhealthy", "m-i2 unknown unhealthy"]);
    assert!(world.fleet().observed_event_index() > observed);
}

#[tokio::test(flavor = "current_thread")]
async fn event_is_skipped_for_an_observer_that_panics_and_still_delivered_to_the_others() {
    let (world, recorder) = (world(), Arc::<RecordingObserver>::default());
    let broken = Arc::new(RecordingObserver { panics: true, ..RecordingObserver::default() });
    let observers =
        Observers { health: vec![broken, Arc::clone(&recorder) as _], ..Observers::default() };
    let mut dispatcher = ObserverDispatcher::new(observers, Arc::clone(&world.notifiers));
    sick(&world, "m-i1");
    let report = world.reconcile(&mut dispatcher);
    assert!(report.last_error.contains("the observer panicked"), "{report:?}");
    assert_eq!(recorder.take(), ["m-i1 unknown unhealthy"]);
    assert_eq!(world.fleet().observed_event_index(), world.fleet().last_event_index());
}

/// Older replicas cannot read the Raft entry for the delivery cursor, so it is written sparingly.
#[tokio::test(flavor = "current_thread")]
async fn event_delivery_cursor_is_not_saved_when_no_observers_are_configured() {
    let world = world();
    let mut dispatcher =
        ObserverDispatcher::new(Observers::default(), Arc::clone(&world.notifiers));
    sick(&world, "m-i1");
    assert_eq!(world.reconcile(&mut dispatcher), Report::default());
    assert_eq!(world.fleet().observed_event_index(), 0);
}

#[tokio::test(flavor = "current_thread")]
async fn webhook_receives_only_events_after_it_was_configured() {
    let mut world = world();
    let mut dispatcher =
        ObserverDispatcher::new(Observers::default(), Arc::clone(&world.notifiers));
    sick(&world, "m-i1");
    world.reconcile(&mut dispatcher);
    with_webhook(&world);
    sick(&world, "m-i2");
    world.reconcile(&mut dispatcher);
    let received = world.workloads.take_calls();
    let index = last_index_of(&world, "node-health-changed");
    assert_eq!(received, [format!("health {index} m-i2 unknown unhealthy")]);
    world.new_session();
    uncordon(&world, "m-i1");
    let mut next = ObserverDispatcher::new(Observers::default(), Arc::clone(&world.notifiers));
    world.reconcile(&mut next);
    let index = last_index_of(&world, "node-uncordoned");
    assert_eq!(world.workloads.take_calls(), [format!("health {index} m-i1 unhealthy unknown")]);
}

#[tokio::test(flavor = "current_thread")]
async fn webhook_deliveries_are_ordered_per_node_and_independent_across_nodes() {
    let world = world();
    with_webhook(&world);
    let mut dispatcher =
        ObserverDispatcher::new(Observers::default(), Arc::clone(&world.notifiers));
    world.workloads.answer([failed()]);
    sick(&world, "m-i1");
    uncordon(&world, "m-i1");
    sick(&world, "m-i2");
    let words = |calls: Vec<String>| -> Vec<String> {
        let word = |call: &String| call.splitn(3, ' ').last().unwrap().to_owned();
        calls.iter().map(word).collect()
    };
    world.reconcile(&mut dispatcher);
    let calls = words(world.workloads.take_calls());
    assert_eq!(calls, ["m-i1 unknown unhealthy", "m-i2 unknown unhealthy"]);
    let observed = world.fleet().observed_event_index();
    assert!(
        observed < world.fleet().last_event_index(),
        "the first event has not been delivered yet"
    );
    world.advance(2).await;
    // A refused delivery is not retried.
    world.workloads.answer([refused()]);
    let report = world.reconcile(&mut dispatcher);
    assert!(report.last_error.contains("was skipped for an observer: refused: 403"));
    let calls = words(world.workloads.take_calls());
    assert_eq!(calls, ["m-i1 unknown unhealthy", "m-i1 unhealthy unknown"]);
    assert_eq!(world.fleet().observed_event_index(), world.fleet().last_event_index());
}

#[tokio::test(flavor = "current_thread")]
async fn hung_observer_call_times_out_after_30_seconds() {
    struct Hangs;
    #[async_trait]
    impl NodeHealthObserver for Hangs {
        async fn on_health_transition(&self, _: &HealthTransition) -> Result<(), NotifyError> {
            std::future::pending().await
        }
    }
    let world = world();
    let observers = Observers { health: vec![Arc::new(Hangs)], ..Observers::default() };
    let mut dispatcher = ObserverDispatcher::new(observers, Arc::clone(&world.notifiers));
    sick(&world, "m-i1");
    let leader = world.leader(NAME);
    let passes = async {
        loop {
            let report = dispatcher.reconcile(&leader).await;
            if report.failed > 0 {
                return report;
            }
        }
    };
    let (report, ()) = futures::join!(passes, world.advance(31));
    assert!(report.last_error.ends_with("the observer did not answer within 30 s"), "{report:?}");
}
