//! The facts that feature level 2 reads from stored messages. When the level rises to 3, they are
//! read once more, and stored in fields.

use crate::{
    node::model::Node,
    operation::{hold::OperatorHold, model::Operation},
    rollout::model::{Member, Rollout},
    state::FleetState,
    wording::wording,
};

/// The prefixes of an agent's errors for a program that was interrupted, or that asks for a retry.
const INTERRUPTED: [&str; 4] = ["exit status", "signal", "the agent exited", "the agent was stop"];

/// Returns whether the operation's last attempt had started its program.
pub(crate) fn program_started(operation: &Operation) -> bool {
    INTERRUPTED.iter().any(|text| operation.message.starts_with(text))
}

/// Returns the name of the pool's preflight check, unless it has changed since `check` began.
pub(crate) fn preflight_check<'a>(
    state: &'a FleetState,
    node: &Node,
    check: &Operation,
) -> Option<&'a str> {
    let name = &*state.spec_of(node)?.preflight;
    let is_named = |level| *check.reason == *wording!(level, awaiting_preflight(name));
    (is_named(state.level()) || is_named(1)).then_some(name)
}

/// Returns whether the node's cordon has the message of the rollout's failure on it.
pub(crate) fn is_held_by_rollout(node: &Node, rollout: &Rollout) -> bool {
    rollout.member(node.id.as_str()).is_some_and(|one| node.is_held_for(one))
}

/// Returns whether a cordon has the message of the operation's failure.
pub(crate) fn is_hold_of(hold: &OperatorHold, operation: &Operation) -> bool {
    hold.reason == operation.message
}

/// Returns whether two operations ran the same preflight check.
pub(crate) fn is_same_check(one: &Operation, check: &Operation) -> bool {
    one.reason == check.reason
}

impl Node {
    /// Returns whether the node's cordon has the message of a rollout's failure on it. Below feature
    /// level 3, that is how a rollout recognizes its own cordon.
    pub fn is_held_for(&self, member: &Member) -> bool {
        self.operator_hold().is_some_and(|hold| hold.reason == member.message)
            && !member.message.is_empty()
    }
}
