use navarch_proto::{api, fleet::FailureKind};

use crate::wording::wording;

/// The lifecycle state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::Display)]
#[strum(serialize_all = "snake_case")]
pub enum InstanceState {
    /// The launch request is recorded, and the provider has given no final response.
    Provisioning,
    /// The machine is launched, but its agent has not registered.
    PendingRegistration,
    /// The machine's agent has registered.
    Running,
    /// Termination is requested but not yet confirmed by the provider.
    Terminating,
    /// The provider confirmed the termination.
    Terminated,
    /// The launch request or the machine failed.
    Failed,
}

impl InstanceState {
    /// All states, in lifecycle order.
    pub const ALL: [Self; 6] = [
        Self::Provisioning,
        Self::PendingRegistration,
        Self::Running,
        Self::Terminating,
        Self::Terminated,
        Self::Failed,
    ];
}

/// Whether a failed instance still has a machine that costs money.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Machine {
    Present,
    Absent,
}

/// An input to the instance state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum InstanceStep {
    /// The provider launched a machine, possibly after the launch timed out.
    Launch,
    /// An agent registered on the machine.
    Join,
    Fail(FailureKind),
    /// Termination is requested.
    Terminate,
    /// The provider confirmed the termination.
    ConfirmGone,
}

/// The reason that a step is invalid in an instance's state.
#[derive(Clone, Copy, Debug)]
pub(crate) enum InvalidStep {
    Terminating,
    AwaitingTermination,
    LaunchPending,
    LaunchPendingKeepsSlot,
    AlreadyLaunched,
    MachineTerminated,
    /// Any other reason, as a message that is the same at every feature level.
    Other(&'static str),
}

impl InvalidStep {
    pub(crate) fn text(self, level: u32) -> &'static str {
        match self {
            Self::Terminating => wording!(level, instance_terminating()),
            Self::AwaitingTermination => wording!(level, awaiting_termination()),
            Self::LaunchPending => wording!(level, launch_pending()),
            Self::LaunchPendingKeepsSlot => wording!(level, launch_pending_keeps_slot()),
            Self::AlreadyLaunched => wording!(level, already_launched()),
            Self::MachineTerminated => wording!(level, machine_terminated()),
            Self::Other(text) => text,
        }
    }
}

/// The transition table. Returns the state after `step`, which may be unchanged, or the reason that
/// the step is invalid.
pub(crate) fn next_state(
    state: InstanceState,
    machine: Machine,
    step: InstanceStep,
) -> Result<InstanceState, InvalidStep> {
    match state {
        InstanceState::Provisioning => from_provisioning(step),
        InstanceState::PendingRegistration => from_pending(step),
        InstanceState::Running => from_running(step),
        InstanceState::Terminating => match step {
            InstanceStep::Launch | InstanceStep::Terminate => Ok(InstanceState::Terminating),
            InstanceStep::ConfirmGone => Ok(InstanceState::Terminated),
            InstanceStep::Join => Err(InvalidStep::Terminating),
            InstanceStep::Fail(_) => Err(InvalidStep::AwaitingTermination),
        },
        InstanceState::Terminated => match step {
            // A machine that the provider launches after its instance has already failed or
            // terminated is marked for termination.
            InstanceStep::Launch => Ok(InstanceState::Terminating),
            InstanceStep::Terminate | InstanceStep::ConfirmGone => Ok(InstanceState::Terminated),
            InstanceStep::Join | InstanceStep::Fail(_) => Err(InvalidStep::MachineTerminated),
        },
        InstanceState::Failed => match (step, machine) {
            (InstanceStep::Launch, _) | (InstanceStep::Terminate, Machine::Present) => {
                Ok(InstanceState::Terminating)
            }
            (InstanceStep::Terminate, Machine::Absent) => {
                Err(InvalidStep::Other("it has no machine"))
            }
            (InstanceStep::ConfirmGone, _) => {
                Err(InvalidStep::Other("it was never asked to terminate"))
            }
            (InstanceStep::Join | InstanceStep::Fail(_), _) => {
                Err(InvalidStep::Other("it has failed already"))
            }
        },
    }
}

fn from_provisioning(step: InstanceStep) -> Result<InstanceState, InvalidStep> {
    match step {
        InstanceStep::Launch => Ok(InstanceState::PendingRegistration),
        // The agent registered before the provider's launch response arrived. The instance becomes
        // running when that response is recorded.
        InstanceStep::Join => Ok(InstanceState::Provisioning),
        InstanceStep::Fail(kind) => match kind {
            FailureKind::Capacity
            | FailureKind::Quota
            | FailureKind::Invalid
            | FailureKind::Withdrawn
            | FailureKind::Refused
            | FailureKind::LaunchTimeout => Ok(InstanceState::Failed),
            FailureKind::Unspecified
            | FailureKind::Stale
            | FailureKind::Vanished
            | FailureKind::Ended
            | FailureKind::NodeLost
            | FailureKind::NodeUnhealthy
            | FailureKind::Preflight
            | FailureKind::NotJoined
            | FailureKind::BadGpu => Err(InvalidStep::LaunchPending),
        },
        InstanceStep::Terminate => Err(InvalidStep::LaunchPendingKeepsSlot),
        InstanceStep::ConfirmGone => Err(InvalidStep::LaunchPending),
    }
}

fn from_pending(step: InstanceStep) -> Result<InstanceState, InvalidStep> {
    match step {
        InstanceStep::Launch => Ok(InstanceState::PendingRegistration),
        InstanceStep::Join => Ok(InstanceState::Running),
        InstanceStep::Fail(kind) => match kind {
            FailureKind::Stale | FailureKind::Vanished | FailureKind::Ended => {
                Ok(InstanceState::Failed)
            }
            FailureKind::Unspecified
            | FailureKind::Capacity
            | FailureKind::Quota
            | FailureKind::Invalid
            | FailureKind::Withdrawn
            | FailureKind::Refused
            | FailureKind::LaunchTimeout => Err(InvalidStep::AlreadyLaunched),
            FailureKind::NodeLost
            | FailureKind::NodeUnhealthy
            | FailureKind::Preflight
            | FailureKind::NotJoined
            | FailureKind::BadGpu => Err(InvalidStep::Other("no node runs on it")),
        },
        InstanceStep::Terminate => Ok(InstanceState::Terminating),
        InstanceStep::ConfirmGone => Err(InvalidStep::Other("it was never asked to terminate")),
    }
}

fn from_running(step: InstanceStep) -> Result<InstanceState, InvalidStep> {
    match step {
        InstanceStep::Launch | InstanceStep::Join => Ok(InstanceState::Running),
        InstanceStep::Fail(kind) => match kind {
            FailureKind::Vanished
            | FailureKind::Ended
            | FailureKind::NodeLost
            | FailureKind::NodeUnhealthy
            | FailureKind::Preflight
            | FailureKind::BadGpu => Ok(InstanceState::Failed),
            FailureKind::Stale => Err(InvalidStep::Other("its node has registered")),
            FailureKind::NotJoined => Err(InvalidStep::Other("its node must be drained first")),
            FailureKind::Unspecified
            | FailureKind::Capacity
            | FailureKind::Quota
            | FailureKind::Invalid
            | FailureKind::Withdrawn
            | FailureKind::Refused
            | FailureKind::LaunchTimeout => Err(InvalidStep::AlreadyLaunched),
        },
        InstanceStep::Terminate => Ok(InstanceState::Terminating),
        InstanceStep::ConfirmGone => Err(InvalidStep::Other("it was never asked to terminate")),
    }
}

impl From<InstanceState> for api::InstanceState {
    fn from(state: InstanceState) -> Self {
        match state {
            InstanceState::Provisioning => Self::Provisioning,
            InstanceState::PendingRegistration => Self::PendingRegistration,
            InstanceState::Running => Self::Running,
            InstanceState::Terminating => Self::Terminating,
            InstanceState::Terminated => Self::Terminated,
            InstanceState::Failed => Self::Failed,
        }
    }
}

#[cfg(test)]
#[path = "state_test.rs"]
mod tests;
