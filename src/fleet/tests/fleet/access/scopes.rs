//! Tests of the fleet view for callers with a pool-scoped token.

use navarch_fleet::{BreakerKey, LogTime, Scope};
use navarch_proto::fleet::{
    BreakerForce, BreakerScope, CordonNode, CreateToken, DropExpired, FailureKind, ForgiveGpu,
    OverrideBreaker, RejectionCode, proposal::Kind,
};

use crate::{
    harness::{Fleet, launch_request, launch_result, node_request, register},
    instance::lifecycle::{fail, fail_for_node, gone, terminate},
};

fn token(role: i32, pools: &[&str]) -> Kind {
    Kind::CreateToken(CreateToken {
        id: "t".to_owned(),
        name: "t".to_owned(),
        role,
        secret_hash: vec![1; 32].into(),
        pools: pools.iter().map(|name| (*name).to_owned()).collect(),
        ..CreateToken::default()
    })
}

/// Returns a fleet with one node in each of two pools and one standalone node, and a scope for pool
/// `a`.
fn fleet() -> (Fleet, Scope) {
    let mut fleet = Fleet::configured();
    for pool in ["a", "b"] {
        let (instance, machine) = (format!("i-{pool}"), format!("m-{pool}"));
        fleet.accept(launch_request(&instance, pool));
        fleet.accept(launch_result(&instance, &machine));
        let mut request = node_request(&machine, &[]);
        request.gpus.truncate(1);
        request.gpus[0].uuid = format!("g-{pool}");
        fleet.accept(register(request, ""));
    }
    fleet.accept(register(node_request("stray", &[]), ""));
    fleet.accept(token(2, &["a", "a"]));
    let scope = fleet.state.token("t").unwrap().scope.clone();
    (fleet, scope)
}

#[test]
fn pool_scoped_view_of_the_fleet_hides_other_pools() {
    let (fleet, scope) = fleet();
    let within = fleet.state.within(&scope);
    let nodes: Vec<_> = within.nodes().map(|node| node.id.as_str()).collect();
    let instances: Vec<_> = within.instances().map(|one| one.id.as_str()).collect();
    assert_eq!((nodes, instances), (vec!["m-a"], vec!["i-a"]));
    assert_eq!(within.pools().count(), 1);
    assert!(within.pool_spec("b").is_none() && within.pool_spec("a").is_some());
    assert_eq!(within.node_of_instance("i-a").unwrap().id.as_str(), "m-a");
    let whole = fleet.state.within(&Scope::default());
    assert_eq!((whole.node_count(), whole.hash()), (3, fleet.state.hash()));
}

#[test]
fn events_record_their_pool_even_after_the_node_is_deleted() {
    let (mut fleet, scope) = fleet();
    let forget =
        |id: &str| Kind::ForgetNode(navarch_proto::fleet::ForgetNode { node_id: id.to_owned() });
    fleet.accept(register(node_request("rack", &[("pool", "a")]), ""));
    fleet.accept(forget("rack"));
    let seen: Vec<_> = fleet
        .state
        .events_since(0, usize::MAX)
        .filter(|event| scope.has(&event.pool))
        .map(|event| (event.kind.as_str(), event.subject.as_str()))
        .collect();
    assert!(seen.contains(&("node-registered", "node/m-a")), "{seen:?}");
    assert_eq!(seen.last(), Some(&("node-forgotten", "node/rack")));
    assert!(seen.iter().all(|(_, subject)| !subject.ends_with("-b") && *subject != "node/stray"));
}

#[test]
fn pool_scoped_view_hides_commands_of_other_pools_and_reasons_of_shared_circuit_breakers() {
    let (mut fleet, scope) = fleet();
    let cordon = |id: &str, command_id: &str| {
        Kind::CordonNode(CordonNode {
            node_id: id.to_owned(),
            reason: "theirs".to_owned(),
            command_id: command_id.to_owned(),
            ..CordonNode::default()
        })
    };
    fleet.accept(register(node_request("rack", &[("pool", "b")]), "1"));
    fleet.accept(cordon("rack", "c-1"));
    fleet.advance(1_000);
    fleet.accept(register(node_request("rack", &[("pool", "a")]), "2"));
    fleet.accept(cordon("rack", "c-2"));
    let order = OverrideBreaker {
        scope: BreakerScope::Fleet.into(),
        force: BreakerForce::Open.into(),
        duration_ms: 60_000,
        reason: "b is on fire".to_owned(),
        ..OverrideBreaker::default()
    };
    fleet.accept(Kind::OverrideBreaker(order));
    let within = fleet.state.within(&scope);
    let commands = within.commands_of("rack");
    let commands: Vec<_> = commands.iter().map(|command| command.id.as_str()).collect();
    assert_eq!(commands, ["c-2"]);
    let now = LogTime::from_ms(fleet.now_ms);
    let breaker = within.breaker(&BreakerKey::fleet()).unwrap();
    assert!(breaker.is_open(now) && !breaker.reason(now).contains("fire"));
}

#[test]
fn quarantined_gpu_stays_associated_with_its_pool_after_the_instance_record_is_deleted() {
    let (mut fleet, scope) = fleet();
    fail_for_node(&mut fleet, "i-a", FailureKind::NodeUnhealthy);
    fleet.accept(terminate("i-a"));
    fleet.accept(gone("i-a"));
    fleet.advance(25 * 3_600_000);
    fleet.accept(Kind::DropExpired(DropExpired {}));
    assert!(fleet.state.instance("i-a").is_none());
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    let restored = navarch_fleet::FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    let mut elsewhere = Fleet::configured();
    elsewhere.accept(token(2, &["b"]));
    let other = elsewhere.state.token("t").unwrap().scope.clone();
    for state in [&fleet.state, &restored] {
        let seen = |scope| state.within(scope).quarantined_gpus().count();
        assert_eq!((seen(&scope), seen(&other)), (1, 0));
    }
    fleet.accept(Kind::ForgiveGpu(ForgiveGpu { uuid: "g-a".to_owned(), reason: "x".to_owned() }));
    let logged = fleet.state.events_since(0, usize::MAX).last().unwrap();
    assert_eq!((logged.kind.as_str(), logged.pool.as_str()), ("gpu-forgiven", "a"));
}

#[test]
fn pool_scoped_view_hides_launch_backoffs_caused_by_other_pools() {
    let (mut fleet, scope) = fleet();
    for (number, pool) in ["b", "b", "a"].into_iter().enumerate() {
        let id = format!("refused-{number}");
        fleet.accept(launch_request(&id, pool));
        fleet.accept(fail(&id, FailureKind::Capacity));
        let logged: Vec<_> =
            fleet.state.within(&scope).backoffs().map(|one| one.1.failures).collect();
        let expected: &[u32] = if pool == "a" { &[1] } else { &[] };
        assert_eq!(logged, expected, "after {id}");
        fleet.advance(30_000 * (1 << number));
    }
}

#[test]
fn token_is_rejected_if_it_is_a_pool_scoped_admin_token_or_lists_too_many_pools() {
    let mut fleet = Fleet::configured();
    assert_eq!(fleet.reject(token(3, &["a"])), RejectionCode::Invalid);
    let many: Vec<String> =
        (0..=navarch_fleet::limits::MAX_TOKEN_POOLS).map(|one| one.to_string()).collect();
    let many: Vec<&str> = many.iter().map(String::as_str).collect();
    assert_eq!(fleet.reject(token(1, &many)), RejectionCode::Invalid);
    fleet.accept(token(3, &[]));
}
