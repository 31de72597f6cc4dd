//! Reports what starts or ends when a configuration changes the mode of a pool or a provider.
//! `next` is the fleet with the new modes.

use navarch_analysis::operation_info;
use navarch_fleet::{FleetState, Gate, Instance, InstanceState, Mode, Node, Restriction, Step};
use navarch_proto::api::OperationInfo;

/// The maximum number of nodes that a note names.
const MAX_NAMED: usize = 10;

/// Returns the node operations, such as repairs, that a mode no longer holds back. Preflight checks
/// and waits for an owner are excluded, because no mode holds them back.
pub(crate) fn released_operations(
    fleet: &FleetState,
    next: &FleetState,
    gate: &mut Gate<'_>,
) -> Vec<OperationInfo> {
    let released = fleet.operations().filter(|(node, operation)| {
        operation.goal != Step::Preflight
            && operation.step() != Some(Step::AwaitOwner)
            && fleet.restriction(node).is_some()
            && next.restriction(node).is_none()
    });
    released.map(|(_, operation)| operation_info(fleet, operation, gate)).collect()
}

/// Names the nodes that are cordoned or return to service because observe mode ends or begins.
pub(crate) fn cordon_changes(fleet: &FleetState, next: &FleetState) -> Vec<String> {
    let is_observed = |state: &FleetState, node: &Node| {
        state.restriction(node).is_some_and(|one| one.mode() == Mode::Observe)
    };
    let (mut cordoned, mut returned, mut kept) = (Vec::new(), Vec::new(), Vec::new());
    let is_out = |node: &Node| {
        !node.is_gone()
            && (node.health.latched
                || node.scheduling_state != navarch_fleet::SchedulingState::Active)
    };
    for node in fleet.inactive_nodes().filter(|node| is_out(node)) {
        match (is_observed(fleet, node), is_observed(next, node)) {
            (true, false) if fleet.mode_of(node) == Mode::Observe => {
                cordoned.push(node.id.as_str())
            }
            (false, true) if next.mode_of(node) == Mode::Observe => returned.push(node.id.as_str()),
            (false, true) => kept.push(node.id.as_str()),
            _ => {}
        }
    }
    let notes = [
        ("the new mode cordons these unhealthy nodes", cordoned),
        ("warning: observe mode lets jobs start on these cordoned nodes again", returned),
        (
            "these nodes stay cordoned until `navarch uncordon`, or until their running step ends",
            kept,
        ),
    ];
    let note = |(text, ids): (&str, Vec<&str>)| {
        let (named, others) = ids.split_at(ids.len().min(MAX_NAMED));
        let more =
            if others.is_empty() { String::new() } else { format!(" and {} more", others.len()) };
        (!ids.is_empty()).then(|| format!("{text}: {}{more}", named.join(", ")))
    };
    notes.into_iter().filter_map(note).collect()
}

/// Returns a line for each machine that was marked for termination, and that only a mode has kept.
pub(crate) fn pending_terminations(fleet: &FleetState, next: &FleetState) -> Vec<String> {
    let is_marked = |one: &Instance| match one.state {
        InstanceState::Failed => one.may_have_machine(),
        state => state == InstanceState::Terminating,
    };
    let pending = fleet.instances().filter(|one| is_marked(one) && !next.is_observed(one));
    let line = |instance: &Instance| {
        let Instance { id, pool, state, .. } = instance;
        let change = match fleet.instance_restriction(instance)? {
            Restriction::Provider(name) => format!("providers.{name}: ending observe mode"),
            _ => format!("pools.{pool}: repair mode"),
        };
        Some(format!("{change} terminates instance {id}, which is {state}"))
    };
    pending.filter_map(|one| line(one)).collect()
}
