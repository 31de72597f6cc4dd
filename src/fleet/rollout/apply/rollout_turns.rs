//! Starts and finishes a rollout's action on individual nodes.

use std::sync::Arc;

use navarch_proto::fleet::{Accepted, AdvanceRollout};

use super::rollouts;
use crate::{
    event::{Context, EventKind},
    ids::NodeId,
    instance::{model::Instance, state::InstanceState},
    limits::MAX_REFRESHED,
    node::model::Node,
    operation::{
        apply::{
            lifecycle::{Note, edit, settle_from},
            operations,
        },
        hold::DrainRequest,
        model::{Operation, OperationState, Step},
    },
    outcome::Refusal,
    rollout::{
        id::RolloutId,
        model::{Member, MemberState, Rollout, RolloutState},
        turn::Readiness,
    },
    state::FleetState,
};

pub(crate) fn advance(
    proposal: &AdvanceRollout,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let rollout = rollouts::find(state, proposal.rollout_id)?;
    let starting = check(proposal, state, context, &rollout)?;
    let (id, now) = (rollout.id, context.now);
    let due = rollout.in_progress().filter_map(|(node_id, member)| {
        let is_verified = matches!(state.replacement_result(&rollout, member, now), Some(Ok(_)));
        let result = state.member_result(&rollout, node_id, member, now)?;
        let is_replaced =
            result.0 == MemberState::Succeeded && state.removal_by_owner(node_id, member).is_some();
        Some((node_id, result, is_verified || is_replaced))
    });
    for (node_id, (end, message), is_verified) in due.collect::<Vec<_>>() {
        rollouts::edit(state, id, |rollout| rollout.has_passed_canary |= is_verified);
        record(state, context, id, node_id, end, &message);
        // An external pool has no target, so no limit would count the machine that it now lacks.
        let removal =
            rollout.member(node_id.as_str()).and_then(|one| state.removal_by_owner(node_id, one));
        let is_running = state.rollout(id).is_some_and(|one| one.state == RolloutState::Running);
        if end == MemberState::Failed && removal.is_some() && is_running {
            let reason = format!("node {node_id} failed: {message}");
            rollouts::enter(state, context, id, RolloutState::Paused, &reason);
        }
    }
    for skipped in &proposal.skip {
        if let Ok(node_id) = NodeId::new(&skipped.node_id) {
            skip(state, context, &rollout, &node_id, &skipped.reason);
        }
    }
    for node in starting {
        begin(state, context, &rollout, &node);
    }
    Ok(Accepted::default())
}

/// Returns the nodes to start, if the safety rules allow all of them. Recording results or skips
/// can pause or end the rollout, so a proposal never combines those with starts.
fn check(
    proposal: &AdvanceRollout,
    state: &FleetState,
    context: &Context<'_>,
    rollout: &Rollout,
) -> Result<Vec<Arc<Node>>, Refusal> {
    let AdvanceRollout { start, skip, .. } = proposal;
    if start.len() + skip.len() > MAX_REFRESHED || !(start.is_empty() || skip.is_empty()) {
        return Err(Refusal::invalid(format!(
            "a rollout update may start or skip up to {MAX_REFRESHED} nodes, but not do both"
        )));
    }
    let (mut gate, mut nodes) = (state.gate(context.now), Vec::<Arc<Node>>::new());
    let has_results = !start.is_empty() && state.has_due_results(rollout, context.now);
    for id in start {
        let member = rollout.member(id).filter(|one| one.state == MemberState::Pending);
        let ready = state.node(id).zip(member).filter(|(node, member)| {
            state.readiness(rollout, &node.id, member) == Readiness::Ready
                && !has_results
                && nodes.iter().all(|other| other.id != node.id)
        });
        let Some((node, _)) = ready else {
            return Err(Refusal::stale(format!("node {id} or its rollout has changed")));
        };
        gate.take_turn(rollout, node).map_err(|denial| Refusal::stale(denial.reason))?;
        nodes.push(Arc::clone(node));
    }
    Ok(nodes)
}

fn begin(state: &mut FleetState, context: &mut Context<'_>, rollout: &Rollout, node: &Node) {
    let (id, now) = (node.id.as_str(), context.now);
    let Some(member) = rollout.member(id) else { return };
    let (is_retry, message) = (state.is_held_by_rollout(node, rollout), Arc::default());
    let mut member =
        Member { state: MemberState::InProgress, message, since: now, is_retry, ..member.clone() };
    // A replacement that had the wrong driver may still be running, and no other is launched then.
    if rollout.goal() == Step::Terminate && !rollout.spec.expected_driver.is_empty() {
        member.successor = state.instance_of(node).and_then(|one| one.replaced_by.clone());
    }
    rollouts::edit(state, rollout.id, |rollout| rollout.put(node.id.clone(), member));
    operations::create(state, context, node, FleetState::planned_need(rollout));
    if is_retry {
        // On a retry, a drain replaces the node's cordon at once, so that no job starts in between.
        edit(state, id, |lifecycle| {
            lifecycle.hold = None;
            let drain = Some(DrainRequest::until(None));
            lifecycle.operation.iter_mut().for_each(|operation| operation.drain = drain);
        });
    }
    settle_from(state, context, node, Note::default());
}

/// Skips a node in a rollout, unless the rollout's action has already started on it.
fn skip(
    state: &mut FleetState,
    context: &mut Context<'_>,
    rollout: &Rollout,
    id: &NodeId,
    reason: &str,
) {
    let member = state.rollout(rollout.id).and_then(|one| one.member(id.as_str()));
    let node = state.node(id.as_str()).cloned();
    let is_undoable = |node: &Arc<Node>| node.operation().is_some_and(|one| !one.has_acted());
    match (member.map(|one| one.state), node.filter(is_undoable)) {
        (Some(MemberState::Pending), _) if rollout.is_open() => {
            record(state, context, rollout.id, id, MemberState::Skipped, reason);
        }
        (Some(MemberState::InProgress), Some(node)) => {
            leave_out(state, context, &node, reason);
            operations::finish(state, context, id.as_str(), OperationState::Canceled, reason);
            settle_from(state, context, &node, Note { kind: None, reason: reason.to_owned() });
        }
        _ => {}
    }
}

/// Marks a node as skipped before its rollout operation is canceled, so that it is not retried.
pub(crate) fn leave_out(
    state: &mut FleetState,
    context: &mut Context<'_>,
    node: &Node,
    reason: &str,
) {
    if let Some(id) = node.operation().and_then(|operation| operation.rollout) {
        record(state, context, id, &node.id, MemberState::Skipped, reason);
    }
}

/// Records the end of an operation in its rollout, if it has one.
pub(crate) fn end(
    state: &mut FleetState,
    context: &mut Context<'_>,
    operation: &Operation,
    end: OperationState,
    message: &str,
) {
    let (node_id, now) = (&operation.node_id, context.now);
    let Some(rollout) = state.rollout_of(operation).cloned() else { return };
    let member = rollout.member(node_id.as_str());
    let Some(member) = member.filter(|one| one.state == MemberState::InProgress) else { return };
    match end {
        // The rollout is not done with a terminated node until the replacement is verified.
        OperationState::Succeeded
            if operation.goal == Step::Terminate
                && !operation.has_done(Step::LaunchReplacement) => {}
        OperationState::Succeeded if operation.expects_new_node() => {}
        OperationState::Succeeded => {
            let replaced = member.successor.as_ref().map(|id| format!("replaced by instance {id}"));
            rollouts::edit(state, rollout.id, |rollout| rollout.has_passed_canary = true);
            let message = replaced.unwrap_or_default();
            record(state, context, rollout.id, node_id, MemberState::Succeeded, &message);
        }
        OperationState::Failed => {
            record(state, context, rollout.id, node_id, MemberState::Failed, message);
        }
        _ => rollouts::edit(state, rollout.id, |rollout| {
            rollout.set(node_id, MemberState::Pending, message, now);
        }),
    }
}

/// Records a rollout's result for one node, and pauses or ends the rollout if necessary.
fn record(
    state: &mut FleetState,
    context: &mut Context<'_>,
    id: RolloutId,
    node_id: &NodeId,
    end: MemberState,
    message: &str,
) {
    let has_failed = end == MemberState::Failed;
    rollouts::edit(state, id, |rollout| {
        rollout.set(node_id, end, message, context.now);
        rollout.failures = rollout.failures.saturating_add(has_failed.into());
    });
    let Some(rollout) = state.rollout(id).cloned() else { return };
    let event = rollouts::event(EventKind::RolloutNodeFinished, &rollout, message);
    context.emit(event.change("node", "", node_id).change("result", "", end));
    let (failures, is_canary) = (rollout.failures, !rollout.has_passed_canary);
    if has_failed && rollout.has_too_many_failures() && rollout.state == RolloutState::Running {
        let reason = match (is_canary, failures) {
            (true, _) => format!("the canary {node_id} failed: {message}"),
            (false, 1) => format!("node {node_id} failed: {message}"),
            (false, _) => format!("{failures} nodes failed, most recently {node_id}: {message}"),
        };
        rollouts::enter(state, context, id, RolloutState::Paused, &reason);
    }
    rollouts::end_if_complete(state, context, id);
}

/// Assigns a newly requested or launched instance to a rollout node that needs a replacement, if
/// any. A launched machine takes the place of a pending request, which may still be rejected.
pub(crate) fn assign_successor(state: &mut FleetState, context: &Context<'_>, id: &str) {
    let Some(instance) = state.instance(id).filter(|one| one.is_live()) else { return };
    let all = || state.rollouts().filter(|one| one.goal() == Step::Terminate);
    let is_own = |(_, member): (&NodeId, &Member)| member.successor.as_ref() == Some(&instance.id);
    if all().flat_map(|rollout| rollout.in_progress()).any(is_own) {
        return;
    }
    let is_request = |one: &Arc<Instance>| one.state == InstanceState::Provisioning;
    let is_waiting = |(node, member): &(&NodeId, &Member)| match &instance.replaces {
        Some(old) => state.node_of_instance(old.as_str()).is_some_and(|one| one.id == **node),
        None => {
            let successor = member.successor.as_ref().and_then(|id| state.instance(id.as_str()));
            let displaces = !is_request(instance) && successor.is_some_and(is_request);
            member.pool.as_ref() == Some(&instance.pool)
                && state.has_left(node)
                && (displaces || state.lacks_successor(member, context.now))
        }
    };
    let found = all().find_map(|rollout| {
        let (node, member) = rollout.in_progress().find(is_waiting)?;
        let member = Member { successor: Some(instance.id.clone()), ..member.clone() };
        Some((rollout.id, node.clone(), member))
    });
    if let Some((id, node, member)) = found {
        rollouts::edit(state, id, |rollout| rollout.put(node, member));
    }
}
