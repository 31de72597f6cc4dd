//! The changes of a node's lifecycle that need no safety check, because they disrupt nothing. The
//! leader plans them, and the state machine stores them.

use super::{
    clocks::Countdowns,
    model::{OperationState, Step, StepResult},
    need::Need,
};
use crate::incident::model::TestResult;

/// One change of a node's lifecycle.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Transition {
    /// Ends the operator's cordon or drain.
    ExpireHold,
    /// Removes the interruption notices that have expired.
    DropExpiredNotices,
    /// The node no longer awaits its preflight check, for the given reason.
    SkipPreflight(String),
    /// The node no longer awaits its test, for the given reason.
    EndTest(TestResult, String),
    /// Creates an operation with these steps, which replaces the node's current operation, if any.
    Create(Need, Vec<Step>),
    /// Changes the current operation's main step, for example to a more disruptive repair.
    Replan(Need, Vec<Step>),
    /// Updates the current operation's reason without changing its steps.
    Restate(Need),
    /// Notes that the current step was started outside the operation.
    MarkStarted,
    /// Starts, suspends or resumes the countdowns of the operation's drain and of dead work.
    Count(Countdowns),
    /// Ends the current step, with a message.
    Conclude(StepResult, String),
    /// Marks the operation as blocked, for the given reason.
    Block(String),
    /// Ends the operation, with a message.
    Finish(OperationState, String),
}
