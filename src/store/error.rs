use navarch_proto::fleet::{Rejection, RejectionCode};

/// The reason a proposal was not accepted. The variant determines whether a retry is safe.
#[derive(Clone, Debug, thiserror::Error)]
pub enum ProposeError {
    /// The state machine rejected the proposal. The rejection is final and the state is unchanged.
    #[error("{}", rejection.message)]
    Rejected {
        /// Index of the log entry that was rejected.
        index: u64,
        /// The rejection's code and message.
        rejection: Rejection,
    },
    /// The proposal never entered the log, so it is safe to retry on any replica.
    #[error("the write was not proposed: {reason}")]
    NotProposed {
        /// Why the proposal could not be appended.
        reason: String,
    },
    /// The proposal exceeds the maximum log entry size. Retrying cannot succeed.
    #[error("{reason}")]
    TooLarge {
        /// A message with the proposal's size and the limit.
        reason: String,
    },
    /// The proposal may or may not be applied. A retry is safe only with the same request ID.
    #[error("the outcome is unknown: {reason}")]
    Unknown {
        /// Why the result of the write is unknown.
        reason: String,
    },
}

impl ProposeError {
    /// Returns the rejection code if the state machine rejected the proposal.
    pub fn rejection_code(&self) -> Option<RejectionCode> {
        match self {
            Self::Rejected { rejection, .. } => Some(rejection.code()),
            Self::NotProposed { .. } | Self::TooLarge { .. } | Self::Unknown { .. } => None,
        }
    }
}

impl From<navarch_cluster::ProposeError> for ProposeError {
    fn from(error: navarch_cluster::ProposeError) -> Self {
        use navarch_cluster::ProposeError as Cause;
        let reason = error.to_string();
        match error {
            Cause::Unknown { .. } => Self::Unknown { reason },
            Cause::TooLarge { .. } => Self::TooLarge { reason },
            Cause::NotLeader { .. } | Cause::Overloaded { .. } | Cause::Stopping => {
                Self::NotProposed { reason }
            }
        }
    }
}

/// A linearizable read did not complete before its deadline.
#[derive(Clone, Debug, thiserror::Error)]
#[error("cannot read up-to-date state: {reason}")]
pub struct ReadError {
    reason: String,
}

impl From<navarch_cluster::ReadError> for ReadError {
    fn from(error: navarch_cluster::ReadError) -> Self {
        Self { reason: error.to_string() }
    }
}
