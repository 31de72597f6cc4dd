//! Tests of how nodes are matched to machines from level 1 on.

use navarch_fleet::{GPU_DRIVER_CHECK, HIGHEST_LEVEL, InstanceState};
use navarch_proto::{
    api::{DecidingEvent, GpuIncidentKind, HealthStatus, NodeStatus},
    fleet::{FailureKind, RecordPurchase, RecordVerdict, RegisterNode, proposal::Kind},
};

use super::lifecycle::{fail, fail_for_node, gone, instance_of, state_of, terminate};
use crate::harness::{
    Fleet, apply_spec, launch_request, launch_result, node_request, pool_spec, register,
    register_plain, spec, verdict,
};

fn fleet(level: u32) -> Fleet {
    let mut fleet = Fleet::at_level(level);
    let mut large = spec();
    large.pools[1] = pool_spec("a", 5, 50);
    fleet.accept(apply_spec(large));
    fleet
}

fn register_at(node: &str, provider: &str, gpus: usize) -> Kind {
    let mut request = node_request(node, &[]);
    request.provider = provider.to_owned();
    request.gpus.truncate(gpus);
    Kind::RegisterNode(RegisterNode { request: Some(request), ..RegisterNode::default() })
}

#[test]
fn node_is_linked_to_its_instance_despite_a_wrong_provider_name_from_feature_level_1() {
    for (level, expected) in [(0, None), (1, Some("i1")), (HIGHEST_LEVEL, Some("i1"))] {
        for launched_first in [true, false] {
            let mut fleet = fleet(level);
            fleet.accept(launch_request("i1", "a"));
            let mut steps = [launch_result("i1", "m1"), register_at("m1", "gcp", 8)];
            if !launched_first {
                steps.reverse();
            }
            steps.into_iter().for_each(|step| drop(fleet.accept(step)));
            assert_eq!(instance_of(&fleet, "m1").as_deref(), expected, "level {level}");
            fleet.check_indexes();
        }
    }
}

#[test]
fn reused_machine_id_registers_as_a_new_node() {
    let mut fleet = fleet(HIGHEST_LEVEL);
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "rack-1"));
    fleet.accept(register_at("rack-1", "cloud", 8));
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
    assert_eq!(fleet.status("rack-1"), NodeStatus::Terminated);
    fleet.reject(register_at("rack-1", "cloud", 8));
    fleet.accept(launch_request("i2", "a"));
    fleet.accept(launch_result("i2", "rack-1"));
    fleet.accept(register_at("rack-1", "cloud", 8));
    assert_eq!(fleet.status("rack-1"), NodeStatus::Active);
    assert_eq!(instance_of(&fleet, "rack-1").as_deref(), Some("i2"));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
    fleet.check_indexes();
}

#[test]
fn machine_with_fewer_gpus_than_expected_is_unhealthy() {
    for (found, unhealthy) in [(8, false), (7, true), (0, false)] {
        let mut fleet = fleet(HIGHEST_LEVEL);
        fleet.accept(launch_request("i1", "a"));
        fleet.accept(Kind::RecordPurchase(RecordPurchase {
            instance_id: "i1".to_owned(),
            provider_ref: "m1".to_owned(),
            gpu_count: 8,
            ..RecordPurchase::default()
        }));
        fleet.accept(register_at("m1", "cloud", found));
        let node = fleet.state.node("m1").unwrap();
        assert_eq!(node.health.latched, unhealthy, "{found} GPUs");
        if unhealthy {
            assert_eq!(&*node.health.reason, "7 of 8 expected GPUs found");
        }
    }
}

#[test]
fn gpu_driver_failure_quarantines_no_gpus_from_feature_level_2() {
    for (level, rule, quarantined) in
        [(1, GPU_DRIVER_CHECK, 8), (HIGHEST_LEVEL, GPU_DRIVER_CHECK, 0), (HIGHEST_LEVEL, "boot", 8)]
    {
        let mut fleet = fleet(level);
        fleet.accept(launch_request("i1", "a"));
        fleet.accept(launch_result("i1", "m1"));
        fleet.accept(register_plain("m1"));
        let unhealthy = verdict("m1", HealthStatus::Unhealthy, HealthStatus::Unknown);
        fleet.accept(Kind::RecordVerdict(RecordVerdict { rule: rule.to_owned(), ..unhealthy }));
        fleet.accept(fail("i1", FailureKind::NodeUnhealthy));
        assert_eq!(fleet.state.quarantined_gpus().count(), quarantined, "level {level}, {rule}");
    }
}

/// Some agents report made-up UUIDs. One broken node must not block all new machines for a week.
#[test]
fn gpu_uuid_shared_by_several_nodes_is_not_quarantined_from_feature_level_1() {
    for (level, expected) in [
        (0, InstanceState::Failed),
        (1, InstanceState::Running),
        (HIGHEST_LEVEL, InstanceState::Running),
    ] {
        let mut fleet = fleet(level);
        for id in ["i1", "i2", "i3"] {
            fleet.accept(launch_request(id, "a"));
        }
        for id in ["i1", "i2"] {
            fleet.accept(launch_result(id, id));
            fleet.accept(register_plain(id));
        }
        fail_for_node(&mut fleet, "i1", FailureKind::NodeUnhealthy);
        fleet.accept(launch_result("i3", "i3"));
        fleet.accept(register_plain("i3"));
        assert_eq!(state_of(&fleet, "i3"), expected, "level {level}");
    }
}

#[test]
fn node_that_reports_another_nodes_gpu_uuid_cannot_get_that_gpu_quarantined() {
    let mut fleet = fleet(HIGHEST_LEVEL);
    let named = |node: &str| {
        let mut request = node_request(node, &[]);
        request.gpus.truncate(1);
        request.gpus[0].uuid = "GPU-victim".to_owned();
        register(request, "")
    };
    // Over a thousand nodes sort between the two nodes that report the same GPU, so a scan of a
    // limited number of nodes would miss the shared GPU.
    for number in 0..1_100 {
        fleet.accept(register_at(&format!("n{number}"), "cloud", 0));
    }
    for (id, node) in [("i1", "z-victim"), ("i2", "a-liar")] {
        fleet.accept(launch_request(id, "a"));
        fleet.accept(launch_result(id, node));
        fleet.accept(named(node));
    }
    report_gpu_fault(&mut fleet, "a-liar");
    fail_for_node(&mut fleet, "i2", FailureKind::NodeUnhealthy);
    assert!(fleet.state.gpu_history("GPU-victim", Default::default()).is_empty());
    assert!(
        !fleet.state.gpu_history("a-liar", Default::default()).is_empty(),
        "the incident is recorded under the reporting node's id"
    );
    assert_eq!(fleet.state.quarantined_gpus().count(), 0);
    fleet.check_indexes();

    // After the node that falsely claimed the GPU's UUID is terminated, incidents are recorded
    // under that UUID again, including the GPU's move to another node.
    fleet.accept(terminate("i2"));
    fleet.accept(gone("i2"));
    report_gpu_fault(&mut fleet, "z-victim");
    fleet.accept(register_at("z-victim", "cloud", 0));
    fleet.accept(named("n1"));
    let record = fleet.state.gpu_history("GPU-victim", Default::default());
    let history: Vec<_> = record.iter().map(|one| (one.kind, &*one.node_id)).collect();
    assert_eq!(history, [(GpuIncidentKind::Unhealthy, "z-victim"), (GpuIncidentKind::Moved, "n1")]);
    fleet.check_indexes();
}

/// Records an unhealthy verdict for the node's first GPU.
fn report_gpu_fault(fleet: &mut Fleet, node: &str) {
    let node_incarnation = fleet.state.node(node).unwrap().incarnation;
    let event = DecidingEvent { gpu_uuid: "GPU-victim".to_owned(), ..DecidingEvent::default() };
    let verdict = verdict(node, HealthStatus::Unknown, HealthStatus::Unhealthy);
    fleet.accept(Kind::RecordVerdict(RecordVerdict {
        node_incarnation,
        deciding_event: Some(event),
        ..verdict
    }));
}
