use std::{io, path::PathBuf, time::Duration};

use navarch_client::{CallError, ClientError, Failure};
use navarch_fake_cloud::{FakeCloudError, audit_log::AuditLogClosed};
use navarch_health::ReportError;
use navarch_store::ProposeError;

/// An error that prevented a scenario from running to completion.
#[derive(Debug, thiserror::Error)]
pub enum SimError {
    /// The control plane rejected a timeline step.
    #[error("{step}: {reason}")]
    Step {
        /// Description of the rejected step.
        step: String,
        /// The control plane's error message.
        reason: String,
    },
    /// A proposal to the simulated control plane failed.
    #[error("a write to the simulated control plane failed: {0}")]
    Propose(#[from] ProposeError),
    /// A simulated health report was rejected.
    #[error("a simulated health report was rejected: {0}")]
    Unjudged(#[from] ReportError),
    /// The simulation's thread or runtime failed to start.
    #[error("the simulation cannot be started: {0}")]
    Start(#[from] io::Error),
    /// The simulation stopped without a result, which indicates a bug.
    #[error(
        "the simulation ended without a result; this is a bug, run it again with --log-level \
         debug"
    )]
    Ended,
    /// The replica group has machines that are not simulated.
    #[error("the replica group already manages a fleet, so the scenario was not run: {found}")]
    HasFleet {
        /// Description of the replica group's existing resources.
        found: String,
    },
    /// The replica group already has a configuration, but no real machines.
    #[error("the replica group is already configured, so nothing was changed: {found}")]
    HasConfiguration {
        /// Description of the replica group's existing resources.
        found: String,
    },
    /// The replica group has simulated machines in pools that the scenario does not have.
    #[error(
        "the replica group still has machines from another scenario, so nothing was changed: \
         {found}; run that scenario once with --live --force"
    )]
    LeftOfAnother {
        /// Description of the pools with leftover machines.
        found: String,
    },
    /// The client settings for the replica group are invalid.
    #[error("cannot create a client for the replica group: {0}")]
    Client(#[from] ClientError),
    /// A call to the replica group was rejected or got no response.
    #[error("cannot {what}: {source}")]
    Call {
        /// The attempted operation, such as `list the nodes`.
        what: String,
        /// The error from the call.
        source: Box<CallError>,
    },
    /// A fake cloud could not be started.
    #[error("a fake cloud cannot be started: {0}")]
    Cloud(#[from] FakeCloudError),
    /// A fake cloud stopped before the scenario finished.
    #[error("a fake cloud has stopped: {0}")]
    CloudEnded(String),
    /// A fake cloud has shut down and accepts no more fault injection.
    #[error("a fake cloud has stopped: {0}")]
    CloudClosed(#[from] AuditLogClosed),
    /// Cleanup after a live run timed out before all machines were terminated.
    #[error("{left} machines were not confirmed terminated after {waited:?}")]
    NotCleared {
        /// Number of remaining machines.
        left: u32,
        /// How long the cleanup waited.
        waited: Duration,
    },
    /// The user interrupted the run.
    #[error("the simulation was interrupted before the end of the scenario")]
    Stopped,
    /// A report could not be written.
    #[error("cannot write {}: {source}", path.display())]
    Write {
        /// The file or directory that could not be written.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl SimError {
    /// Returns whether the failed call may still have taken effect.
    pub(super) fn may_have_succeeded(&self) -> bool {
        let Self::Call { source, .. } = self else { return false };
        if matches!(**source, CallError::BadAnswer { .. }) {
            return true;
        }
        match source.failure() {
            Failure::Unreachable | Failure::TimedOut => true,
            Failure::Refused | Failure::NotFound | Failure::NotAllowed => false,
        }
    }
}
