use navarch_cluster::ReplicaId;
use navarch_proto::fleet::{HoldPool, RecordPurchase, ScalePool};
use navarch_provider::MachineState;
use navarch_store::LocalFault;

use super::*;
use crate::testing::{Call, LaunchResponse, TestFleet, pool, pool_provider, spec};

fn ambiguous() -> LaunchResponse {
    LaunchResponse::Refused(ProviderError::Ambiguous("reset".to_owned()))
}

fn orders(calls: Vec<Call>) -> Vec<Order> {
    let order = |call| match call {
        Call::Order(order) => order,
        other => panic!("{other:?}"),
    };
    calls.into_iter().map(order).collect()
}

fn states(world: &TestFleet) -> Vec<String> {
    world.states("a").into_iter().map(|(_, state)| state).collect()
}

#[tokio::test(flavor = "current_thread")]
async fn provisioner_launches_exactly_one_machine_for_each_instance_that_the_pool_lacks() {
    let world = TestFleet::new(vec![pool("a", 3, 5)]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    let report = world.reconcile(&mut provisioner);
    assert_eq!((report.steps, report.failed), (6, 0), "3 launch requests and 3 recorded launches");
    assert_eq!(states(&world), ["pending_registration"; 3]);
    assert_eq!(world.cloud().take_calls().len(), 3);
    assert_eq!(world.reconcile(&mut provisioner), Report::default());
    assert!(world.cloud().take_calls().is_empty());
}

#[tokio::test(flavor = "current_thread")]
async fn launch_with_unknown_outcome_is_retried_with_the_original_idempotency_key_and_body() {
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.cloud().script_launches((0..9).map(|_| ambiguous()));
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    let mut sent_s = Vec::new();
    let mut sent = Vec::new();
    for second in 0..400 {
        world.reconcile(&mut provisioner);
        for order in orders(world.cloud().take_calls()) {
            sent_s.push(second);
            sent.push(order);
        }
        world.advance(1).await;
        assert_eq!(
            world.fleet().instance_count(),
            1,
            "the pending request must keep its slot without a replacement"
        );
    }
    assert_eq!(sent.len(), 10);
    assert!(sent.iter().all(|order| *order == sent[0]), "same key, same bytes");
    assert!(!sent[0].request_body.is_empty());
    assert_eq!(states(&world), ["pending_registration"]);
    // The retry delays are 1, 2, 4, 8, 16, 32, 60, 60 and 60 s, plus up to 25% jitter, sampled once
    // per second.
    let pauses: Vec<i32> = sent_s.windows(2).map(|pair| pair[1] - pair[0]).collect();
    for (pause, nominal) in pauses.iter().zip([1, 2, 4, 8, 16, 32, 60, 60, 60]) {
        assert!((nominal..=nominal * 5 / 4 + 1).contains(pause), "{pauses:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn new_leader_resends_pending_launch_request_unchanged() {
    let mut world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.cloud().script_launches([ambiguous()]);
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    let first = orders(world.cloud().take_calls());
    world.new_session();
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    assert_eq!(orders(world.cloud().take_calls()), first);
    assert_eq!(states(&world), ["pending_registration"]);
}

#[tokio::test(flavor = "current_thread")]
async fn non_retryable_provider_refusal_fails_the_launch_and_next_launch_gets_a_new_id() {
    let errors = [ProviderError::Capacity, ProviderError::Quota, ProviderError::Invalid];
    for error in errors {
        let world = TestFleet::new(vec![pool("a", 1, 5)]);
        world.advance(1).await;
        world.cloud().script_launches([LaunchResponse::Refused(error("no".to_owned()))]);
        let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
        for second in 0..30 {
            world.reconcile(&mut provisioner);
            assert_eq!(states(&world), ["failed"], "{second} s");
            world.advance(1).await;
        }
        assert_eq!(
            world.events("pool-"),
            ["pool-created", "pool-held"],
            "the hold must be recorded once"
        );
        world.reconcile(&mut provisioner);
        let sent = orders(world.cloud().take_calls());
        assert_eq!(sent.len(), 2);
        assert_ne!(sent[0].instance_id, sent[1].instance_id);
        assert_eq!(world.fleet().pool_counts("a").size(), 1);
        world.reconcile(&mut provisioner);
        assert_eq!(world.events("pool-"), ["pool-created", "pool-held", "pool-released"]);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn launch_falls_back_to_next_provider_on_authorization_or_connection_error() {
    for (error, times) in
        [(ProviderError::Unauthorized as fn(_) -> _, 1), (ProviderError::Unreachable, 2)]
    {
        let mut pool = pool("a", 1, 3);
        pool.providers = ["cloud", "other"].map(pool_provider).to_vec();
        let world = TestFleet::new(vec![pool]);
        world.advance(1).await;
        let refusals = ["cloud", "other"].map(|name| {
            let refused = || LaunchResponse::Refused(error("no such project".to_owned()));
            world.clouds[name].script_launches((0..times).map(|_| refused()));
            format!("{name} cannot launch h100-8x in \"eu\" now: ")
        });
        let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
        let mut held = String::new();
        // The loop allows for two attempts at each of two providers, with five-second delays plus
        // jitter.
        for _ in 0..30 {
            world.reconcile(&mut provisioner);
            world.advance(1).await;
            held = world.fleet().pool("a").unwrap().held_reason.to_string();
            if refusals.iter().all(|refusal| held.contains(refusal)) {
                break;
            }
        }
        for refusal in refusals {
            assert!(held.contains(&refusal) && held.contains("no such project"), "{held}");
        }
        world.advance(30).await;
        world.reconcile(&mut provisioner);
        assert_eq!(world.fleet().pool_counts("a").pending_registration, 1);
    }
}

#[tokio::test(flavor = "current_thread")]
async fn launch_with_unknown_outcome_stays_pending_if_its_retry_is_rejected_as_unauthorized() {
    let world = TestFleet::new(vec![pool("a", 1, 3)]);
    world.advance(1).await;
    let refused = || LaunchResponse::Refused(ProviderError::Unauthorized("key expired".to_owned()));
    world.cloud().script_launches([ambiguous(), refused(), refused()]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    for _ in 0..9 {
        world.reconcile(&mut provisioner);
        assert_eq!(states(&world), ["provisioning"]);
        world.advance(1).await;
    }
    let held = world.fleet().pool("a").unwrap().held_reason.to_string();
    assert_eq!(held, "cloud has not confirmed a launch request: refused: key expired");
    // With maximum jitter, the fourth launch attempt is due in the provisioner's eighth run.
    for _ in 0..8 {
        if states(&world) == ["provisioning"] {
            world.reconcile(&mut provisioner);
            world.advance(1).await;
        }
    }
    assert_eq!(states(&world), ["pending_registration"]);
    world.reconcile(&mut provisioner);
    assert_eq!(&*world.fleet().pool("a").unwrap().held_reason, "");
}

#[tokio::test(flavor = "current_thread")]
async fn launch_retry_waits_for_the_retry_after_delay_from_the_provider() {
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    let retry_after = Duration::from_secs(20);
    let limited = ProviderError::RateLimited { message: "slow".to_owned(), retry_after };
    world.cloud().script_launches([LaunchResponse::Refused(limited)]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    for _ in 0..20 {
        world.reconcile(&mut provisioner);
        world.advance(1).await;
    }
    assert_eq!(world.cloud().take_calls().len(), 1);
    world.advance(6).await;
    world.reconcile(&mut provisioner);
    assert_eq!(world.cloud().take_calls().len(), 1);
}

#[tokio::test(flavor = "current_thread")]
async fn launch_that_returns_terminated_machine_fails_instance() {
    let table = [
        (MachineState::Terminated, "failed", 0),
        (MachineState::Terminating, "failed", 1),
        (MachineState::Running, "pending_registration", 1),
    ];
    for (state, expected, occupancy) in table {
        let world = TestFleet::new(vec![pool("a", 1, 5)]);
        world.cloud().script_launches([LaunchResponse::Launched(state)]);
        let report = world
            .reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
        assert_eq!((states(&world), report.failed), (vec![expected.to_owned()], 0), "{state}");
        assert_eq!(world.fleet().pool_counts("a").occupancy(), occupancy, "{state}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn provisioner_stops_requesting_launches_after_a_raft_write_with_unknown_outcome() {
    let mut spec = spec(vec![pool("a", 100, 200)]);
    for provider in &mut spec.providers {
        (provider.max_calls_per_second, provider.max_concurrent_calls) = (1_000, 1_000);
    }
    let world = TestFleet::with_spec(spec);
    world.group.group.fault([LocalFault::DropAnswer]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    world.reconcile(&mut provisioner);
    assert_eq!(
        world.fleet().instance_count(),
        64,
        "only one batch of concurrent proposals may be submitted"
    );
    world.reconcile(&mut provisioner);
    assert_eq!(states(&world).len(), 100, "no launch may be requested twice");
}

#[tokio::test(flavor = "current_thread")]
async fn launch_with_unknown_outcome_is_not_resent_to_non_idempotent_provider() {
    let mut world = TestFleet::new(vec![pool("a", 2, 5)]);
    world.cloud().disable_idempotency();
    let busy = ProviderError::RateLimited {
        message: "later".to_owned(),
        retry_after: Duration::from_secs(1),
    };
    world.cloud().script_launches([ambiguous(), LaunchResponse::Refused(busy)]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    world.advance(1).await;
    for _ in 0..60 {
        world.reconcile(&mut provisioner);
        world.advance(1).await;
    }
    assert_eq!(
        orders(world.cloud().take_calls()).len(),
        3,
        "only the request that had no effect is resent"
    );
    assert_eq!(states(&world), ["provisioning", "pending_registration"]);
    world.new_session();
    world.advance(60).await;
    world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
    assert!(world.cloud().take_calls().is_empty(), "the previous leader may have sent the request");
}

#[tokio::test(flavor = "current_thread")]
async fn leader_without_confirmed_lease_launches_nothing() {
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.order("i1", "a");
    world.group.group.cut_off(ReplicaId(1));
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    let report = world.reconcile(&mut provisioner);
    assert_eq!((report.failed, world.cloud().take_calls()), (1, vec![]));
    world.group.group.reconnect(ReplicaId(1));
    world.advance(7).await;
    world.reconcile(&mut provisioner);
    assert_eq!(states(&world), ["pending_registration"]);
}

#[tokio::test(flavor = "current_thread")]
async fn hung_provider_does_not_block_launches_at_other_providers() {
    let mut other = pool("b", 1, 40);
    other.providers = vec![crate::testing::pool_provider("other")];
    let world = TestFleet::new(vec![pool("a", 40, 40), other]);
    let late = Duration::from_secs(60);
    world.cloud().script_launches((0..40).map(|_| LaunchResponse::Late(late)));
    let provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    let leader = world.leader(NAME);
    let running = tokio::spawn(async move {
        let mut provisioner = provisioner;
        for _ in 0..12 {
            provisioner.reconcile(&leader).await;
        }
        provisioner.reconcile(&leader).await
    });
    world.advance(1).await;
    assert_eq!(world.cloud().take_calls().len(), 32, "the provider's concurrency limit");
    assert_eq!(world.fleet().pool_counts("b").pending_registration, 1);
    let target = 3;
    let scale = ScalePool { pool: "b".to_owned(), target, hold_until_ms: 0, ..Default::default() };
    world.accept(Kind::ScalePool(scale));
    world.advance(5).await;
    assert_eq!(world.fleet().pool_counts("b").pending_registration, 3);
    world.advance(55).await;
    assert_eq!(world.fleet().pool_counts("a").pending_registration, 32);
    running.abort();
}

#[tokio::test(flavor = "current_thread")]
async fn launch_is_retried_with_backoff_if_the_providers_response_cannot_be_written_to_raft() {
    let world = TestFleet::new(vec![pool("a", 1, 5)]);
    world.order("i1", "a");
    world.group.group.fault([LocalFault::Refuse]);
    let mut provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    assert_eq!(world.reconcile(&mut provisioner).failed, 1);
    world.reconcile(&mut provisioner);
    assert_eq!(world.cloud().take_calls().len(), 1);
    world.advance(2).await;
    world.reconcile(&mut provisioner);
    assert_eq!(states(&world), ["pending_registration"]);
}

#[tokio::test(flavor = "current_thread")]
async fn provisioner_polls_faster_while_launches_are_pending() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    let provisioner = Provisioner::new(Arc::clone(&world.providers), Default::default());
    let period = || provisioner.period(&world.fleet(), world.now_ms());
    assert_eq!(period(), IDLE_PERIOD);
    world.order("i1", "a");
    assert_eq!(period(), BUSY_PERIOD);
    let hold =
        HoldPool { pool: "a".to_owned(), reason: "no capacity".to_owned(), kind: String::new() };
    world.accept(Kind::HoldPool(hold));
    world.accept(Kind::RecordPurchase(RecordPurchase {
        instance_id: "i1".to_owned(),
        provider_ref: "m-i1".to_owned(),
        ..RecordPurchase::default()
    }));
    assert_eq!(period(), IDLE_PERIOD);
    let scale =
        ScalePool { pool: "a".to_owned(), target: 2, hold_until_ms: 0, ..Default::default() };
    world.accept(Kind::ScalePool(scale));
    assert_eq!(period(), BUSY_PERIOD);
}

#[tokio::test(flavor = "current_thread")]
async fn cost_and_availability_strategies_choose_provider_by_its_listed_price_and_capacity() {
    // Each row has the strategy, the price and availability at `cloud` and at `other`, and the
    // expected provider.
    let table = [
        ("cost", (3.0, true), (2.0, true), "other"),
        ("cost", (2.0, true), (3.0, true), "cloud"),
        ("cost", (0.0, true), (9.0, true), "other"),
        ("availability", (1.0, false), (9.0, true), "other"),
        ("availability", (1.0, true), (9.0, true), "cloud"),
        ("priority", (3.0, false), (2.0, true), "cloud"),
    ];
    for (strategy, cloud, other, expected) in table {
        let mut pool = pool("a", 1, 3);
        pool.strategy = strategy.to_owned();
        pool.providers = ["cloud", "other"].map(pool_provider).to_vec();
        let world = TestFleet::new(vec![pool]);
        world.clouds["cloud"].offering(cloud.0, cloud.1);
        world.clouds["other"].offering(other.0, other.1);
        world.reconcile(&mut Provisioner::new(Arc::clone(&world.providers), Default::default()));
        let fleet = world.fleet();
        let ordered: Vec<_> = fleet.instances().map(|one| one.provider.to_string()).collect();
        assert_eq!(ordered, [expected], "{strategy}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn node_that_registers_before_its_launch_is_recorded_gets_the_zone_of_its_machine() {
    let world = TestFleet::new(vec![pool("a", 0, 5)]);
    world.order("i1", "a");
    world.register("m-i1", "", None);
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: "i1".to_owned(),
        provider_ref: "m-i1".to_owned(),
        zone: "eu-2".to_owned(),
        ..Default::default()
    }));
    assert_eq!(&*world.node("m-i1").zone, "eu-2");
}
