//! Metrics for node conditions, holds (reasons why a node is unschedulable), operations such as
//! repairs, and rollouts. Only the leader exports them.

use navarch_analysis::{conditions_info, holds_info, operation_info};
use navarch_fleet::{FleetState, LogTime, MemberState};
use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{family::Family, gauge::Gauge},
    registry::Registry,
};

use super::incident_series::label;

const STATES: [&str; 3] = ["waiting", "running", "blocked"];
const CLASSES: [&str; 5] = ["fault", "hold", "advisory", "interruption", "unreachable"];
const OWNERS: [&str; 5] = ["operator", "scheduler", "operation", "condition", "spare"];

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, EncodeLabelSet)]
struct OperationLabels {
    pool: String,
    cause: String,
    step: String,
    state: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ConditionLabels {
    pool: String,
    class: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct HoldLabels {
    pool: String,
    owner: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct RolloutLabels {
    rollout: String,
    rollout_state: &'static str,
    state: &'static str,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct FaultyGpuLabels {
    node_id: String,
    pool: String,
    gpu: i32,
    uuid: String,
    serial_number: String,
    fault: String,
}

/// Registers a series for each fault of a GPU, and none for a healthy one.
pub(super) fn register_faulty_gpus(registry: &mut Registry, fleet: &FleetState) {
    let faults = Family::<FaultyGpuLabels, Gauge>::default();
    for node in fleet.tracked_nodes().filter(|node| !node.is_gone()) {
        for (fault, gpu) in fleet.faulty_gpus(node) {
            let labels = FaultyGpuLabels {
                node_id: label(node.id.as_str()),
                pool: super::gpu_series::pool_label(fleet, node).to_owned(),
                gpu: gpu.index,
                uuid: label(&gpu.uuid),
                serial_number: label(&gpu.serial_number),
                fault: label(&fault),
            };
            faults.get_or_create(&labels).set(1);
        }
    }
    registry.register("gpu_fault", "1 for each current fault of a GPU", faults);
}

fn register_rollouts(registry: &mut Registry, fleet: &FleetState) {
    let nodes = Family::<RolloutLabels, Gauge>::default();
    // Export zeros, so that a `sum()` query returns 0 instead of no data while there is no rollout.
    for state in MemberState::ALL {
        let labels =
            RolloutLabels { rollout: String::new(), rollout_state: "", state: state.name() };
        nodes.get_or_create(&labels).set(0);
    }
    for rollout in fleet.rollouts().filter(|one| one.is_at_work()) {
        for state in MemberState::ALL {
            let (id, rollout_state) = (rollout.id.to_string(), rollout.state.name());
            let labels = RolloutLabels { rollout: id, rollout_state, state: state.name() };
            nodes.get_or_create(&labels).set(rollout.count(*state).try_into().unwrap_or(i64::MAX));
        }
    }
    registry.register("rollout_nodes", "Nodes of current rollouts, by state", nodes);
}

/// Registers the counts of current node operations, node conditions and holds (reasons why a node
/// is unschedulable).
pub(crate) fn register(registry: &mut Registry, fleet: &FleetState, now: LogTime) {
    register_rollouts(registry, fleet);
    let operations = Family::<OperationLabels, Gauge>::default();
    let conditions = Family::<ConditionLabels, Gauge>::default();
    let holds = Family::<HoldLabels, Gauge>::default();
    // Export zeros, so that a `sum()` query returns 0 instead of no data for a pool without
    // problems.
    for name in fleet.pools().map(|pool| pool.name.as_str()).chain([""]) {
        let pool = || name.to_owned();
        for state in STATES.map(str::to_owned) {
            let labels = OperationLabels { pool: pool(), state, ..OperationLabels::default() };
            operations.get_or_create(&labels).set(0);
        }
        for class in CLASSES.map(str::to_owned) {
            conditions.get_or_create(&ConditionLabels { pool: pool(), class }).set(0);
        }
        for owner in OWNERS.map(str::to_owned) {
            holds.get_or_create(&HoldLabels { pool: pool(), owner }).set(0);
        }
    }
    let mut gate = fleet.gate(now);
    // Scan all nodes, because the fleet's index omits spare nodes and nodes whose conditions are
    // only warnings.
    for node in fleet.nodes() {
        let pool = || super::gpu_series::pool_label(fleet, node).to_owned();
        for one in conditions_info(fleet, node, now) {
            conditions.get_or_create(&ConditionLabels { pool: pool(), class: one.class }).inc();
        }
        for one in holds_info(fleet, node, now) {
            holds.get_or_create(&HoldLabels { pool: pool(), owner: one.owner }).inc();
        }
        if let Some(operation) = node.operation() {
            let info = operation_info(fleet, operation, &mut gate);
            let (cause, step, state) = (info.cause, info.step, info.state);
            operations.get_or_create(&OperationLabels { pool: pool(), cause, step, state }).inc();
        }
    }
    registry.register(
        "operations",
        "Current node operations, such as repairs, by cause, step and state",
        operations,
    );
    registry.register("node_conditions", "Conditions of nodes, by class", conditions);
    registry.register(
        "node_holds",
        "Reasons why nodes are unschedulable, by owner, such as an operator or a node condition",
        holds,
    );
}
