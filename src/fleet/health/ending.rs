//! The rule for the end of a fault. `docs/repairs.md` has it as a table.

use super::condition::{Condition, ConditionClass, ConditionSource};
use crate::{
    operation::repair_action::RepairAction, scheduler::occupancy::removal::JobRule, time::LogTime,
};

/// Something that has happened to a machine, and may show that a fault is over.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Evidence {
    /// A repair has succeeded.
    Repair {
        action: RepairAction,
        /// When it took effect, if the agent can have reported later faults already.
        at: Option<LogTime>,
        /// Whether an operator has chosen it.
        is_requested: bool,
    },
    /// Parts have been exchanged.
    Exchange(Exchanged),
    /// A report of all checks no longer has the fault.
    Reading,
    /// An operator has cleared the fault.
    Cleared,
}

/// What is new in a machine, as far as one fault is concerned.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exchanged {
    /// The GPU or the network card that has the fault.
    Part,
    /// All GPUs, and so the board that connects them.
    Board,
    /// All GPUs and all network cards.
    Host,
}

impl Condition {
    /// Returns whether `evidence` ends the condition. What a check reads can only be overridden by an
    /// operator, because it would be reported again.
    pub(crate) fn is_ended_by(&self, evidence: Evidence) -> bool {
        let is_event = self.source == ConditionSource::Event;
        let is_fault = is_event && self.class == ConditionClass::Fault;
        match evidence {
            Evidence::Repair { action, at, is_requested } => {
                // If no repair is known for a fault, an operator's choice counts once.
                let is_chosen =
                    is_requested && self.action().is_none() && self.tried < Some(action);
                let covers = self.least_repair() <= action || is_chosen;
                is_fault
                    && at.is_none_or(|at| self.last_seen < at)
                    && (covers || !JobRule::Coverage.is_enforced())
            }
            Evidence::Exchange(new) if is_fault && self.event.is_none() => new != Exchanged::Board,
            Evidence::Exchange(_) => is_fault || self.is_wrong_values(),
            Evidence::Reading => self.source == ConditionSource::Check,
            Evidence::Cleared => is_event,
        }
    }

    /// Returns whether the fault is one that no boot ends.
    #[doc(hidden)]
    pub fn outlasts_boots(&self) -> bool {
        let boot = Evidence::Repair { action: RepairAction::Reboot, at: None, is_requested: false };
        self.source == ConditionSource::Event && self.is_fault() && !self.is_ended_by(boot)
    }
}
