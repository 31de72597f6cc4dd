//! The provisioner launches no machine twice, and none that is no longer needed.

use navarch_proto::fleet::{FailureKind, PausePool, ScalePool};
use navarch_provider::{MachineState, labels};

use super::*;
use crate::{
    cleanup::orphans::Orphans,
    testing::{Call, OrderAnswer, TestFleet, machine, pool, spec},
};

fn scale(target: u32) -> Kind {
    Kind::ScalePool(ScalePool { pool: "a".to_owned(), target, ..ScalePool::default() })
}

fn launches(world: &TestFleet) -> usize {
    world.cloud().take_calls().iter().filter(|call| matches!(call, Call::Order(_))).count()
}

fn refused(error: fn(String) -> ProviderError) -> OrderAnswer {
    OrderAnswer::Refused(error("scripted".to_owned()))
}

/// Runs one pass a second, in a task, because a pass waits for slow calls.
fn spawn(world: &TestFleet) -> tokio::task::JoinHandle<()> {
    let (leader, clock) = (world.leader(NAME), world.store.clock().clone());
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers));
    tokio::spawn(async move {
        loop {
            provisioner.reconcile(&leader).await;
            clock.sleep(BUSY_PERIOD).await;
        }
    })
}

#[tokio::test(flavor = "current_thread")]
async fn no_request_is_sent_after_a_scale_down_or_a_pause() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    // The limit is on concurrent calls or on their rate, so requests wait in different places.
    for (concurrent, per_second) in [(4, 1_000), (32, 4)] {
        for correction in [scale(20), Kind::PausePool(pause.clone())] {
            let mut spec = spec(vec![pool("a", 0, 200)]);
            let cloud = &mut spec.providers[0];
            (cloud.max_concurrent_calls, cloud.max_calls_per_second) = (concurrent, per_second);
            let world = TestFleet::with_spec(spec);
            let latency = Duration::from_secs(1);
            world.cloud().answer_orders((0..200).map(|_| OrderAnswer::Late(latency)));
            world.advance(1).await;
            world.accept(scale(200));
            let running = spawn(&world);
            let mut sent = 0;
            while sent < 36 {
                world.advance(1).await;
                sent += launches(&world);
            }
            assert!(world.fleet().pool_counts("a").size() as usize > sent, "some must be waiting");
            world.accept(correction);
            for _ in 0..30 {
                world.advance(1).await;
            }
            assert_eq!(launches(&world), 0, "{concurrent} at once, {per_second} a second");
            let counts = world.fleet().pool_counts("a");
            assert_eq!((counts.provisioning, counts.size() as usize), (0, sent));
            running.abort();
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn a_rate_limited_request_is_withdrawn_after_a_scale_down() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.advance(1).await;
    let retry_after = Duration::from_secs(5);
    let limited = ProviderError::RateLimited { message: "slow down".to_owned(), retry_after };
    world.cloud().answer_orders([OrderAnswer::Refused(limited)]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers));
    world.accept(scale(1));
    world.reconcile(&mut provisioner);
    assert_eq!(launches(&world), 1);
    world.accept(scale(0));
    world.advance(10).await;
    world.reconcile(&mut provisioner);
    assert_eq!((launches(&world), world.fleet().pool_counts("a").size()), (0, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn a_new_leader_settles_unneeded_requests_by_listing() {
    let mut world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.accept(scale(3));
    for id in ["i1", "i2", "i3"] {
        world.order(id, "a");
    }
    world.accept(scale(1));
    world.new_session();
    let unresolved = UnresolvedOrders::default();
    let mut provisioner =
        Provisioner::new(Arc::clone(&world.providers)).telling(unresolved.clone());
    let mut orphans =
        Orphans::new(Arc::clone(&world.liveness), Arc::clone(&world.providers)).told_by(unresolved);
    // The old leader had sent i2, but not i3.
    let listed = |id: &str| {
        let labels = [(labels::CLUSTER, "cluster-1"), (labels::INSTANCE, id)];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        Machine { labels, ..machine(&format!("m-{id}"), MachineState::Provisioning) }
    };
    world.cloud().list_from_now(vec![listed("i1"), listed("i2")]);
    for _ in 0..2 {
        world.reconcile(&mut provisioner);
        world.reconcile(&mut orphans);
        world.advance(70).await;
    }
    assert_eq!(launches(&world), 1, "only i1 is needed");
    let states = ["i1", "i2", "i3"].map(|id| world.instance(id).state.to_string());
    assert_eq!(states, ["pending_registration", "pending_registration", "failed"]);
}

#[tokio::test(flavor = "current_thread")]
async fn a_refusal_after_an_ambiguous_attempt_is_checked_against_a_listing() {
    for refusal in [ProviderError::Quota, ProviderError::Capacity, ProviderError::Invalid] {
        for (is_listed, expected) in [
            (Some(true), InstanceState::PendingRegistration),
            (Some(false), InstanceState::Failed),
            (None, InstanceState::Provisioning),
        ] {
            let world = TestFleet::new(vec![pool("a", 1, 1)]);
            world.advance(1).await;
            world.order("i1", "a");
            world.cloud().answer_orders([refused(ProviderError::Ambiguous), refused(refusal)]);
            if let Some(is_listed) = is_listed {
                let id = if is_listed { "i1" } else { "another" };
                let labels = [(labels::INSTANCE.to_owned(), id.to_owned())].into();
                let listed = Machine { labels, ..machine("m-1", MachineState::Running) };
                world.cloud().list_from_now(vec![listed]);
            }
            let mut provisioner = Provisioner::new(Arc::clone(&world.providers));
            world.reconcile(&mut provisioner);
            world.advance(2).await;
            world.reconcile(&mut provisioner);
            let instance = world.instance("i1");
            assert_eq!((launches(&world), instance.state), (2, expected), "{is_listed:?}");
            let has_failed = instance.failure != FailureKind::Unspecified;
            assert_eq!(has_failed, expected == InstanceState::Failed);
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn an_empty_listing_confirms_a_refusal_only_after_its_lag() {
    let world = TestFleet::new(vec![pool("a", 1, 1)]);
    world.advance(1).await;
    world.order("i1", "a");
    world.cloud().set_listing_lag(Duration::from_secs(60));
    world.cloud().list_from_now(Vec::new());
    let errors = [ProviderError::Ambiguous, ProviderError::Quota, ProviderError::Quota];
    world.cloud().answer_orders(errors.map(refused));
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers));
    for (seconds, expected) in [(0, "provisioning"), (55, "provisioning"), (5, "failed")] {
        world.advance(seconds).await;
        world.reconcile(&mut provisioner);
        assert_eq!(
            (launches(&world), world.instance("i1").state.to_string()),
            (1, expected.to_owned())
        );
    }
}
