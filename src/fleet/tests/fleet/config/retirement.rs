//! Tests of pools and providers that are removed from the configuration while they have instances.

use navarch_fleet::FleetState;
use navarch_proto::fleet::{
    ApplyFleetSpec, BeginAdoption, FailInstance, FailureKind, FleetSpec, PausePool, PoolProvider,
    PoolSpec, RecordTermination, RejectionCode, RemovePool, RemoveProvider, RequestInstance,
    ScalePool, SetPoolTarget, TerminateInstance, proposal::Kind,
};

use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, node_request, pool_spec, provider_spec,
    register, spec,
};

/// The configuration without pool `b`.
fn without_b() -> FleetSpec {
    FleetSpec { pools: vec![pool_spec("a", 1, 3)], ..spec() }
}

fn forced(spec: FleetSpec) -> Kind {
    Kind::ApplyFleetSpec(ApplyFleetSpec {
        spec: Some(spec),
        only_if_unset: false,
        force: true,
        ..Default::default()
    })
}

fn remove(pool: &str) -> Kind {
    Kind::RemovePool(RemovePool { pool: pool.to_owned() })
}

fn remove_provider(provider: &str) -> Kind {
    Kind::RemoveProvider(RemoveProvider { provider: provider.to_owned() })
}

fn pause(paused: bool) -> Kind {
    Kind::PausePool(PausePool { pool: "b".to_owned(), paused, ..PausePool::default() })
}

/// Returns a fleet whose pool `b` has one instance, with node `m1`.
fn with_machine() -> Fleet {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "b"));
    fleet.accept(launch_result("i1", "m1"));
    fleet.accept(register(node_request("m1", &[]), ""));
    fleet
}

/// Returns a fleet whose pool `b` is being removed and still has its instance.
fn retiring() -> Fleet {
    let mut fleet = with_machine();
    fleet.accept(forced(without_b()));
    fleet
}

fn terminate(fleet: &mut Fleet, id: &str) {
    let instance_id = id.to_owned();
    fleet.accept(Kind::TerminateInstance(TerminateInstance {
        instance_id: instance_id.clone(),
        ..TerminateInstance::default()
    }));
    fleet.accept(Kind::RecordTermination(RecordTermination { instance_id, ended_ms: 0 }));
}

#[test]
fn removing_a_nonempty_pool_needs_force_and_waits_for_termination() {
    let mut fleet = with_machine();
    let rejection = fleet.rejection(apply_spec(without_b()));
    for part in ["pool b", "1 instances", "--force"] {
        assert!(rejection.message.contains(part), "{part}: {}", rejection.message);
    }
    let before = fleet.state.last_event_index();
    let revision = fleet.accept(forced(without_b())).revision;
    assert_eq!(fleet.kinds_since(before), ["fleet-spec-applied", "pool-retiring"]);
    let pool = fleet.state.pool("b").unwrap();
    assert_eq!((pool.target, &*pool.reason), (0, "operator removed it from the configuration"));
    assert_eq!(fleet.reject(remove("b")), RejectionCode::Precondition, "pool b is not empty");
    terminate(&mut fleet, "i1");
    let before = fleet.state.last_event_index();
    assert_eq!(fleet.accept(remove("b")).revision, revision + 1);
    assert_eq!(fleet.kinds_since(before), ["pool-removed"]);
    assert!(fleet.state.pool("b").is_none() && fleet.state.pool_spec("b").is_none());
    assert_eq!(fleet.state.spec().unwrap().pools, without_b().pools);
    assert_eq!(fleet.reject(remove("b")), RejectionCode::NotFound);
}

#[test]
fn reapplying_the_configuration_during_pool_removal_changes_nothing() {
    let mut fleet = retiring();
    let before = (fleet.state.spec_revision(), fleet.state.last_event_index());
    for again in [apply_spec(without_b()), forced(without_b())] {
        fleet.accept(again);
        assert_eq!((fleet.state.spec_revision(), fleet.state.last_event_index()), before);
    }
    terminate(&mut fleet, "i1");
    fleet.accept(apply_spec(without_b()));
    assert!(fleet.state.pool("b").is_none(), "an empty pool must be removed immediately");
}

#[test]
fn pool_being_removed_rejects_scaling_and_launches() {
    let mut fleet = retiring();
    let scale =
        ScalePool { pool: "b".to_owned(), target: 0, hold_until_ms: 0, ..Default::default() };
    let decide = SetPoolTarget { pool: "b".to_owned(), ..SetPoolTarget::default() };
    for kind in [Kind::ScalePool(scale), Kind::SetPoolTarget(decide), launch_request("i2", "b")] {
        let rejection = fleet.rejection(kind);
        assert_eq!(rejection.code(), RejectionCode::Precondition);
        let expected = "pool b is being removed and has 1 machines left; to keep the pool, apply a";
        assert!(rejection.message.contains(expected), "{}", rejection.message);
    }
    assert_eq!(fleet.reject(remove("a")), RejectionCode::Precondition, "pool a is not retiring");
}

#[test]
fn adding_a_pool_back_to_the_configuration_cancels_its_removal() {
    let mut fleet = retiring();
    let before = fleet.state.last_event_index();
    let wanted = pool_spec("b", 1, 2);
    let pools = vec![pool_spec("a", 1, 3), wanted.clone()];
    fleet.accept(apply_spec(FleetSpec { pools, ..spec() }));
    assert_eq!(fleet.kinds_since(before), ["fleet-spec-applied", "pool-changed"]);
    let pool = fleet.state.pool("b").unwrap();
    assert_eq!(
        (pool.target, &*pool.reason),
        (1, "operator added the pool back to the configuration")
    );
    assert_eq!(fleet.state.pool_spec("b"), Some(&wanted));
    let scale =
        ScalePool { pool: "b".to_owned(), target: 2, hold_until_ms: 0, ..Default::default() };
    fleet.accept(Kind::ScalePool(scale));
    fleet.accept(launch_request("i2", "b"));
}

#[test]
fn starting_pool_removal_clears_an_existing_pause_but_allows_a_new_pause() {
    let mut fleet = with_machine();
    fleet.accept(pause(true));
    fleet.accept(forced(without_b()));
    assert!(!fleet.state.pool("b").unwrap().paused);
    fleet.accept(pause(true));
    assert!(fleet.state.pool("b").unwrap().paused);
}

#[test]
fn starting_pool_removal_cancels_pending_replacements() {
    let mut fleet = with_machine();
    let Kind::RequestInstance(plain) = launch_request("i2", "b") else { unreachable!() };
    let replaces = "i1".to_owned();
    fleet.accept(Kind::RequestInstance(RequestInstance { replaces, ..plain }));
    assert_eq!(fleet.state.pool_counts("b").size(), 1);
    let before = fleet.state.last_event_index();
    fleet.accept(forced(without_b()));
    assert!(fleet.kinds_since(before).contains(&"replacement-cancelled".to_owned()));
    assert_eq!(fleet.state.pool_counts("b").size(), 2, "each counts");
}

/// Returns a fleet whose pool `b` has one instance on each of two providers.
fn with_two_providers() -> (Fleet, FleetSpec) {
    let mut fleet = Fleet::configured();
    let entry = |name: &str| PoolProvider { name: name.to_owned(), ..PoolProvider::default() };
    let providers = vec![entry("cloud"), entry("spare")];
    let pools = vec![pool_spec("a", 1, 3), PoolSpec { providers, ..pool_spec("b", 0, 2) }];
    let both = vec![provider_spec("cloud"), provider_spec("spare")];
    let whole = FleetSpec { providers: both, pools, ..spec() };
    fleet.accept(apply_spec(whole.clone()));
    fleet.accept(launch_request("i1", "b"));
    fleet.accept(launch_result("i1", "m1"));
    let Kind::RequestInstance(plain) = launch_request("i2", "b") else { unreachable!() };
    let provider = "spare".to_owned();
    fleet.accept(Kind::RequestInstance(RequestInstance { provider, ..plain }));
    fleet.accept(launch_result("i2", "m2"));
    (fleet, whole)
}

#[test]
fn provider_being_removed_is_kept_until_its_instances_are_terminated() {
    let (mut fleet, _) = with_two_providers();
    let before = fleet.state.last_event_index();
    // The new configuration has neither pool `b` nor provider `spare`.
    fleet.accept(forced(without_b()));
    let logged = ["fleet-spec-applied", "provider-retiring", "pool-retiring"];
    assert_eq!(fleet.kinds_since(before), logged);
    let spare = || fleet.state.provider_spec("spare");
    assert!(spare().unwrap().retiring && !fleet.state.provider_spec("cloud").unwrap().retiring);
    assert_eq!(fleet.reject(remove_provider("spare")), RejectionCode::Precondition);
    assert_eq!(
        fleet.reject(remove_provider("cloud")),
        RejectionCode::Precondition,
        "provider cloud is not retiring"
    );
    terminate(&mut fleet, "i2");
    let before = fleet.state.last_event_index();
    fleet.accept(remove_provider("spare"));
    assert_eq!(fleet.kinds_since(before), ["provider-removed"]);
    assert!(fleet.state.provider_spec("spare").is_none());
    assert_eq!(fleet.state.pool_counts("b").occupancy(), 1, "the other machine is still there");
    terminate(&mut fleet, "i1");
    fleet.accept(remove("b"));
}

#[test]
fn provider_with_instances_in_an_active_pool_cannot_be_force_removed() {
    let (mut fleet, whole) = with_two_providers();
    let pools = vec![pool_spec("a", 1, 3), pool_spec("b", 0, 2)];
    let without = FleetSpec { providers: vec![provider_spec("cloud")], pools, ..spec() };
    for (kind, part) in
        [(apply_spec(without.clone()), "--force"), (forced(without.clone()), "pool b")]
    {
        let rejection = fleet.rejection(kind);
        assert!(rejection.message.contains(part), "{}", rejection.message);
        assert!(rejection.message.contains("provider spare has 1"), "{}", rejection.message);
    }
    // A failed instance needs its provider only for termination, so the provider's removal may
    // start.
    let failed = FailInstance {
        instance_id: "i2".to_owned(),
        kind: FailureKind::Stale.into(),
        ..FailInstance::default()
    };
    fleet.accept(Kind::FailInstance(failed));
    fleet.accept(forced(without));
    assert!(fleet.state.provider_spec("spare").unwrap().retiring);
    fleet.accept(apply_spec(whole.clone()));
    assert_eq!(**fleet.state.spec().unwrap(), whole, "the removal is canceled");
}

#[test]
fn configuration_cannot_set_the_internal_pending_removal_flag() {
    let mut fleet = Fleet::configured();
    let mut pools = spec().pools;
    pools[0].retiring = true;
    assert_eq!(fleet.reject(forced(FleetSpec { pools, ..spec() })), RejectionCode::Invalid);
    let mut providers = spec().providers;
    providers[0].retiring = true;
    assert_eq!(fleet.reject(forced(FleetSpec { providers, ..spec() })), RejectionCode::Invalid);
}

/// The pool must remain so that machines missing from the snapshot can be adopted.
#[test]
fn pool_removal_does_not_complete_during_recovery_from_a_backup() {
    let mut fleet = retiring();
    terminate(&mut fleet, "i1");
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    fleet.state = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    assert!(fleet.state.is_retiring("b"));
    fleet.accept(Kind::BeginAdoption(BeginAdoption {
        machine_tag: "tag".to_owned(),
        ..BeginAdoption::default()
    }));
    assert_eq!(fleet.reject(remove("b")), RejectionCode::Precondition);
    fleet.accept(Kind::EndAdoption(navarch_proto::fleet::EndAdoption {}));
    fleet.accept(remove("b"));
}

/// A mistaken URL would leave billed machines untracked at the old cloud.
#[test]
fn changing_the_url_of_a_provider_with_instances_needs_force() {
    let moved = || {
        let mut moved = spec();
        for provider in &mut moved.providers {
            provider.url = "https://elsewhere".to_owned();
        }
        moved
    };
    let mut fleet = with_machine();
    let refused = fleet.rejection(apply_spec(moved()));
    for part in ["provider cloud has 1 instances", "https://elsewhere", "--force"] {
        assert!(refused.message.contains(part), "{part}: {}", refused.message);
    }
    fleet.accept(forced(moved()));
    fleet.accept(forced(spec()));
    terminate(&mut fleet, "i1");
    fleet.accept(apply_spec(moved()));
}
