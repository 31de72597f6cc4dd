use navarch_proto::fleet::{Accepted, ClearLost};

use super::scheduling;
use crate::{
    event::{Context, Event, EventKind, Subject},
    instance::apply::keep_instance,
    node::liveness::{LastSeen, Liveness},
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    time::{LogTime, ms_or_zero},
    wording::wording,
};

/// Marks a lost node as no longer lost. The heartbeat must be newer than the last heartbeat before
/// the node was declared lost.
pub(crate) fn apply(
    proposal: &ClearLost,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let Liveness::Lost(loss) = &node.liveness else {
        return Ok(shared::accepted_node(state, node.id.as_str()));
    };
    if proposal.seen_ms <= ms_or_zero(loss.last_seen) {
        return Err(Refusal::stale(format!(
            "node {} was last seen at {} ms, which was already known when it was declared lost",
            node.id, proposal.seen_ms
        )));
    }
    let at = LogTime::from_ms(proposal.seen_ms).min(context.now);
    let level = state.level();
    state.nodes.record_heartbeat(node.number, LastSeen { at, utilization: None }, level);
    state.nodes.update(node.id.as_str(), |record| record.liveness = Liveness::Beating);
    let event = Event::new(EventKind::NodeFound, Subject::Node(node.id.as_str()))
        .reason(wording!(state.level(), heartbeat_received()))
        .change("liveness", "lost", "beating");
    context.emit(scheduling::with_status_change(event, state, &node));
    // The node is back, so its pending replacement is canceled, and requested again if the node is
    // unhealthy. If the node has an operation (feature level 2), that operation decides instead.
    let instance = state.instance_of(&node).filter(|_| node.operation().is_none());
    if let Some(instance) = instance.filter(|one| one.is_being_replaced()).cloned() {
        keep_instance::cancel_replacement(
            state,
            context,
            &instance,
            wording!(state.level(), heartbeats_resumed()),
        );
    }
    Ok(shared::accepted_node(state, node.id.as_str()))
}
