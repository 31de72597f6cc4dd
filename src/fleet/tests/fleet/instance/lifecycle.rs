//! Tests of the instance lifecycle: launch requests, launches, node joins, failures, terminations.

use navarch_analysis::instance_info;
use navarch_fleet::InstanceState;
use navarch_proto::{
    api::{HealthStatus, NodeStatus},
    fleet::{
        DeclareLost, FailInstance, FailureKind, RecordPurchase, RecordTermination, RejectionCode,
        RequestInstance, TerminateInstance, proposal::Kind,
    },
};

use crate::harness::{
    Fleet, launch_request, launch_result, node_request, register, register_plain, verdict,
};

pub(crate) fn fail(id: &str, kind: FailureKind) -> Kind {
    Kind::FailInstance(FailInstance {
        ended_ms: 0,
        instance_id: id.to_owned(),
        kind: kind.into(),
        reason: "because".to_owned(),
        instance_revision: 0,
        lacked_capacity: false,
    })
}

/// Launches an instance in pool `a` and registers its agent.
pub(crate) fn running(fleet: &mut Fleet, id: &str, machine: &str) {
    fleet.accept(launch_request(id, "a"));
    fleet.accept(launch_result(id, machine));
    fleet.accept(register_plain(machine));
}

/// Marks a running instance's node lost or unhealthy, then fails the instance.
pub(crate) fn fail_for_node(fleet: &mut Fleet, id: &str, kind: FailureKind) {
    let node = fleet.state.node_of_instance(id).unwrap();
    let (node_id, node_revision) = (node.id.as_str().to_owned(), node.revision.0);
    let seen = match kind {
        FailureKind::NodeLost => {
            let seen = fleet.state.last_seen(node.number);
            let last_seen_ms = seen.map_or(0, |seen| seen.at.as_ms());
            let reason = "silent".to_owned();
            Kind::DeclareLost(DeclareLost { node_id, last_seen_ms, node_revision, reason })
        }
        _ => Kind::RecordVerdict(verdict(&node_id, HealthStatus::Unhealthy, HealthStatus::Unknown)),
    };
    fleet.accept(seen);
    fleet.accept(fail(id, kind));
}

pub(crate) fn terminate(id: &str) -> Kind {
    let instance_id = id.to_owned();
    Kind::TerminateInstance(TerminateInstance { instance_id, ..TerminateInstance::default() })
}

pub(crate) fn gone(id: &str) -> Kind {
    Kind::RecordTermination(RecordTermination { instance_id: id.to_owned(), ended_ms: 0 })
}

pub(crate) fn state_of(fleet: &Fleet, id: &str) -> InstanceState {
    fleet.state.instance(id).unwrap().state
}

pub(crate) fn instance_of(fleet: &Fleet, node: &str) -> Option<String> {
    fleet.state.node(node).unwrap().instance_id.as_ref().map(ToString::to_string)
}

#[test]
fn instance_state_changes_update_pool_size_and_the_count_toward_max_nodes() {
    let mut fleet = Fleet::configured();
    let summary = |fleet: &Fleet| {
        let counts = fleet.state.pool_counts("a");
        (state_of(fleet, "i1"), counts.size(), counts.occupancy())
    };
    fleet.accept(launch_request("i1", "a"));
    assert_eq!(summary(&fleet), (InstanceState::Provisioning, 1, 1));
    fleet.accept(launch_result("i1", "m1"));
    assert_eq!(summary(&fleet), (InstanceState::PendingRegistration, 1, 1));
    fleet.advance(5);
    fleet.accept(register(node_request("m1", &[("pool", "b")]), ""));
    assert_eq!(summary(&fleet), (InstanceState::Running, 1, 1));
    let node = fleet.state.node_of_instance("i1").unwrap();
    assert_eq!((node.id.as_str(), node.pool.as_ref().unwrap().as_str()), ("m1", "a"));
    assert_eq!(fleet.state.nodes_in_pool("a").count(), 1);
    fleet.accept(terminate("i1"));
    assert_eq!(summary(&fleet), (InstanceState::Terminating, 0, 1));
    assert_eq!(fleet.status("m1"), NodeStatus::Active, "the termination is not confirmed yet");
    fleet.accept(gone("i1"));
    assert_eq!(summary(&fleet), (InstanceState::Terminated, 0, 0));
    assert_eq!(fleet.status("m1"), NodeStatus::Terminated);
    let info = instance_info(&fleet.state, fleet.state.instance("i1").unwrap());
    assert_eq!((info.provider_ref.as_str(), info.node_id.as_str()), ("m1", "m1"));
    assert_eq!(info.labels["team"], "x");
    assert!(info.ready_at.is_some() && info.terminated_at.is_some());
    fleet.check_indexes();
}

#[test]
fn node_registered_before_the_launch_response_is_linked_to_its_instance() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(register_plain("m1"));
    assert_eq!(instance_of(&fleet, "m1"), None);
    fleet.accept(launch_result("i1", "m1"));
    assert_eq!(instance_of(&fleet, "m1").as_deref(), Some("i1"));
    assert_eq!(state_of(&fleet, "i1"), InstanceState::Running);
    // A node that has the instance label is linked to the instance immediately. The instance
    // becomes running once the provider confirms the launch.
    fleet.accept(launch_request("i2", "a"));
    fleet.accept(register(node_request("m2", &[("navarch.instance", "i2")]), ""));
    assert_eq!(instance_of(&fleet, "m2").as_deref(), Some("i2"));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Provisioning);
    fleet.accept(launch_result("i2", "m2"));
    assert_eq!(state_of(&fleet, "i2"), InstanceState::Running);
    fleet.check_indexes();
}

#[test]
fn node_with_a_wrong_instance_label_is_unlinked_once_the_provider_returns_the_machine_id() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    let labels = [("navarch.instance", "i1"), ("pool", "b")];
    fleet.accept(register(node_request("stranger", &labels), ""));
    fleet.accept(register_plain("m1"));
    let before = fleet.state.last_event_index();
    fleet.accept(launch_result("i1", "m1"));
    assert_eq!(instance_of(&fleet, "stranger"), None);
    assert_eq!(fleet.state.node("stranger").unwrap().pool.as_ref().unwrap().as_str(), "b");
    assert_eq!(instance_of(&fleet, "m1").as_deref(), Some("i1"));
    assert_eq!(
        fleet.kinds_since(before),
        ["instance-bought", "node-unjoined", "node-joined", "instance-running"]
    );
    // A node whose label names an instance is not linked to it if the provider has already reported
    // another machine for that instance.
    fleet.accept(register(node_request("stranger", &labels), ""));
    assert_eq!(instance_of(&fleet, "stranger"), None);
    fleet.check_indexes();
}

#[test]
fn instance_is_never_linked_to_a_second_node() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(register(node_request("m1", &[("navarch.instance", "i1")]), ""));
    fleet.accept(register(node_request("m2", &[("navarch.instance", "i1")]), ""));
    assert_eq!(instance_of(&fleet, "m2"), None);
    fleet.accept(launch_result("i1", "m1"));
    assert_eq!(instance_of(&fleet, "m2"), None);
}

#[test]
fn instance_is_not_linked_to_a_node_from_another_provider_at_feature_level_0() {
    let mut fleet = Fleet::at_level(0);
    let mut other_cloud = node_request("m3", &[]);
    other_cloud.provider = "other".to_owned();
    fleet.accept(launch_request("i3", "a"));
    fleet.accept(register(other_cloud, ""));
    fleet.accept(launch_result("i3", "m3"));
    assert_eq!(instance_of(&fleet, "m3"), None);
    assert_eq!(state_of(&fleet, "i3"), InstanceState::PendingRegistration);
}

#[test]
fn instance_label_can_move_a_node_to_another_instance_only_until_the_machine_id_is_known() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_request("i2", "b"));
    let named = |id: &str| register(node_request("m1", &[("navarch.instance", id)]), "");
    fleet.accept(named("i1"));
    fleet.accept(named("i2"));
    assert_eq!(instance_of(&fleet, "m1").as_deref(), Some("i2"));
    assert_eq!(fleet.state.instance("i1").unwrap().node_id, None);
    fleet.accept(launch_result("i2", "m1"));
    fleet.accept(named("i1"));
    assert_eq!(instance_of(&fleet, "m1").as_deref(), Some("i2"));
    fleet.accept(register_plain("m1"));
    assert_eq!(instance_of(&fleet, "m1").as_deref(), Some("i2"));
    assert_eq!(fleet.state.node("m1").unwrap().pool.as_ref().unwrap().as_str(), "b");
    fleet.check_indexes();
}

#[test]
fn node_registration_is_rejected_if_the_nodes_instance_is_terminating_or_failed() {
    let mut fleet = Fleet::configured();
    for (id, machine) in [("i1", "m1"), ("i2", "m2")] {
        fleet.accept(launch_request(id, "a"));
        fleet.accept(launch_result(id, machine));
    }
    fleet.accept(register_plain("m1"));
    fleet.accept(terminate("i1"));
    fleet.accept(fail("i2", FailureKind::Stale));
    for (machine, word) in [("m1", "terminating"), ("m2", "failed (because)")] {
        let rejection = fleet.rejection(register_plain(machine));
        assert_eq!(rejection.code(), RejectionCode::Precondition);
        assert!(rejection.message.contains(word), "{}", rejection.message);
    }
    fleet.accept(gone("i1"));
    assert_eq!(fleet.reject(register_plain("m1")), RejectionCode::Precondition);
    let labelled = node_request("m9", &[("navarch.instance", "i1")]);
    fleet.accept(register(labelled, ""));
    assert_eq!(instance_of(&fleet, "m9"), None, "i1's machine is m1");
}

#[test]
fn instance_records_and_provider_machines_map_one_to_one() {
    let mut fleet = Fleet::configured();
    fleet.accept(launch_request("i1", "a"));
    fleet.accept(launch_result("i1", "m1"));
    let repeated = fleet.apply(launch_result("i1", "m1"));
    assert!(repeated.events.is_empty(), "a repeated response emits no event");
    let before = fleet.state.last_event_index();
    assert_eq!(fleet.reject(launch_result("i1", "m2")), RejectionCode::Precondition);
    fleet.accept(launch_request("i2", "a"));
    assert_eq!(fleet.reject(launch_result("i2", "m1")), RejectionCode::Precondition);
    assert_eq!(
        fleet.kinds_since(before),
        ["instance-transition-refused", "instance-requested", "instance-transition-refused"]
    );
    // A provider may reuse a machine ID after the machine is terminated.
    fleet.accept(terminate("i1"));
    fleet.accept(gone("i1"));
    fleet.accept(launch_result("i2", "m1"));
    assert_eq!(fleet.state.instance_by_ref("cloud", "m1").unwrap().id.as_str(), "i2");
    let price = RecordPurchase { price_per_hour: f64::NAN, ..RecordPurchase::default() };
    let price =
        RecordPurchase { instance_id: "i2".to_owned(), provider_ref: "m1".to_owned(), ..price };
    assert_eq!(fleet.reject(Kind::RecordPurchase(price)), RejectionCode::Invalid);
}

#[test]
fn invalid_launch_requests_are_rejected() {
    let mut fleet = Fleet::configured();
    let Kind::RequestInstance(good) = launch_request("i1", "a") else { unreachable!() };
    fleet.accept(launch_request("b1", "b"));
    let text = str::to_owned;
    let mut refused = |change: &dyn Fn(&mut RequestInstance)| {
        let mut bad = good.clone();
        change(&mut bad);
        fleet.reject(Kind::RequestInstance(bad))
    };
    assert_eq!(refused(&|bad| bad.instance_id.clear()), RejectionCode::Invalid);
    assert_eq!(refused(&|bad| bad.instance_id = text("b1")), RejectionCode::AlreadyExists);
    assert_eq!(refused(&|bad| bad.pool = text("c")), RejectionCode::NotFound);
    assert_eq!(refused(&|bad| bad.provider = text("x")), RejectionCode::Precondition);
    assert_eq!(refused(&|bad| bad.replaces = text("i9")), RejectionCode::NotFound);
    assert_eq!(refused(&|bad| bad.replaces = text("b1")), RejectionCode::Invalid);
    assert_eq!(refused(&|bad| bad.request_body = vec![0; 65_537].into()), RejectionCode::Invalid);
    fleet.accept(Kind::RequestInstance(good));
    assert_eq!(&*fleet.state.instance("i1").unwrap().request_body, b"{}");
    assert_eq!(fleet.state.pool("a").unwrap().choices, 1);
}

/// The instance's revision does not change when its node recovers, so the state machine must also
/// check the node's health.
#[test]
fn proposal_to_mark_instance_failed_is_rejected_as_stale_if_its_node_is_healthy() {
    let mut fleet = Fleet::configured();
    running(&mut fleet, "i1", "m1");
    for kind in [FailureKind::NodeLost, FailureKind::NodeUnhealthy] {
        assert_eq!(fleet.reject(fail("i1", kind)), RejectionCode::Stale, "{kind:?}");
    }
    fleet.accept(Kind::RecordVerdict(verdict(
        "m1",
        HealthStatus::Unhealthy,
        HealthStatus::Unknown,
    )));
    assert_eq!(fleet.reject(fail("i1", FailureKind::NodeLost)), RejectionCode::Stale);
    fleet.accept(fail("i1", FailureKind::NodeUnhealthy));
}
