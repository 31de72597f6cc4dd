//! Converts the state when the feature level rises.

use std::sync::Arc;

use super::{
    convert,
    feature::Feature,
    messages::{preflight_check, program_started},
};
use crate::{
    event::Context,
    incident::apply::follow,
    instance::apply::relaunches,
    machine::apply::{acts, confirmation},
    node::model::Node,
    operation::{
        apply::lifecycle::edit,
        hold::HoldOwner,
        model::{Cause, OperationState},
    },
    state::FleetState,
};

/// Converts the records of the previous feature level to those of `level`.
pub(crate) fn enter_level(state: &mut FleetState, context: &mut Context<'_>, level: u32) {
    if level == Feature::AuditLog.level() {
        state.audit.begin(&state.journal);
    }
    if level == Feature::RelaunchLimit.level() {
        let pools: Vec<_> = state.pools.keys().cloned().collect();
        for pool in pools {
            relaunches::count_known(state, pool.as_str());
        }
    }
    if let Some(adoption) = state.adoption {
        state.restored_ms = adoption.restored_ms;
    }
    if level == Feature::Operations.level() {
        convert::convert(state, context);
    }
    if level == Feature::TypedReasons.level() {
        store_facts(state);
    }
    if level == Feature::Incidents.level() {
        follow::begin(state);
    }
    if level == Feature::Machines.level() {
        acts::begin(state);
        confirmation::withdraw_all(state);
    }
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

/// Stores in fields what feature level 2 reads from messages.
fn store_facts(state: &mut FleetState) {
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
