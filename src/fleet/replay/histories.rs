//! The histories that GPUs and nodes kept for themselves before there were incidents.

use navarch_proto::api::{DecidingEvent, GpuIncidentKind};

use crate::{
    event::Context,
    health::apply::gpu_records::record_incident,
    node::model::Node,
    operation::{model::Cause, repairs::gpu_of},
    state::FleetState,
    time::LogTime,
};

/// Records that a GPU made its node unhealthy.
pub(crate) fn record_verdict(
    state: &mut FleetState,
    context: &Context<'_>,
    node: &Node,
    event: Option<&DecidingEvent>,
    reason: &str,
) {
    let gpu = state.gpu_record_key(node, gpu_of(node, event));
    record_incident(state, context, &gpu, GpuIncidentKind::Unhealthy, node.id.as_str(), reason);
}

/// Counts a repair against a node, unless an operator requested it.
pub(crate) fn count_repair(node: &mut Node, cause: Cause, now: LogTime) {
    let repairs = u32::from(cause != Cause::Operator);
    node.count_today(now, |today| today.repairs = today.repairs.saturating_add(repairs));
}
