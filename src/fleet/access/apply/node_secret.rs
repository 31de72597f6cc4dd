use std::sync::Arc;

use navarch_proto::fleet::{Accepted, ForgetNodeSecret, RenewNodeSecret};

use crate::{
    event::{Context, Event, EventKind, Subject},
    outcome::Refusal,
    proposal::shared,
    replay::feature::Feature,
    state::FleetState,
    wording::wording,
};

/// Clears a node's secret so that its machine can register with a new one. Requires level 1.
pub(crate) fn forget(
    proposal: &ForgetNodeSecret,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    if node.secret.is_none() && !state.supports(Feature::Readmission) {
        return Err(Refusal::precondition(wording!(state.level(), no_node_secret(&node.id))));
    }
    state.nodes.update(node.id.as_str(), |node| {
        node.secret = None;
        node.next_secret = None;
    });
    let subject = Subject::Node(node.id.as_str());
    context.emit(Event::new(EventKind::NodeSecretReset, subject).reason(&proposal.reason));
    Ok(Accepted::default())
}

/// Adds a node's next secret alongside its current one. No event is emitted, because every node
/// renews daily. Requires level 1.
pub(crate) fn renew(
    proposal: &RenewNodeSecret,
    state: &mut FleetState,
) -> Result<Accepted, Refusal> {
    let node = shared::node(state, &proposal.node_id)?;
    let hash = |bytes: &[u8]| {
        <[u8; 32]>::try_from(bytes).map(Arc::new).map_err(|_| {
            Refusal::invalid(wording!(state.level(), invalid_node_secret_hash(bytes.len())))
        })
    };
    let (current, next) = (hash(&proposal.secret_hash)?, hash(&proposal.next_secret_hash)?);
    if !node.secrets().any(|known| *known == *current) {
        return Err(Refusal::precondition(wording!(state.level(), wrong_node_secret(&node.id))));
    }
    state.nodes.update(node.id.as_str(), |node| {
        node.secret = Some(current);
        node.next_secret = Some(next);
    });
    Ok(Accepted::default())
}
