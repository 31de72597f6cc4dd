//! The stored countdowns of a node's jobs.

use super::{
    hold::DrainRequest,
    model::{Operation, Step},
};
use crate::{node::model::Node, rollout::model::RolloutState, state::FleetState, time::LogTime};

/// The clocks behind the deadline of an operation's drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Clocks {
    /// The clock of the operation's own reason: a request, or a rollout's turn.
    pub own: DrainRequest,
    /// The clock of the node's faults, which outlasts operations.
    pub fault: DrainRequest,
}

impl Clocks {
    /// Clocks that have not started.
    pub const NONE: Self =
        Self { own: DrainRequest::until(None), fault: DrainRequest::until(None) };
}

/// All countdowns of a node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Countdowns {
    /// The operation's drain, with the deadline that applies.
    pub drain: Option<DrainRequest>,
    /// The countdown for the jobs that a fault has stopped.
    pub dead_work: DrainRequest,
    /// The clocks behind the drain's deadline.
    pub clocks: Clocks,
}

impl Node {
    /// Returns the countdowns that are stored for the node.
    pub fn countdowns(&self) -> Countdowns {
        let (drain, lifecycle) = (self.operation().and_then(|one| one.drain), self.lifecycle());
        Countdowns { drain, dead_work: lifecycle.dead_work, clocks: lifecycle.clocks }
    }
}

impl Operation {
    /// Returns whether the operation has yet to start its own drain.
    pub fn awaits_drain(&self) -> bool {
        match self.step() {
            Some(Step::Drain) => self.started_at.is_none(),
            _ => self.plan.contains(&Step::Drain),
        }
    }
}

impl FleetState {
    /// Returns whether the operation's rollout is running, or it has none.
    pub fn is_turn_running(&self, operation: &Operation) -> bool {
        self.rollout_of(operation).is_none_or(|one| one.state == RolloutState::Running)
    }

    /// Returns whether any fault of the node has lasted long enough to end jobs for it.
    pub fn has_confirmed_fault(&self, node: &Node, now: LogTime) -> bool {
        !node.is_unconfirmed()
            && node.faults().any(|one| !one.is_earlier() && self.is_confirmed(node, one, now))
    }
}
