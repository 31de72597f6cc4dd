use std::fmt;

use navarch_proto::fleet::FailureKind;

/// The lifecycle state of an instance.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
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

impl fmt::Display for InstanceState {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Provisioning => "provisioning",
            Self::PendingRegistration => "pending_registration",
            Self::Running => "running",
            Self::Terminating => "terminating",
            Self::Terminated => "terminated",
            Self::Failed => "failed",
        })
    }
}

/// Whether a failed record still has a machine that costs money.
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

/// The transition table. Returns the state after `step`, which may be unchanged, or the reason that
/// the step is invalid.
pub(crate) fn next_state(
    state: InstanceState,
    machine: Machine,
    step: InstanceStep,
) -> Result<InstanceState, &'static str> {
    match state {
        InstanceState::Provisioning => from_provisioning(step),
        InstanceState::PendingRegistration => from_pending(step),
        InstanceState::Running => from_running(step),
        InstanceState::Terminating => match step {
            InstanceStep::Launch | InstanceStep::Terminate => Ok(InstanceState::Terminating),
            InstanceStep::ConfirmGone => Ok(InstanceState::Terminated),
            InstanceStep::Join => Err("it is being given back"),
            InstanceStep::Fail(_) => Err("it is being given back; wait for the provider"),
        },
        InstanceState::Terminated => match step {
            // A machine that appears late is terminated.
            InstanceStep::Launch => Ok(InstanceState::Terminating),
            InstanceStep::Terminate | InstanceStep::ConfirmGone => Ok(InstanceState::Terminated),
            InstanceStep::Join | InstanceStep::Fail(_) => Err("its machine is gone"),
        },
        InstanceState::Failed => match (step, machine) {
            (InstanceStep::Launch, _) | (InstanceStep::Terminate, Machine::Present) => {
                Ok(InstanceState::Terminating)
            }
            (InstanceStep::Terminate, Machine::Absent) => Err("it has no machine"),
            (InstanceStep::ConfirmGone, _) => Err("it was never asked to terminate"),
            (InstanceStep::Join | InstanceStep::Fail(_), _) => Err("it has failed already"),
        },
    }
}

fn from_provisioning(step: InstanceStep) -> Result<InstanceState, &'static str> {
    match step {
        InstanceStep::Launch => Ok(InstanceState::PendingRegistration),
        // The agent registered before the launch response, which will make the instance running.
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
            | FailureKind::BadGpu => Err("its order has not been answered"),
        },
        InstanceStep::Terminate => Err("its order has not been answered; it keeps its slot"),
        InstanceStep::ConfirmGone => Err("its order has not been answered"),
    }
}

fn from_pending(step: InstanceStep) -> Result<InstanceState, &'static str> {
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
            | FailureKind::LaunchTimeout => Err("it is bought already"),
            FailureKind::NodeLost
            | FailureKind::NodeUnhealthy
            | FailureKind::Preflight
            | FailureKind::BadGpu => Err("no node runs on it"),
        },
        InstanceStep::Terminate => Ok(InstanceState::Terminating),
        InstanceStep::ConfirmGone => Err("it was never asked to terminate"),
    }
}

fn from_running(step: InstanceStep) -> Result<InstanceState, &'static str> {
    match step {
        InstanceStep::Launch | InstanceStep::Join => Ok(InstanceState::Running),
        InstanceStep::Fail(kind) => match kind {
            FailureKind::Vanished
            | FailureKind::Ended
            | FailureKind::NodeLost
            | FailureKind::NodeUnhealthy
            | FailureKind::Preflight
            | FailureKind::BadGpu => Ok(InstanceState::Failed),
            FailureKind::Stale => Err("its node has registered"),
            FailureKind::Unspecified
            | FailureKind::Capacity
            | FailureKind::Quota
            | FailureKind::Invalid
            | FailureKind::Withdrawn
            | FailureKind::Refused
            | FailureKind::LaunchTimeout => Err("it is bought already"),
        },
        InstanceStep::Terminate => Ok(InstanceState::Terminating),
        InstanceStep::ConfirmGone => Err("it was never asked to terminate"),
    }
}

#[cfg(test)]
#[path = "instance_state_test.rs"]
mod tests;
