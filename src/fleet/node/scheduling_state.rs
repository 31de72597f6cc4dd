use std::fmt;

use crate::{time::LogTime, wording::wording};

/// A node's cordon, drain and termination state. Health reports and missed heartbeats do not change
/// it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SchedulingState {
    /// The node accepts work.
    Active,
    /// The node accepts no new work.
    Cordoned,
    /// The node's work is being evicted.
    Draining(Drain),
    /// The node's machine is terminated.
    Terminated,
}

/// The progress of a drain.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Drain {
    /// The time at which the drain stops waiting, if it has a deadline.
    pub deadline: Option<LogTime>,
    /// Whether the node was cordoned before the drain. A refused drain restores the cordon.
    pub cordoned_before: bool,
    /// Whether the workload system accepted the drain.
    pub accepted: bool,
    /// Whether the leader last saw the node free. Below feature level 3, this is also set at the
    /// deadline and never cleared. From level 3 on, it permits nothing.
    pub drained: bool,
    /// Whether an unhealthy verdict started the drain. Clearing the verdict then cancels it.
    pub for_verdict: bool,
}

impl Drain {
    /// Returns whether the deadline has passed, so that the node's jobs may be ended.
    pub fn is_overdue(&self, now: LogTime) -> bool {
        self.deadline.is_some_and(|at| at <= now)
    }
}

/// An input to the [`SchedulingState`] state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SchedulingStep {
    Cordon,
    Uncordon,
    /// After a repair, undoes the drain that an unhealthy verdict started, but keeps an operator's
    /// cordon.
    Restore,
    Drain {
        deadline: Option<LogTime>,
        for_verdict: bool,
    },
    AcceptDrain,
    RefuseDrain,
    /// Cancels a drain because the verdict that started it was cleared.
    CancelDrain,
    FinishDrain,
    Terminate,
}

/// The reason that a step is invalid in a node's scheduling state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InvalidSchedulingStep {
    NotCordoned,
    OtherDrain,
    /// Any other reason, as a message that is the same at every feature level.
    Other(&'static str),
}

impl InvalidSchedulingStep {
    pub(crate) fn text(self, level: u32) -> &'static str {
        match self {
            Self::NotCordoned => wording!(level, nothing_to_uncordon()),
            Self::OtherDrain => wording!(level, drain_is_not_for_verdict()),
            Self::Other(text) => text,
        }
    }
}

impl SchedulingState {
    /// Returns the drain that has started and not yet finished, if there is one.
    pub fn unfinished_drain(self) -> Option<Drain> {
        self.draining().ok().filter(|drain| !drain.drained)
    }

    /// The transition table. Returns the state after `step`, which may be unchanged, or the reason
    /// that the step is invalid.
    pub(crate) fn next(self, step: SchedulingStep) -> Result<Self, InvalidSchedulingStep> {
        match step {
            SchedulingStep::Cordon => self.cordon(),
            SchedulingStep::Uncordon => self.uncordon(),
            SchedulingStep::Restore => match self {
                Self::Draining(drain) if drain.for_verdict => Ok(drain.before()),
                Self::Draining(_) => Ok(Self::Cordoned),
                Self::Active | Self::Cordoned => Ok(self),
                Self::Terminated => Err(InvalidSchedulingStep::Other("is terminated")),
            },
            SchedulingStep::Drain { deadline, for_verdict } => self.drain(deadline, for_verdict),
            SchedulingStep::AcceptDrain => {
                self.draining().map(|drain| Self::Draining(Drain { accepted: true, ..drain }))
            }
            SchedulingStep::FinishDrain => {
                self.draining().map(|drain| Self::Draining(Drain { drained: true, ..drain }))
            }
            SchedulingStep::RefuseDrain => match self.draining()? {
                Drain { drained: true, .. } => {
                    Err(InvalidSchedulingStep::Other("is drained already; uncordon it instead"))
                }
                drain => Ok(drain.before()),
            },
            SchedulingStep::CancelDrain => match self.draining()? {
                Drain { for_verdict: false, .. } => Err(InvalidSchedulingStep::OtherDrain),
                drain => Ok(drain.before()),
            },
            SchedulingStep::Terminate => Ok(Self::Terminated),
        }
    }

    fn cordon(self) -> Result<Self, InvalidSchedulingStep> {
        match self {
            Self::Active | Self::Cordoned => Ok(Self::Cordoned),
            Self::Draining(drain) => Ok(Self::Draining(Drain { cordoned_before: true, ..drain })),
            Self::Terminated => Err(InvalidSchedulingStep::Other("is terminated")),
        }
    }

    /// Uncordons the node. This also cancels a drain, because the caller wants the node to accept
    /// work.
    fn uncordon(self) -> Result<Self, InvalidSchedulingStep> {
        match self {
            Self::Active => Err(InvalidSchedulingStep::NotCordoned),
            Self::Cordoned | Self::Draining(_) => Ok(Self::Active),
            Self::Terminated => Err(InvalidSchedulingStep::Other("is terminated")),
        }
    }

    fn drain(
        self,
        deadline: Option<LogTime>,
        for_verdict: bool,
    ) -> Result<Self, InvalidSchedulingStep> {
        let fresh = Drain { deadline, for_verdict, ..Drain::default() };
        match self {
            Self::Active => Ok(Self::Draining(fresh)),
            Self::Cordoned => Ok(Self::Draining(Drain { cordoned_before: true, ..fresh })),
            // A node's recovery cancels its drain only if bad health was the drain's sole cause.
            Self::Draining(drain) => Ok(Self::Draining(Drain {
                deadline,
                for_verdict: drain.for_verdict && for_verdict,
                ..drain
            })),
            Self::Terminated => Err(InvalidSchedulingStep::Other("is terminated")),
        }
    }

    fn draining(self) -> Result<Drain, InvalidSchedulingStep> {
        match self {
            Self::Draining(drain) => Ok(drain),
            Self::Active | Self::Cordoned | Self::Terminated => {
                Err(InvalidSchedulingStep::Other("is not draining"))
            }
        }
    }
}

impl Drain {
    /// Returns the node's state before the drain.
    fn before(self) -> SchedulingState {
        if self.cordoned_before { SchedulingState::Cordoned } else { SchedulingState::Active }
    }
}

impl fmt::Display for SchedulingState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Active => "active",
            Self::Cordoned => "cordoned",
            Self::Draining(Drain { drained: false, .. }) => "draining",
            Self::Draining(Drain { drained: true, .. }) => "drained",
            Self::Terminated => "terminated",
        })
    }
}

#[cfg(test)]
#[path = "scheduling_state_test.rs"]
mod tests;
