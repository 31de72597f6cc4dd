//! A machine is paid for as its provider describes it: with fewer GPUs it is of no use to the jobs that ask for all. From level 1 on.

use navarch_proto::api::{DecidingEvent, HealthStatus};

use super::{launch_failures, shared};
use crate::{
    event::{Context, Event, EventKind, Subject},
    ids::NodeId,
    model::{Node, Report, verdict_word},
    state::FleetState,
};

/// The rule that such a verdict is by.
const RULE: &str = "gpu-count";

/// Finds a node unhealthy that has fewer GPUs than the machine that was sold. A node that registers without any is judged by its
/// health reports instead, which show whether its driver has failed or its agent has no means to count GPUs.
pub(super) fn check(state: &mut FleetState, context: &mut Context<'_>, id: &NodeId) {
    let Some(node) = state.nodes.get(id.as_str()).cloned() else { return };
    let instance = node.instance_id.as_ref().and_then(|id| state.instances.get(id.as_str()));
    let sold = instance.map_or(0, |instance| instance.gpu_count);
    let found = node.gpu_count;
    if state.level() == 0 || found == 0 || found >= sold || node.health.is_found_by(RULE) {
        return;
    }
    let reason = format!("{found} of {sold} expected GPUs found");
    latch(state, context, &node, (RULE, &reason, None));
}

/// Finds a node unhealthy for what its registration shows.
pub(super) fn latch(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    (rule, reason, event): (&str, &str, Option<&DecidingEvent>),
) {
    let report = Report {
        checks: HealthStatus::Unknown,
        events: HealthStatus::Unhealthy,
        verdict: HealthStatus::Unhealthy,
        rule,
        reason,
        event,
        also: &[],
    };
    let health = node.health.after(report, context.now);
    let event = Event::new(EventKind::NodeHealthChanged, Subject::Node(node.id.as_str()))
        .reason(reason)
        .change("health", verdict_word(node.health.verdict), verdict_word(health.verdict))
        .change("latched", node.health.latched, health.latched)
        .change("rule", &node.health.rule, &health.rule);
    state.nodes.update(node.id.as_str(), |record| record.health = health);
    context.emit(shared::with_status_change(event, state, node));
    launch_failures::note_node(state, context, node, reason);
}
