//! Tests of what delays replacements: the disruption budget, a pause and mass failures.

use super::*;

#[tokio::test(flavor = "current_thread")]
async fn disruption_budget_limits_hourly_and_concurrent_replacements() {
    let world = roomy(20);
    for number in 1..=6 {
        lose(&world, &format!("m-a{number}"));
    }
    assert_eq!(planned(&world), ["order for a1", "order for a2"], "a tenth of 20 an hour");
    assert_eq!(
        held(&world, "a"),
        "disruption budget reached: too many replacements in the last hour"
    );
    for old in ["a1", "a2"] {
        come_up(&world, &replacement_of(&world, old));
    }
    world.reconcile(&mut replacer(&world));
    for old in ["a1", "a2"] {
        let instance_id = old.to_owned();
        let terminate = TerminateInstance { instance_id: old.to_owned(), ..Default::default() };
        world.accept(Kind::TerminateInstance(terminate));
        world.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
    }
    world.advance(3_599).await;
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["order for a3", "order for a4"]);

    let many = PoolSpec { replace_per_hour_percent: 100, ..pool("a", 20, 40) };
    let world = with_machines(vec![many], 20);
    for number in 1..=6 {
        lose(&world, &format!("m-a{number}"));
    }
    assert_eq!(planned(&world).len(), 4, "a fifth of 20 at once");
    assert_eq!(held(&world, "a"), "disruption budget reached: too many machines are unavailable");
}

/// If canceled replacements did not count, a flapping node would cause hundreds of launches a day.
#[tokio::test(flavor = "current_thread")]
async fn canceled_node_replacement_counts_toward_the_hourly_disruption_budget() {
    let world = roomy(3);
    lose(&world, "m-a1");
    world.reconcile(&mut replacer(&world));
    let new = replacement_of(&world, "a1");
    find(&world, "m-a1").await;
    world.reconcile(&mut replacer(&world));
    let instance_id = new;
    world.accept(Kind::FailInstance(FailInstance {
        instance_id,
        kind: FailureKind::LaunchTimeout.into(),
        ..FailInstance::default()
    }));
    world.advance(1).await;
    lose(&world, "m-a1");
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(
        held(&world, "a"),
        "disruption budget reached: too many replacements in the last hour"
    );
}

#[tokio::test(flavor = "current_thread")]
async fn replacements_in_a_mostly_unhealthy_pool_are_blocked_until_an_operator_acts() {
    use navarch_proto::fleet::{BreakerForce, BreakerScope, OverrideBreaker, UncordonNode};

    let world = roomy(10);
    for number in 1..=6 {
        world.report(&format!("m-a{number}"), HEALTHY, UNHEALTHY);
        world.report(&format!("m-a{number}"), HEALTHY, UNKNOWN);
    }
    assert_eq!(planned(&world), [""; 0]);
    assert!(held(&world, "a").contains("uncordon"), "{}", held(&world, "a"));
    let zone = world.fleet().zones().next().expect("the nodes' zone").0.to_string();
    let breakers =
        [(BreakerScope::Fleet, ""), (BreakerScope::Zone, zone.as_str()), (BreakerScope::Pool, "a")];
    let force_all = |force: BreakerForce, duration_ms| {
        for (scope, name) in breakers {
            world.accept(Kind::OverrideBreaker(OverrideBreaker {
                scope: scope.into(),
                name: name.to_owned(),
                force: force.into(),
                duration_ms,
                reason: "a person looks".to_owned(),
                ..OverrideBreaker::default()
            }));
        }
    };
    force_all(BreakerForce::Closed, 60_000);
    assert_eq!(
        planned(&world),
        ["order for a1"],
        "the operator has overridden the hold, but the disruption budget still applies"
    );
    force_all(BreakerForce::None, 0);
    let node_id = "m-a6".to_owned();
    world.accept(Kind::UncordonNode(UncordonNode { node_id, ..UncordonNode::default() }));
    assert_eq!(planned(&world), ["order for a1"]);
    assert_eq!(world.events("replacement"), ["replacement-held"]);
}

#[tokio::test(flavor = "current_thread")]
async fn node_drained_by_operator_is_not_replaced_in_paused_pool() {
    use navarch_proto::fleet::{DrainNode, PausePool};

    let world = running(&["a"]);
    let node_id = "m-a1".to_owned();
    world.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
    world.reconcile(&mut world.drainer());
    world.accept(Kind::PausePool(PausePool {
        pool: "a".to_owned(),
        paused: true,
        ..PausePool::default()
    }));
    lose(&world, "m-a1");
    assert_eq!(planned(&world), [""; 0]);
    assert_eq!(held(&world, "a"), "an operator paused the pool");
}

#[tokio::test(flavor = "current_thread")]
async fn gpu_driver_failure_gets_grace_period_even_if_unhealthy_threshold_is_one_report() {
    let world =
        TestFleet::at_level(1, spec(vec![PoolSpec { unhealthy_after: 1, ..pool("a", 1, 2) }]));
    world.running("a1", "a");
    world.advance(1).await;
    world.accept(Kind::RecordVerdict(navarch_proto::fleet::RecordVerdict {
        node_id: "m-a1".to_owned(),
        verdict: UNHEALTHY.into(),
        checks: UNHEALTHY.into(),
        rule: navarch_fleet::GPU_DRIVER_CHECK.to_owned(),
        policy_revision: world.fleet().policy_revision(),
        node_incarnation: 1,
        ..Default::default()
    }));
    world.advance(599).await;
    assert_eq!(planned(&world), [""; 0]);
    world.advance(1).await;
    assert_eq!(planned(&world), ["order for a1"]);
}
