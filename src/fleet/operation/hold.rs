//! Cordons and drains by operators, which put a node in maintenance. All other holds (reasons to
//! accept no work) are derived from a node's conditions, its operation and its status as a spare.

use std::sync::Arc;

use super::model::OperationId;
use crate::{limits::MAX_REASON_BYTES, rollout::id::RolloutId, text::stored, time::LogTime};

/// An operator's cordon or drain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OperatorHold {
    /// The operator who cordoned or drained the node.
    pub actor: Arc<str>,
    /// The operator's reason.
    pub reason: Arc<str>,
    /// When the operator requested or last renewed the cordon or drain.
    pub since: LogTime,
    /// When the cordon or drain expires, if it does.
    pub until: Option<LogTime>,
    /// Whether the operator cordoned the node, which then stays cordoned if a drain is refused.
    pub cordons: bool,
    /// The drain that the operator requested, if any.
    pub drain: Option<DrainRequest>,
    /// What placed the hold. Below feature level 3, this is always `Operator`.
    pub owner: HoldOwner,
}

/// What placed an [`OperatorHold`]. A retry removes only the hold of the attempt that it repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HoldOwner {
    /// An operator's command.
    Operator,
    /// A requested repair that failed.
    Operation(OperationId),
    /// A rollout that failed on the node.
    Rollout(RolloutId),
    /// A failed repair or rollout whose record a restore has lost.
    LostAttempt,
}

impl OperatorHold {
    /// Returns a cordon that does not expire.
    pub(crate) fn cordon(actor: &str, reason: &str, now: LogTime) -> Self {
        let (actor, reason) = (stored(actor, MAX_REASON_BYTES), stored(reason, MAX_REASON_BYTES));
        let owner = HoldOwner::Operator;
        Self { actor, reason, since: now, until: None, cordons: true, drain: None, owner }
    }
}

/// An operator's or an operation's request to drain a node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DrainRequest {
    /// When the node's remaining jobs are killed, or `None` to wait until they finish.
    pub deadline: Option<LogTime>,
    /// Since when the deadline has not been counting down. It moves by that time when it resumes.
    pub suspended_at: Option<LogTime>,
}
