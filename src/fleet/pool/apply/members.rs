//! Records the members of external pools. Requires feature level 3.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, RecordMembers};

use crate::{
    event::{Context, Event, EventKind, Subject},
    health::apply::findings,
    ids::PoolName,
    limits::MAX_REFRESHED,
    node::model::Node,
    operation::apply::{holds, lifecycle},
    outcome::Refusal,
    pool::membership::Membership,
    state::FleetState,
};

pub(crate) fn apply(
    proposal: &RecordMembers,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    if proposal.spec_revision != state.spec_revision {
        return Err(Refusal::stale("the configuration has changed; evaluate its selectors again"));
    }
    if proposal.nodes.len() > MAX_REFRESHED {
        return Err(Refusal::invalid(format!(
            "cannot record {} members in one request; the limit is {MAX_REFRESHED}",
            proposal.nodes.len()
        )));
    }
    for selection in &proposal.nodes {
        let Some(node) = state.node(&selection.node_id).cloned() else { continue };
        let specs = state.selecting_pools().filter(|spec| selection.pools.contains(&spec.name));
        let matches: Vec<_> =
            specs.filter_map(|spec| Some(state.pool(&spec.name)?.name.clone())).collect();
        if state.is_changed_by_selection(&node, &matches) {
            let membership = state.membership(&node, &matches);
            assign(state, context, &node, membership);
        }
    }
    for (name, gaps) in &proposal.pools {
        state.bill_members(name);
        let pool = state.pools.get_mut(name.as_str());
        if let Some(status) = pool.and_then(|pool| Arc::make_mut(pool).external.as_mut()) {
            status.gaps = Some(gaps.clone());
        }
    }
    Ok(Accepted::default())
}

fn assign(state: &mut FleetState, context: &mut Context<'_>, node: &Node, next: Membership) {
    let (id, level, now) = (node.id.as_str(), state.level(), context.now);
    let name = |pool: &Option<PoolName>| pool.as_ref().map(ToString::to_string).unwrap_or_default();
    let event = Event::new(EventKind::NodeSelected, Subject::Node(id))
        .change("pool", name(&node.pool), name(&next.pool))
        .change("in_doubt", node.is_disputed, next.is_disputed);
    if event.has_changes() {
        context.emit(event);
    }
    let moves = next.pool != node.pool;
    let keeps_scheduler =
        state.notifier_of(next.pool.as_ref()) == state.notifier_of(node.pool.as_ref());
    if moves {
        state.end_spare(node);
    }
    state.nodes.update(id, |record| {
        record.enter_pool(next.pool, level, now);
        (record.selected_by, record.is_disputed) = (next.selected_by.into(), next.is_disputed);
        if !keeps_scheduler {
            (record.scheduler, record.joined_scheduler) = (None, false);
        }
    });
    let Some(moved) = state.node(id).filter(|_| moves).cloned() else {
        return lifecycle::settle(state, context, id);
    };
    let is_new = state.spec_of(node).is_none()
        && now < node.registered_at.plus_ms(state.settings.registration_timeout_ms);
    let is_checked = (is_new || node.awaits_preflight) && state.checks_new_member(&moved);
    state.nodes.update(id, |record| record.awaits_preflight = is_checked);
    findings::follow_readiness(state, context, &moved);
    holds::follow_scheduler(state, context, id);
}
