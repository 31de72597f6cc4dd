//! Node registration with a join token.

use std::sync::Arc;

use navarch_proto::{
    api::{NodeMetadata, RegisterNodeRequest},
    timestamp::to_unix_ms,
};

use crate::{
    access::model::{JoinTerms, Token},
    event::{Context, EventKind},
    instance::apply::matching,
    node::model::{Node, POOL_LABEL},
    outcome::Refusal,
    replay::{self, feature::Feature},
    state::FleetState,
    wording::wording,
};

/// Checks that the join token permits this registration. A join token cannot take over a known node
/// id, because that node authenticates with its per-node secret.
pub(crate) fn check(
    state: &FleetState,
    context: &Context<'_>,
    request: &RegisterNodeRequest,
    known: Option<&Node>,
) -> Result<(), Refusal> {
    let Some((token, terms)) = joining(state, context) else { return Ok(()) };
    let (name, id) = (&token.name, &request.node_id);
    if request.secret_hash.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), join_without_node_secret(name, id))));
    }
    if let Some(node) = known {
        let is_retry = node.secrets().any(|hash| *hash == *request.secret_hash);
        // A node whose secret was reset, for example after a disk replacement, may join again.
        let is_reset = match state.supports(Feature::Readmission) {
            true => state.readmits(&token, node, request),
            false => replay::nodes::readmits(&terms, node, id),
        };
        return if is_retry || is_reset {
            Ok(())
        } else {
            Err(Refusal::already_exists(wording!(state.level(), join_of_registered_node(id, name))))
        };
    }
    if !terms.has(id) {
        return Err(Refusal::precondition(wording!(
            state.level(),
            node_not_allowed_by_token(name, &terms.nodes, id)
        )));
    }
    if terms.uses_left == Some(0) {
        return Err(Refusal::exhausted(wording!(state.level(), token_used_up(name))));
    }
    if let Some(instance) = matching::find(state, request, None)
        && !token.scope.has(instance.pool.as_str())
    {
        return Err(Refusal::precondition(wording!(
            state.level(),
            instance_outside_token_scope(id, name)
        )));
    }
    match pool(request) {
        Some(pool) if !token.scope.has(pool) => Err(Refusal::precondition(wording!(
            state.level(),
            pool_outside_token_scope(
                name,
                token
                    .scope
                    .pools()
                    .iter()
                    .map(ToString::to_string)
                    .collect::<Vec<_>>()
                    .join(" and "),
                id,
                pool
            )
        ))),
        None if token.scope.pools().len() > 1 => Err(Refusal::invalid(format!(
            "token {name} has several pools; start the agent of {id} with --pool"
        ))),
        Some(_) | None => Ok(()),
    }
}

impl FleetState {
    /// Returns whether a join token may give a known node a new secret, because an operator has
    /// reset the node. Any other node without a secret uses the shared agent token, and is not
    /// taken over.
    #[doc(hidden)]
    pub fn readmits(&self, token: &Token, node: &Node, request: &RegisterNodeRequest) -> bool {
        let own = node.pool.as_ref().map(|pool| pool.as_str());
        let is_in_scope = token.scope.is_all()
            || (own.is_some_and(|own| token.scope.has(own))
                && pool(request).is_none_or(|named| token.scope.has(named)));
        !request.secret_hash.is_empty()
            && token.join.as_ref().is_some_and(|terms| terms.has(node.id.as_str()))
            && is_in_scope
            && self.awaits_readmission(node)
    }

    /// Returns whether an operator has reset the node, and it has not registered since.
    #[doc(hidden)]
    pub fn awaits_readmission(&self, node: &Node) -> bool {
        node.secret.is_none() && (node.keeps_pool || self.was_reset(node))
    }

    /// Returns whether the audit log has a reset of the node since its last registration.
    fn was_reset(&self, node: &Node) -> bool {
        self.audited_since(0).any(|event| {
            event.kind == EventKind::NodeSecretReset.as_str()
                && event.subject.strip_prefix("node/") == Some(node.id.as_str())
                && event.time.as_ref().map(to_unix_ms) >= Some(node.registered_at.as_ms())
        })
    }
}

/// Assigns the token's only pool to a node that names none. Returns whether the node is pinned to
/// its pool.
pub(crate) fn take_pool(
    state: &FleetState,
    context: &Context<'_>,
    request: &mut RegisterNodeRequest,
) -> bool {
    let Some((token, _)) = joining(state, context) else { return false };
    if let ([pool], None) = (token.scope.pools(), pool(request)) {
        let metadata = request.metadata.get_or_insert_with(NodeMetadata::default);
        metadata.labels.insert(POOL_LABEL.to_owned(), pool.to_string());
    }
    !token.scope.is_all()
}

pub(crate) fn use_once(state: &mut FleetState, context: &Context<'_>) {
    let Some((token, JoinTerms { nodes, uses_left: Some(left) })) = joining(state, context) else {
        return;
    };
    let join = Some(JoinTerms { nodes, uses_left: Some(left.saturating_sub(1)) });
    let used = Token { join, ..(*token).clone() };
    state.tokens.insert(Arc::clone(&token.id), Arc::new(used));
}

fn joining(state: &FleetState, context: &Context<'_>) -> Option<(Arc<Token>, JoinTerms)> {
    let token = state.tokens.get(context.token_id)?;
    Some((Arc::clone(token), token.join.clone()?))
}

fn pool(request: &RegisterNodeRequest) -> Option<&str> {
    let pool = request.metadata.as_ref()?.labels.get(POOL_LABEL)?;
    (!pool.is_empty()).then_some(pool)
}
