use navarch_fleet::LogTime;
use navarch_proto::fleet::{
    ApplyFleetSpec, FailInstance, FailureKind, PoolProvider, RejectionCode, ScalePool,
    TerminateInstance,
};

use super::*;
use crate::{
    reasons::LONGEST_REASON,
    testing::{TestFleet, pool, pool_provider, spec, words},
};

fn steps(world: &TestFleet) -> Vec<Kind> {
    let fleet = world.fleet();
    let now = LogTime::from_ms(world.now_ms());
    let planner = LaunchPlanner::new(&fleet, &world.providers, now);
    let mut count = 0;
    plan(&planner, || {
        count += 1;
        format!("i-{count}")
    })
}

fn planned(world: &TestFleet) -> Vec<String> {
    words(&steps(world))
}

/// Commits the first planned launch request with the instance ID `id`.
fn commit_launch(world: &TestFleet, id: &str) {
    let Kind::RequestInstance(mut order) = steps(world).remove(0) else {
        panic!("no launch request was planned")
    };
    order.instance_id = id.to_owned();
    world.accept(Kind::RequestInstance(order));
}

fn fail(world: &TestFleet, id: &str, kind: FailureKind) {
    world.accept(Kind::FailInstance(FailInstance {
        instance_id: id.to_owned(),
        kind: kind.into(),
        ..FailInstance::default()
    }));
}

#[tokio::test(flavor = "current_thread")]
async fn requested_and_booting_instances_count_toward_the_pools_target_size() {
    let world = TestFleet::new(vec![pool("a", 4, 8)]);
    assert_eq!(planned(&world), ["order cloud eu"; 4]);
    world.order("i1", "a");
    world.launched("i2", "a");
    world.running("i3", "a");
    assert_eq!(planned(&world), ["order cloud eu"; 1]);
    world.order("i4", "a");
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn launches_never_raise_pool_instance_count_above_max_nodes() {
    let world = TestFleet::new(vec![pool("a", 3, 3)]);
    for id in ["i1", "i2", "i3"] {
        world.running(id, "a");
    }
    let full = || format!("hold a {:?}", LaunchHold::AtMaxNodes.to_string());
    let node = world.node("m-i1");
    world.accept(Kind::DeclareLost(navarch_proto::fleet::DeclareLost {
        node_id: "m-i1".to_owned(),
        node_revision: node.revision.0,
        ..Default::default()
    }));
    fail(&world, "i1", FailureKind::NodeLost);
    assert_eq!(planned(&world), [full()]);
    let instance_id = "i1".to_owned();
    world.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id,
        ..TerminateInstance::default()
    }));
    assert_eq!(planned(&world), [full()]);
    fail(&world, "i2", FailureKind::Vanished);
    assert_eq!(planned(&world), ["order cloud eu".to_owned(), full()]);
}

#[tokio::test(flavor = "current_thread")]
async fn reason_for_blocked_launches_is_recorded_once_and_cleared_when_unblocked() {
    let mut held = pool("a", 1, 2);
    held.providers = vec![pool_provider("unknown")];
    let provider = navarch_proto::fleet::ProviderSpec {
        name: "unknown".to_owned(),
        r#type: "fake".to_owned(),
        ..Default::default()
    };
    let mut whole = spec(vec![held]);
    whole.providers.push(provider);
    let world = TestFleet::with_spec(whole.clone());
    assert_eq!(planned(&world), [r#"hold a "there is no such cloud""#]);
    world.accept(steps(&world).remove(0));
    assert_eq!(planned(&world), [""; 0]);
    // The recorded reason for blocked launches is cleared when launches become possible again.
    whole.pools[0].providers.push(pool_provider("cloud"));
    let apply = ApplyFleetSpec { spec: Some(whole), ..ApplyFleetSpec::default() };
    world.accept(Kind::ApplyFleetSpec(apply));
    assert_eq!(planned(&world), ["order cloud eu", r#"hold a """#]);
    // The reason for blocked launches is also cleared when the pool reaches its target size.
    world.running("i1", "a");
    assert_eq!(planned(&world), [r#"hold a """#]);
    world.accept(steps(&world).remove(0));
    assert_eq!(planned(&world), [""; 0]);
}

#[tokio::test(flavor = "current_thread")]
async fn overlong_reason_for_blocked_launches_is_truncated_and_recorded_only_once() {
    let regions = (0..100).map(|number| format!("region-{number:04}")).collect();
    let provider = PoolProvider { regions, ..pool_provider("cloud") };
    let mut broad = pool("a", 0, 200);
    broad.providers = vec![provider];
    let world = TestFleet::new(vec![broad]);
    world.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target: 1,
        hold_until_ms: 0,
        ..Default::default()
    }));
    for number in 0..100 {
        commit_launch(&world, &format!("i{number:03}"));
        fail(&world, &format!("i{number:03}"), FailureKind::Capacity);
    }
    let Kind::HoldPool(noted) = steps(&world).remove(0) else { panic!("not held") };
    assert_eq!(noted.reason.len(), LONGEST_REASON);
    world.accept(Kind::HoldPool(noted));
    assert_eq!(planned(&world), [""; 0]);
}

/// The backoff must use the current time on the replicated clock, because the time of the last Raft
/// log entry does not advance in an idle fleet.
#[tokio::test(flavor = "current_thread")]
async fn delay_before_the_next_launch_doubles_each_time_the_provider_refuses_a_launch() {
    for kind in [FailureKind::Capacity, FailureKind::Quota, FailureKind::Invalid] {
        let world = TestFleet::new(vec![pool("a", 1, 2)]);
        let held = r#"hold a "cloud cannot launch h100-8x in \"eu\" now""#;
        for (number, pause) in [30, 60, 120, 240, 480, 960, 1_800, 1_800].into_iter().enumerate() {
            let id = format!("i{number}");
            world.order(&id, "a");
            fail(&world, &id, kind);
            assert_eq!(planned(&world), [held], "{kind:?}");
            let order = |id: &str| {
                let Kind::RequestInstance(mut order) = steps_ignoring_pauses(&world) else {
                    panic!("no launch request was planned")
                };
                order.instance_id = id.to_owned();
                Kind::RequestInstance(order)
            };
            assert_eq!(world.reject(order("early")), RejectionCode::Precondition);
            world.advance(pause - 1).await;
            assert_eq!(planned(&world), [held], "{kind:?} {pause} s");
            world.advance(1).await;
            assert_eq!(planned(&world), ["order cloud eu"], "{kind:?} {pause} s");
        }
    }
}

/// Returns the launch request that would be planned if no backoff applied.
fn steps_ignoring_pauses(world: &TestFleet) -> Kind {
    let fleet = world.fleet();
    let now = LogTime::from_ms(u64::MAX);
    let planner = LaunchPlanner::new(&fleet, &world.providers, now);
    plan(&planner, || "i-0".to_owned()).remove(0)
}

#[tokio::test(flavor = "current_thread")]
async fn concurrent_launches_that_the_provider_refuses_count_as_one_failure_for_backoff() {
    let world = TestFleet::new(vec![pool("a", 5, 9)]);
    for number in 0..5 {
        world.order(&format!("i{number}"), "a");
    }
    for number in 0..5 {
        fail(&world, &format!("i{number}"), FailureKind::Capacity);
    }
    world.advance(30).await;
    assert_eq!(planned(&world), ["order cloud eu"; 5]);
}

#[tokio::test(flavor = "current_thread")]
async fn launch_refused_by_a_provider_falls_back_to_its_next_region_then_to_the_next_provider() {
    let mut broad = pool("a", 1, 4);
    let regions = vec!["eu".to_owned(), "us".to_owned()];
    broad.providers = vec![
        PoolProvider { regions, ..pool_provider("cloud") },
        PoolProvider { priority: 1, ..pool_provider("other") },
        PoolProvider { priority: -1, ..pool_provider("broken") },
    ];
    let mut whole = spec(vec![broad]);
    whole.providers.push(navarch_proto::fleet::ProviderSpec {
        name: "broken".to_owned(),
        r#type: "fake".to_owned(),
        ..Default::default()
    });
    let world = TestFleet::with_spec(whole);
    for (id, expected) in
        [("i1", "order cloud eu"), ("i2", "order cloud us"), ("i3", "order other eu")]
    {
        assert_eq!(planned(&world), [expected]);
        commit_launch(&world, id);
        fail(&world, id, FailureKind::Capacity);
    }
    assert_eq!(
        planned(&world),
        [
            r#"hold a "there is no such cloud; cloud cannot launch h100-8x in \"eu\" now; cloud cannot launch h100-8x in \"us\" now; other cannot launch h100-8x in \"eu\" now""#
        ]
    );
}

#[tokio::test(flavor = "current_thread")]
async fn launch_limit_per_reconcile_is_shared_between_pools() {
    let world = TestFleet::new(vec![pool("a", 1_000, 1_000), pool("b", 2, 2)]);
    let planned = steps(&world);
    let of = |name: &str| {
        let named =
            |step: &&Kind| matches!(step, Kind::RequestInstance(order) if order.pool == name);
        planned.iter().filter(named).count()
    };
    assert_eq!((of("a"), of("b")), (LAUNCHES_PER_PASS / 2, 2));
}

#[tokio::test(flavor = "current_thread")]
async fn launch_request_contains_zone_and_identifying_labels() {
    let mut zoned = pool("a", 3, 3);
    zoned.zones = vec!["eu-a".to_owned(), "eu-b".to_owned()];
    zoned.labels.insert("team".to_owned(), "red".to_owned());
    let world = TestFleet::new(vec![zoned]);
    let planned = steps(&world);
    let orders: Vec<_> = planned
        .iter()
        .map(|step| match step {
            Kind::RequestInstance(order) => order,
            other => panic!("{other:?}"),
        })
        .collect();
    let zones: Vec<&str> = orders.iter().map(|order| order.zone.as_str()).collect();
    assert_eq!(zones, ["eu-a", "eu-b", "eu-a"]);
    let body = std::str::from_utf8(&orders[0].request_body).unwrap();
    assert_eq!(
        body,
        r#"{"name":"i-1","instance_type":"h100-8x","region":"eu","zone":"eu-a","ssh_keys":[],"labels":{"navarch.cluster":"cluster-1","navarch.instance":"i-1","navarch.pool":"a","navarch.provider":"cloud","team":"red"},"user_data":""}"#
    );
}

#[tokio::test(flavor = "current_thread")]
async fn launches_go_to_zone_with_fewest_instances() {
    let mut zoned = pool("a", 0, 9);
    zoned.zones = ["eu-a", "eu-b", "eu-c"].map(str::to_owned).to_vec();
    let world = TestFleet::new(vec![zoned]);
    let zones = |world: &TestFleet| -> Vec<String> {
        let planned = steps(world);
        let zone = |step: &Kind| match step {
            Kind::RequestInstance(order) => Some(order.zone.clone()),
            _ => None,
        };
        planned.iter().filter_map(zone).collect()
    };
    let machine = |id: &str, zone: &str| {
        world.order(id, "a");
        world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
            instance_id: id.to_owned(),
            provider_ref: format!("m-{id}"),
            zone: zone.to_owned(),
            ..Default::default()
        }));
    };
    for (id, zone) in [("i1", "eu-a"), ("i2", "eu-a"), ("i3", "eu-c")] {
        machine(id, zone);
    }
    world.accept(Kind::ScalePool(navarch_proto::fleet::ScalePool {
        pool: "a".to_owned(),
        target: 7,
        hold_until_ms: 0,
        ..Default::default()
    }));
    assert_eq!(zones(&world), ["eu-b", "eu-b", "eu-c", "eu-a"]);
}

#[tokio::test(flavor = "current_thread")]
async fn zone_where_the_provider_refused_a_launch_is_tried_last() {
    let mut zoned = pool("a", 2, 9);
    zoned.zones = ["eu-a", "eu-b"].map(str::to_owned).to_vec();
    let world = TestFleet::new(vec![zoned]);
    let zone_of = |world: &TestFleet| match steps(world).into_iter().next() {
        Some(Kind::RequestInstance(order)) => order.zone,
        other => panic!("{other:?}"),
    };
    commit_launch(&world, "i1");
    fail(&world, "i1", FailureKind::Capacity);
    world.advance(31).await;
    assert_eq!(zone_of(&world), "eu-b");
    commit_launch(&world, "i2");
    assert_eq!(zone_of(&world), "eu-b", "eu-b is preferred although it has more instances");
    fail(&world, "i2", FailureKind::Quota);
    world.advance(61).await;
    assert_eq!(zone_of(&world), "eu-a", "both refused");
    commit_launch(&world, "i3");
    world.accept(Kind::RecordPurchase(navarch_proto::fleet::RecordPurchase {
        instance_id: "i3".to_owned(),
        provider_ref: "m-i3".to_owned(),
        zone: "eu-a".to_owned(),
        ..Default::default()
    }));
    assert_eq!(zone_of(&world), "eu-a", "a launch in eu-a has succeeded again");
    world.advance(1_800).await;
    assert_eq!(
        zone_of(&world),
        "eu-b",
        "the refusal has expired, so the zone with fewer instances wins"
    );
}
