//! The facts that feature level 2 reads from stored messages. When the level rises to 3, they are
//! read once more, and stored in fields.

use std::sync::Arc;

use super::edit;
use crate::{
    lifecycle::{Cause, HoldOwner, Operation, OperationState},
    model::Node,
    state::FleetState,
    wording::wording,
};

/// The prefixes of an agent's errors for a program that was interrupted, or that asks for a retry.
const INTERRUPTED: [&str; 4] = ["exit status", "signal", "the agent exited", "the agent was stop"];

/// Returns whether the operation's last attempt had started its program.
pub(super) fn program_started(operation: &Operation) -> bool {
    INTERRUPTED.iter().any(|text| operation.message.starts_with(text))
}

/// Returns the name of the pool's preflight check, unless it has changed since `check` began.
pub(super) fn preflight_check<'a>(
    state: &'a FleetState,
    node: &Node,
    check: &Operation,
) -> Option<&'a str> {
    let name = &*state.spec_of(node)?.preflight;
    let is_named = |level| *check.reason == *wording!(level, awaiting_preflight(name));
    (is_named(state.level()) || is_named(1)).then_some(name)
}

fn hold_owner(state: &FleetState, node: &Node) -> Option<HoldOwner> {
    let reason = &node.operator_hold()?.reason;
    let rollouts = state.rollouts().filter(|rollout| {
        rollout.member(node.id.as_str()).is_some_and(|member| node.is_held_for(member))
    });
    let rollout = rollouts.map(|rollout| rollout.id).max();
    rollout.map(HoldOwner::Rollout).or_else(|| {
        let failed = state.finished_operations().rev().find(|one| {
            one.state == OperationState::Failed
                && (&one.node_id, &one.message) == (&node.id, reason)
        });
        failed.map(|one| HoldOwner::Operation(one.id))
    })
}

pub(in crate::proposal) fn convert(state: &mut FleetState) {
    let is_affected =
        |node: &&Arc<Node>| node.operator_hold().is_some() || node.operation().is_some();
    for node in state.nodes.iter().filter(is_affected).cloned().collect::<Vec<_>>() {
        let owner = hold_owner(state, &node).unwrap_or(HoldOwner::Operator);
        let check = node.operation().filter(|one| one.cause == Cause::Preflight);
        let check = check.and_then(|one| preflight_check(state, &node, one)).unwrap_or_default();
        let check = Arc::from(check);
        edit(state, node.id.as_str(), |lifecycle| {
            lifecycle.hold.iter_mut().for_each(|hold| hold.owner = owner);
            if let Some(operation) = &mut lifecycle.operation {
                operation.program_started = program_started(operation);
                operation.preflight_check = check;
            }
        });
    }
}
