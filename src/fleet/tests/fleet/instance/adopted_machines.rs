//! Tests of machines that may already be running jobs when Navarch records them: machines that an
//! operator adopts, and machines found after a restore.

use navarch_fleet::{FleetState, HIGHEST_LEVEL, InstanceState, LogTime, required_level};
use navarch_proto::{
    api::{HealthStatus, NodeStatus},
    fleet::{
        AdoptMachine, BeginAdoption, DeclareLost, DrainNode, EndAdoption, FailureKind, FleetSpec,
        PausePool, PoolSpec, RecordBoot, ScalePool, proposal::Kind,
    },
};

use super::lifecycle::{fail, fail_for_node, running, state_of};
use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, pool_spec, provider_spec, register_plain,
    verdict,
};

/// Builds a fleet at `level` whose pool `a` has `target` and the running machines `m0`, `m1`, ...
fn fleet_of(level: u32, pool: PoolSpec, target: u32, machines: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    let providers = vec![provider_spec("cloud"), provider_spec("twin")];
    fleet.accept(apply_spec(FleetSpec { providers, pools: vec![pool], ..FleetSpec::default() }));
    fleet.accept(scale(machines));
    for number in 0..machines {
        running(&mut fleet, &format!("i{number}"), &format!("m{number}"));
    }
    fleet.accept(scale(target));
    fleet
}

fn scale(target: u32) -> Kind {
    Kind::ScalePool(ScalePool { pool: "a".to_owned(), target, ..ScalePool::default() })
}

fn with_preflight() -> PoolSpec {
    PoolSpec { preflight: "burn-in".to_owned(), ..pool_spec("a", 0, 4) }
}

fn machine(provider_ref: &str) -> AdoptMachine {
    AdoptMachine {
        instance_id: format!("i-{provider_ref}"),
        pool: "a".to_owned(),
        provider: "cloud".to_owned(),
        provider_ref: provider_ref.to_owned(),
        by_operator: true,
        ..AdoptMachine::default()
    }
}

fn adopt(provider_ref: &str) -> Kind {
    Kind::AdoptMachine(machine(provider_ref))
}

/// Asserts that both the pre-check and apply reject the adoption, and that the pool is unchanged.
fn assert_refused(fleet: &mut Fleet, proposal: AdoptMachine, part: &str) {
    let pool = |fleet: &Fleet| (fleet.state.pool("a").cloned(), fleet.state.instances().count());
    let before = pool(fleet);
    let checked = fleet.state.check_adoption(&proposal).unwrap_err();
    assert!(checked.message.contains(part), "{part}: {}", checked.message);
    assert_eq!(fleet.rejection(Kind::AdoptMachine(proposal)), checked);
    assert_eq!(pool(fleet), before, "{part}");
}

#[test]
fn importing_a_machine_raises_the_pools_target_size_only_if_the_pool_would_exceed_it() {
    // Each case lists the pool's spares, target and machines, and its expected target after
    // adoption.
    let table =
        [(0, 0, 0, 1), (0, 2, 2, 3), (0, 3, 1, 3), (1, 2, 3, 3), (1, 2, 2, 3), (2, 2, 1, 2)];
    for row @ (spares, target, machines, expected) in table {
        let mut fleet =
            fleet_of(HIGHEST_LEVEL, PoolSpec { spares, ..pool_spec("a", 0, 4) }, target, machines);
        let missing = |fleet: &Fleet| {
            let wanted = fleet.state.wanted_size(fleet.state.pool("a").unwrap());
            i64::from(wanted) - i64::from(fleet.state.pool_counts("a").size())
        };
        let before = missing(&fleet);
        fleet.accept(register_plain("own"));
        fleet.accept(adopt("own"));
        assert_eq!(fleet.state.pool("a").unwrap().target, expected, "{row:?}");
        assert!((0..=before).contains(&missing(&fleet)), "{row:?}");
        assert_eq!(state_of(&fleet, "i-own"), InstanceState::Running, "{row:?}");
        assert_eq!(fleet.status("own"), NodeStatus::Active, "{row:?}");
        fleet.check_indexes();
    }
}

#[test]
fn importing_a_machine_starts_the_scale_down_cooldown_and_does_not_resume_a_paused_pool() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), 1, 1);
    let (pool, hold_until_ms) = ("a".to_owned(), fleet.now_ms + 9_000);
    let hold = ScalePool { pool: pool.clone(), target: 1, hold_until_ms, ..ScalePool::default() };
    fleet.accept(Kind::ScalePool(hold));
    fleet.accept(Kind::PausePool(PausePool { pool, paused: true, ..PausePool::default() }));
    fleet.accept(register_plain("own"));
    fleet.accept(adopt("own"));
    let pool = fleet.state.pool("a").unwrap();
    assert_eq!((pool.target, pool.paused), (2, true));
    assert_eq!(pool.hold_until, Some(LogTime::from_ms(hold_until_ms)));
    let down = Some(LogTime::from_ms(fleet.now_ms + 300_000));
    assert_eq!((pool.cooldown.up, pool.cooldown.down), (None, down));
}

#[test]
fn operator_can_import_an_existing_machine_only_from_feature_level_2() {
    assert_eq!(required_level(&adopt("own")), 2);
    let mut fleet = fleet_of(1, pool_spec("a", 0, 4), 0, 0);
    fleet.accept(register_plain("own"));
    assert_refused(&mut fleet, machine("own"), "navarch replica level --raise");
}

#[test]
fn full_pool_refuses_to_import_an_existing_machine() {
    for ((target, machines), part) in
        [((4, 4), "pool a is full"), ((1, 2), "wait for the scale-down")]
    {
        let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), target, machines);
        fleet.accept(register_plain("own"));
        assert_refused(&mut fleet, machine("own"), part);
    }
}

#[test]
fn machine_import_is_refused_if_machine_is_already_an_instance_of_any_provider() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), 2, 1);
    fleet.accept(launch_request("booting", "a"));
    fleet.accept(launch_result("booting", "m9"));
    for provider in ["cloud", "twin"] {
        for (id, part) in [("m0", "already instance i0"), ("m9", "already instance booting")] {
            let proposal = AdoptMachine { provider: provider.to_owned(), ..machine(id) };
            assert_refused(&mut fleet, proposal, part);
        }
    }
}

#[test]
fn machine_import_is_refused_for_unregistered_lost_unhealthy_or_draining_node() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), 0, 0);
    for node in ["lost", "ill", "draining"] {
        fleet.accept(register_plain(node));
    }
    let node_revision = fleet.state.node("lost").unwrap().revision.0;
    let lost = DeclareLost { node_id: "lost".to_owned(), node_revision, ..DeclareLost::default() };
    fleet.accept(Kind::DeclareLost(lost));
    fleet.accept(Kind::RecordVerdict(verdict(
        "ill",
        HealthStatus::Healthy,
        HealthStatus::Unhealthy,
    )));
    let node_id = "draining".to_owned();
    fleet.accept(Kind::DrainNode(DrainNode { node_id, ..DrainNode::default() }));
    for (node, part) in [
        ("absent", "no agent of absent has registered"),
        ("lost", "is lost"),
        ("ill", "is unhealthy"),
        ("draining", "is draining"),
    ] {
        assert_refused(&mut fleet, machine(node), part);
    }
}

#[test]
fn machine_import_is_refused_if_the_machine_has_a_quarantined_gpu() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), 1, 1);
    fail_for_node(&mut fleet, "i0", FailureKind::NodeUnhealthy);
    fleet.accept(super::lifecycle::terminate("i0"));
    fleet.accept(super::lifecycle::gone("i0"));
    fleet.accept(register_plain("own"));
    assert_refused(&mut fleet, machine("own"), "navarch gpu forgive");
}

#[test]
fn imported_machine_skips_the_preflight_check_and_never_counts_as_a_failed_launch() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, with_preflight(), 0, 0);
    fleet.accept(register_plain("own"));
    fleet.accept(adopt("own"));
    assert_eq!(fleet.status("own"), NodeStatus::Active);
    let mut bytes = Vec::new();
    fleet.state.write_snapshot(&mut bytes).unwrap();
    fleet.state = FleetState::read_snapshot(&mut bytes.as_slice()).unwrap();
    fleet.accept(fail("i-own", FailureKind::Ended));
    assert!(fleet.state.pool("a").unwrap().launch_failures.is_empty());
}

#[test]
fn machines_launched_before_a_restore_skip_the_preflight_check_from_feature_level_2() {
    for (level, expected) in [(1, NodeStatus::Cordoned), (HIGHEST_LEVEL, NodeStatus::Active)] {
        let mut fleet = fleet_of(level, with_preflight(), 4, 0);
        for id in ["early", "late"] {
            fleet.accept(launch_request(id, "a"));
            fleet.accept(launch_result(id, &format!("booting-{id}")));
        }
        let machine_tag = "cluster-1".to_owned();
        fleet.accept(Kind::BeginAdoption(BeginAdoption { machine_tag, ..Default::default() }));
        fleet.accept(Kind::AdoptMachine(AdoptMachine { by_operator: false, ..machine("found") }));
        fleet.accept(register_plain("booting-early"));
        fleet.accept(Kind::EndAdoption(EndAdoption {}));
        fleet.accept(register_plain("booting-late"));
        fleet.accept(register_plain("found"));
        for node in ["booting-early", "booting-late", "found"] {
            assert_eq!(fleet.status(node), expected, "{node} at level {level}");
        }
        running(&mut fleet, "new", "launched");
        assert_eq!(fleet.status("launched"), NodeStatus::Cordoned, "a new machine is checked");
    }
}

#[test]
fn registration_timeout_of_a_booted_machine_restarts_when_recovery_from_a_backup_ends() {
    let mut fleet = fleet_of(HIGHEST_LEVEL, pool_spec("a", 0, 4), 1, 0);
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "m1"));
    fleet.accept(Kind::RecordBoot(RecordBoot { instance_id: "i1".to_owned() }));
    let machine_tag = "cluster-1".to_owned();
    fleet.accept(Kind::BeginAdoption(BeginAdoption { machine_tag, ..Default::default() }));
    fleet.advance(86_400_000);
    fleet.accept(Kind::EndAdoption(EndAdoption {}));
    let booted_at = fleet.state.instance("i1").unwrap().booted_at;
    assert_eq!(booted_at, Some(LogTime::from_ms(fleet.now_ms)));
}
