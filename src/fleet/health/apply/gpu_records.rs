//! Records the entries of a GPU's history that belong to no outage. Nothing is recorded at level 0.

use std::sync::Arc;

use navarch_proto::api::{GpuIncidentKind, HealthEventType};

use crate::{
    event::Context,
    health::{gpu_record::GpuIncident, node_history::RememberedEvent},
    ids::NodeId,
    limits::MAX_REASON_BYTES,
    node::{
        command::{CommandState, NodeCommand},
        model::Node,
    },
    operation::{
        repair_action::RepairAction,
        repairs::{gpu_at, repaired_gpu},
    },
    replay::feature::Feature,
    state::FleetState,
    text::stored,
    time::LogTime,
};

/// Records an incident for a GPU, with its node and description.
pub(crate) fn record_incident(
    state: &mut FleetState,
    context: &Context<'_>,
    gpu: &str,
    kind: GpuIncidentKind,
    node_id: &str,
    text: &str,
) {
    if !state.supports(Feature::GpuRecords) {
        return;
    }
    let incident = GpuIncident {
        kind,
        at: context.now,
        last_at: context.now,
        count: 1,
        node_id: state.texts.share(node_id),
        text: stored(text, MAX_REASON_BYTES),
    };
    state.gpu_records.add(gpu, incident);
}

/// Records a report's new health events as GPU faults.
pub(super) fn record_faults(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    reported: &[RememberedEvent],
) {
    if !state.supports(Feature::GpuRecords) || reported.is_empty() {
        return;
    }
    let history = state.histories.get(node.id.as_str()).cloned();
    let gpus = node.inventory().gpus;
    for event in reported {
        if history.as_ref().is_some_and(|history| history.knows(event.identity)) {
            continue;
        }
        let gpu = state.gpu_record_key(node, gpu_at(node, &gpus, event.gpu_index));
        let fault = fault(event.kind, event.code);
        record_incident(state, context, &gpu, GpuIncidentKind::Fault, node.id.as_str(), &fault);
    }
}

/// Formats a fault as `xid 79`, or as its kind alone if it has no code.
pub(crate) fn fault(kind: HealthEventType, code: u32) -> String {
    let name = kind.as_str_name();
    let name = name.trim_prefix("HEALTH_EVENT_TYPE_").to_lowercase().replace('_', "-");
    if code == 0 { name } else { format!("{name} {code}") }
}

/// Records the result of a repair command, and returns the action and the GPU. Returns `None` for
/// other commands.
pub(crate) fn record_repair(
    state: &mut FleetState,
    context: &Context<'_>,
    command: &NodeCommand,
    end: CommandState,
) -> Option<(RepairAction, Arc<str>)> {
    let action = command.repair().filter(|_| state.supports(Feature::GpuRecords))?;
    let node = state.nodes.get(command.node_id.as_str()).cloned()?;
    let kind = match end {
        CommandState::Succeeded => GpuIncidentKind::Repaired,
        _ => GpuIncidentKind::RepairFailed,
    };
    let gpu = state.gpu_record_key(&node, repaired_gpu(&node));
    record_incident(state, context, &gpu, kind, node.id.as_str(), action.name());
    Some((action, gpu))
}

/// Records a move for each GPU whose last incident was on a different node.
pub(crate) fn record_moves(state: &mut FleetState, context: &Context<'_>, id: &NodeId) {
    if state.gpu_records.is_empty() && state.incidents.is_empty() {
        return;
    }
    let Some(node) = state.nodes.get(id.as_str()).cloned() else { return };
    for gpu in node.inventory().gpus {
        let last = state.gpu_history(&gpu.uuid, LogTime::default()).pop();
        let moved = last.is_some_and(|last| *last.node_id != *id.as_str());
        if moved && !state.nodes.is_gpu_shared(id, &gpu.uuid) {
            record_incident(state, context, &gpu.uuid, GpuIncidentKind::Moved, id.as_str(), "");
        }
    }
}
