//! Tests of adopt mode, which a fleet enters after a restore from a snapshot.

use std::collections::BTreeMap;

use navarch_analysis::forecast;
use navarch_fleet::{FleetState, HIGHEST_LEVEL, InstanceState};
use navarch_proto::fleet::{
    AdoptMachine, BeginAdoption, ClearLost, DeclareLost, EndAdoption, FailInstance, FailureKind,
    RecordOrphan, RecordTermination, RejectionCode, ScalePool, SetPoolTarget, TerminateInstance,
    proposal::Kind,
};

use crate::{
    harness::{Fleet, launch_request, launch_result, node_request, register, register_plain},
    instance::lifecycle::{fail_for_node, running},
};

fn begin() -> Kind {
    Kind::BeginAdoption(BeginAdoption {
        machine_tag: "cluster-1".to_owned(),
        snapshot_index: 7,
        restored_ms: 9,
    })
}

fn end() -> Kind {
    Kind::EndAdoption(EndAdoption {})
}

fn machine(id: &str, pool: &str, provider_ref: &str) -> AdoptMachine {
    AdoptMachine {
        instance_id: id.to_owned(),
        pool: pool.to_owned(),
        provider: "cloud".to_owned(),
        provider_ref: provider_ref.to_owned(),
        region: "eu".to_owned(),
        price_per_hour: 2.5,
        ..AdoptMachine::default()
    }
}

fn adopt(id: &str, pool: &str, provider_ref: &str) -> Kind {
    Kind::AdoptMachine(machine(id, pool, provider_ref))
}

fn terminate(id: &str) -> Kind {
    Kind::TerminateInstance(TerminateInstance {
        instance_id: id.to_owned(),
        ..TerminateInstance::default()
    })
}

fn state_of(fleet: &Fleet, id: &str) -> InstanceState {
    fleet.state.instance(id).unwrap().state
}

/// Returns a restored fleet whose pool `a` has a running, a provisioning and a terminating
/// instance.
fn restored() -> Fleet {
    restored_at(HIGHEST_LEVEL)
}

fn restored_at(level: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    for id in ["i1", "i2", "i3"] {
        fleet.accept(launch_request(id, "a"));
    }
    fleet.accept(launch_result("i1", "m1"));
    fleet.accept(register_plain("m1"));
    fleet.accept(launch_result("i3", "m3"));
    fleet.accept(terminate("i3"));
    fleet.accept(begin());
    fleet
}

/// Returns every proposal that launches, terminates, fails or scales, applicable to [`restored`].
fn mutating_proposals(node_revision: u64) -> BTreeMap<&'static str, Kind> {
    let fail = FailInstance {
        instance_id: "i2".to_owned(),
        kind: FailureKind::Capacity.into(),
        ..FailInstance::default()
    };
    let gone = RecordTermination { instance_id: "i3".to_owned(), ended_ms: 0 };
    let lost = DeclareLost { node_id: "m1".to_owned(), node_revision, ..DeclareLost::default() };
    let orphan = RecordOrphan {
        instance_id: "i9".to_owned(),
        pool: "b".to_owned(),
        provider: "cloud".to_owned(),
        provider_ref: "m9".to_owned(),
        ..RecordOrphan::default()
    };
    let target = SetPoolTarget { pool: "a".to_owned(), target: 2, ..SetPoolTarget::default() };
    BTreeMap::from([
        ("order", launch_request("i9", "b")),
        ("purchase", launch_result("i2", "m2")),
        ("fail", Kind::FailInstance(fail)),
        ("terminate", terminate("i1")),
        ("gone", Kind::RecordTermination(gone)),
        ("lost", Kind::DeclareLost(lost)),
        ("orphan", Kind::RecordOrphan(orphan)),
        ("target", Kind::SetPoolTarget(target)),
    ])
}

#[test]
fn launches_terminations_and_autoscaling_are_rejected_during_recovery_from_a_backup() {
    let mut fleet = restored();
    let revision = fleet.state.node("m1").unwrap().revision.0;
    for (what, kind) in mutating_proposals(revision) {
        let refused = fleet.rejection(kind);
        assert_eq!(refused.code(), RejectionCode::Precondition, "{what}");
        assert!(refused.message.contains("end-adoption"), "{what}: {}", refused.message);
    }
    // During recovery from a backup, agent reports and operator actions are still accepted.
    fleet.accept(register_plain("m8"));
    let seen_ms = fleet.now_ms;
    fleet.accept(Kind::ClearLost(ClearLost { node_id: "m8".to_owned(), seen_ms }));
    fleet.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target: 3,
        hold_until_ms: 0,
        ..Default::default()
    }));
    fleet.accept(end());
    assert!(fleet.state.adoption().is_none());
    for (what, kind) in mutating_proposals(revision) {
        let outcome = fleet.apply(kind).outcome;
        let output = format!("{outcome:?}");
        assert!(!output.contains("adopt mode"), "{what}: {output}");
    }
    fleet.check_indexes();
}

#[test]
fn importing_an_unrecorded_machine_after_a_restore_is_idempotent() {
    let mut fleet = restored();
    // The agent registers before Navarch finds its machine in the provider's machine list.
    fleet.accept(register(node_request("m7", &[("navarch.instance", "i7")]), ""));
    assert!(fleet.state.node("m7").unwrap().instance_id.is_none());
    let before = fleet.state.last_event_index();
    for _ in 0..2 {
        fleet.accept(adopt("i7", "b", "m7"));
    }
    assert_eq!(fleet.kinds_since(before), ["instance-adopted", "node-joined", "instance-running"]);
    assert_eq!(state_of(&fleet, "i7"), InstanceState::Running);
    // This launch request was pending in the snapshot and succeeded afterwards.
    fleet.accept(adopt("i2", "a", "m2"));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::PendingRegistration);
    fleet.accept(register_plain("m2"));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
    assert_eq!(fleet.state.adoption().unwrap().adopted, 2);
    // Adoption may exceed `max_nodes` (2), because the machines already exist.
    for id in ["i10", "i11"] {
        fleet.accept(adopt(id, "b", &format!("m-{id}")));
    }
    assert_eq!(fleet.state.pool_counts("b").occupancy(), 3);
    fleet.check_indexes();
}

#[test]
fn instance_with_a_quarantined_gpu_is_not_marked_failed_during_recovery_from_a_backup() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "m1");
    fail_for_node(&mut fleet, "i1", FailureKind::NodeUnhealthy);
    fleet.accept(begin());
    fleet.accept(adopt("i7", "a", "m7"));
    fleet.accept(register_plain("m7"));
    assert_eq!(state_of(&fleet, "i7"), InstanceState::Running);
}

#[test]
fn machine_import_that_conflicts_with_existing_instance_records_is_rejected() {
    let mut fleet = restored();
    let table = [
        (
            "instance already has another machine",
            adopt("i1", "a", "m9"),
            RejectionCode::Precondition,
        ),
        (
            "machine already has another instance",
            adopt("i9", "a", "m1"),
            RejectionCode::AlreadyExists,
        ),
        ("an unknown pool", adopt("i9", "zzz", "m9"), RejectionCode::NotFound),
        ("no reference", adopt("i9", "a", ""), RejectionCode::Invalid),
        (
            "an unknown provider",
            Kind::AdoptMachine(AdoptMachine {
                provider: "unknown".to_owned(),
                ..machine("i9", "a", "m9")
            }),
            RejectionCode::Precondition,
        ),
        (
            "no price",
            Kind::AdoptMachine(AdoptMachine {
                price_per_hour: f64::NAN,
                ..machine("i9", "a", "m9")
            }),
            RejectionCode::Invalid,
        ),
    ];
    for (what, kind, code) in table {
        assert_eq!(fleet.reject(kind), code, "{what}");
    }
    let mut usual = Fleet::configured();
    assert_eq!(usual.reject(adopt("i9", "a", "m9")), RejectionCode::Precondition);
    assert_eq!(usual.reject(end()), RejectionCode::Precondition);
}

#[test]
fn node_registration_timeout_restarts_when_recovery_from_a_backup_ends() {
    let mut fleet = restored();
    fleet.accept(adopt("i7", "b", "m7"));
    fleet.advance(3_600_000);
    fleet.accept(end());
    let since = fleet.state.instance("i7").unwrap().state_since;
    assert_eq!(since.as_ms(), fleet.now_ms);
}

#[test]
fn restored_cluster_previews_the_launches_and_terminations_due_once_recovery_ends() {
    let mut fleet = restored();
    fleet.accept(adopt("i7", "b", "m7"));
    let forecast = forecast(&fleet.state);
    let pools: Vec<_> = forecast
        .pools
        .iter()
        .map(|pool| (&*pool.name, pool.target, pool.size, pool.to_buy, pool.to_terminate))
        .collect();
    assert_eq!(pools, [("a", 1, 2, 0, 1), ("b", 0, 1, 0, 1)]);
    assert_eq!(forecast.pools[0].unanswered_orders, 1);
    assert_eq!(forecast.terminations.len(), 1, "{:?}", forecast.terminations);
    assert!(forecast.terminations[0].starts_with("i3 (terminating, machine m3 of cloud"));
    assert_eq!(forecast.unregistered.len(), 1, "{:?}", forecast.unregistered);
    fleet.accept(Kind::ScalePool(ScalePool {
        pool: "a".to_owned(),
        target: 3,
        hold_until_ms: 0,
        ..Default::default()
    }));
    // Two active instances and one terminating instance fill `max_nodes` (3).
    assert_eq!(navarch_analysis::forecast(&fleet.state).pools[0].to_buy, 0);
}

#[test]
fn snapshot_preserves_the_cluster_id_and_an_unfinished_recovery_from_a_backup() {
    let mut fleet = restored();
    let format = |state: &FleetState| {
        let mut bytes = Vec::new();
        state.write_snapshot(&mut bytes).unwrap();
        // The format number is the header's first field, after the item's length and tag bytes.
        let at = bytes.iter().position(|byte| *byte == 0x08).unwrap();
        (bytes[at + 1], FleetState::read_snapshot(&mut bytes.as_slice()).unwrap())
    };
    for (fleet, expected) in [(&restored_at(0), 2), (&fleet, 3)] {
        let (number, read) = format(&fleet.state);
        assert_eq!((number, read.hash()), (expected, fleet.state.hash()));
        assert_eq!(read.adoption(), fleet.state.adoption());
    }
    fleet.accept(end());
    // A second restore keeps the cluster ID with which the machines are already labeled.
    fleet.accept(Kind::BeginAdoption(BeginAdoption {
        machine_tag: "group-2".to_owned(),
        ..BeginAdoption::default()
    }));
    let (_, read) = format(&fleet.state);
    assert_eq!(read.cluster_id("group-3"), "cluster-1");
    assert_eq!(Fleet::configured().state.cluster_id("group-3"), "group-3");
    assert_eq!(format(&Fleet::at_level(0).state).0, 1);
}
