//! Tests that the provisioner launches no machine twice, and none that is no longer needed.

use navarch_proto::fleet::{FailureKind, PausePool, ScalePool};
use navarch_provider::{MachineState, labels};

use super::*;
use crate::{
    instance::orphan::orphans::Orphans,
    testing::{Call, LaunchResponse, TestFleet, machine, pool, spec},
};

fn scale(target: u32) -> Kind {
    Kind::ScalePool(ScalePool { pool: "a".to_owned(), target, ..ScalePool::default() })
}

fn launches(world: &TestFleet) -> usize {
    world.cloud().take_calls().iter().filter(|call| matches!(call, Call::Order(_))).count()
}

fn refused(error: fn(String) -> ProviderError) -> LaunchResponse {
    LaunchResponse::Refused(error("scripted".to_owned()))
}

/// Spawns a task that runs the provisioner once per second. A separate task is needed because each
/// run waits for slow provider calls.
fn spawn(world: &TestFleet) -> tokio::task::JoinHandle<()> {
    let (leader, clock) = (world.leader(NAME), world.store.clock().clone());
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    tokio::spawn(async move {
        loop {
            provisioner.reconcile(&leader).await;
            clock.sleep(BUSY_PERIOD).await;
        }
    })
}

#[tokio::test(flavor = "current_thread")]
async fn queued_launch_requests_are_not_sent_after_scale_down_or_pause() {
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    // Requests queue either at the concurrency limit or at the rate limit, so both are tested.
    for (concurrent, per_second) in [(4, 1_000), (32, 4)] {
        for correction in [scale(20), Kind::PausePool(pause.clone())] {
            let mut spec = spec(vec![pool("a", 0, 200)]);
            let cloud = &mut spec.providers[0];
            (cloud.max_concurrent_calls, cloud.max_calls_per_second) = (concurrent, per_second);
            let world = TestFleet::with_spec(spec);
            let latency = Duration::from_secs(1);
            world.cloud().script_launches((0..200).map(|_| LaunchResponse::Late(latency)));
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
            assert_eq!(
                launches(&world),
                0,
                "{concurrent} concurrent calls, {per_second} per second"
            );
            let counts = world.fleet().pool_counts("a");
            assert_eq!((counts.provisioning, counts.size() as usize), (0, sent));
            running.abort();
        }
    }
}

#[tokio::test(flavor = "current_thread")]
async fn rate_limited_launch_request_is_withdrawn_after_scale_down() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.advance(1).await;
    let retry_after = Duration::from_secs(5);
    let limited = ProviderError::RateLimited { message: "slow down".to_owned(), retry_after };
    world.cloud().script_launches([LaunchResponse::Refused(limited)]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    world.accept(scale(1));
    world.reconcile(&mut provisioner);
    assert_eq!(launches(&world), 1);
    world.accept(scale(0));
    world.advance(10).await;
    world.reconcile(&mut provisioner);
    assert_eq!((launches(&world), world.fleet().pool_counts("a").size()), (0, 0));
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_looks_up_surplus_pending_launches_at_the_provider_instead_of_resending() {
    let mut world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.accept(scale(3));
    for id in ["i1", "i2", "i3"] {
        world.order(id, "a");
    }
    world.accept(scale(1));
    world.new_session();
    let unresolved = UnresolvedLaunches::default();
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), unresolved.clone());
    let mut orphans = Orphans::new(
        Arc::clone(&world.liveness),
        Arc::clone(&world.providers),
        unresolved,
        Default::default(),
        Default::default(),
    );
    // The previous leader had sent the launch request for `i2`, but not the request for `i3`.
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
async fn provider_is_searched_for_the_machine_if_it_refuses_the_retry_of_an_unconfirmed_launch() {
    for refusal in [ProviderError::Quota, ProviderError::Capacity, ProviderError::Invalid] {
        for (is_listed, expected) in [
            (Some(true), InstanceState::PendingRegistration),
            (Some(false), InstanceState::Failed),
            (None, InstanceState::Provisioning),
        ] {
            let world = TestFleet::new(vec![pool("a", 1, 1)]);
            world.advance(1).await;
            world.order("i1", "a");
            world.cloud().script_launches([refused(ProviderError::Ambiguous), refused(refusal)]);
            if let Some(is_listed) = is_listed {
                let id = if is_listed { "i1" } else { "another" };
                let labels = [(labels::INSTANCE.to_owned(), id.to_owned())].into();
                let listed = Machine { labels, ..machine("m-1", MachineState::Running) };
                world.cloud().list_from_now(vec![listed]);
            }
            let mut provisioner =
                Provisioner::new(Arc::clone(&world.providers), Default::default());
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
async fn unconfirmed_launch_is_not_marked_failed_while_the_providers_machine_list_may_lag() {
    let world = TestFleet::new(vec![pool("a", 1, 1)]);
    world.advance(1).await;
    world.order("i1", "a");
    world.cloud().set_listing_lag(Duration::from_secs(60));
    world.cloud().list_from_now(Vec::new());
    let errors = [ProviderError::Ambiguous, ProviderError::Quota, ProviderError::Quota];
    world.cloud().script_launches(errors.map(refused));
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    for (seconds, expected) in [(0, "provisioning"), (55, "provisioning"), (5, "failed")] {
        world.advance(seconds).await;
        world.reconcile(&mut provisioner);
        assert_eq!(
            (launches(&world), world.instance("i1").state.to_string()),
            (1, expected.to_owned())
        );
    }
}

#[tokio::test(flavor = "current_thread")]
async fn listing_lag_counts_from_the_last_attempt_that_may_have_launched_a_machine() {
    let world = TestFleet::new(vec![pool("a", 1, 1)]);
    world.advance(1).await;
    world.order("i1", "a");
    world.cloud().set_listing_lag(Duration::from_secs(60));
    world.cloud().list_from_now(Vec::new());
    world.cloud().script_launches((0..2).map(|_| refused(ProviderError::Ambiguous)));
    world.cloud().script_launches((0..2).map(|_| refused(ProviderError::Quota)));
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    for (seconds, is_live) in [(0, true), (100, true), (30, true), (35, false)] {
        world.advance(seconds).await;
        world.reconcile(&mut provisioner);
        assert_eq!((launches(&world), world.instance("i1").is_live()), (1, is_live), "{seconds}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn launch_is_not_abandoned_until_the_machine_of_its_last_retry_would_be_listed() {
    let world = TestFleet::new(vec![pool("a", 1, 1)]);
    world.advance(1).await;
    world.order("i1", "a");
    world.cloud().list_from_now(Vec::new());
    world.cloud().script_launches((0..2).map(|_| refused(ProviderError::Ambiguous)));
    let unresolved = UnresolvedLaunches::default();
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), unresolved.clone());
    let mut orphans = Orphans::new(
        Arc::clone(&world.liveness),
        Arc::clone(&world.providers),
        unresolved,
        Default::default(),
        Default::default(),
    );
    world.reconcile(&mut provisioner);
    world.advance(400).await;
    world.reconcile(&mut orphans);
    world.advance(60).await;
    world.reconcile(&mut provisioner);
    let pause = PausePool { pool: "a".to_owned(), paused: true, ..PausePool::default() };
    world.accept(Kind::PausePool(pause));
    for (seconds, expected) in [(10, InstanceState::Provisioning), (70, InstanceState::Failed)] {
        world.advance(seconds).await;
        world.reconcile(&mut provisioner);
        world.reconcile(&mut orphans);
        assert_eq!(world.instance("i1").state, expected);
    }
}
