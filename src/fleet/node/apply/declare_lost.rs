use std::sync::Arc;

use navarch_proto::fleet::{Accepted, DeclareLost};

use super::scheduling;
use crate::{
    breaker::apply::breaker_changes,
    event::{Context, Event, EventKind, Subject},
    health::apply::parts,
    ids::Revision,
    instance::apply::launch_failures,
    limits::MAX_REASON_BYTES,
    node::liveness::{Liveness, Loss},
    outcome::Refusal,
    proposal::shared,
    state::FleetState,
    text::stored,
    time::{LogTime, ms_or_zero},
};

/// Declares a node lost, unless it sent a heartbeat or changed after the leader read it.
pub(crate) fn apply(
    proposal: &DeclareLost,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if node.is_lost() {
        return Ok(shared::accepted_node(state, node.id.as_str()));
    }
    if Revision(proposal.node_revision) != node.revision {
        return Err(Refusal::stale(format!(
            "node {} is at revision {}, but the proposal is based on revision {}; read it again",
            node.id, node.revision, proposal.node_revision
        )));
    }
    let last_seen = state.nodes.last_seen(node.number).map(|seen| seen.at);
    if LogTime::from_ms(proposal.last_seen_ms).as_ms() != ms_or_zero(last_seen) {
        return Err(Refusal::stale(format!(
            "node {} was last seen at {} ms, but the proposal assumes {} ms; read it again",
            node.id,
            ms_or_zero(last_seen),
            proposal.last_seen_ms
        )));
    }
    if node.is_gone() {
        return Err(Refusal::precondition(format!("node {} is terminated", node.id)));
    }
    // A breaker may have opened after the leader made the proposal.
    breaker_changes::check_node(state, &node, context.now)?;
    let reason: Arc<str> = stored(&proposal.reason, MAX_REASON_BYTES);
    let loss = Loss { at: context.now, last_seen, reason: reason.clone() };
    state.nodes.update(node.id.as_str(), |record| record.liveness = Liveness::Lost(loss));
    let event = Event::new(EventKind::NodeLost, Subject::Node(node.id.as_str()))
        .reason(&reason)
        .change("liveness", "beating", "lost");
    context.emit(scheduling::with_status_change(event, state, &node));
    launch_failures::record_node(state, context, &node, &reason);
    parts::follow_faults(state, context, &node);
    Ok(shared::accepted_node(state, node.id.as_str()))
}
