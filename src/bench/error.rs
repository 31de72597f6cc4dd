use navarch_client::{CallError, ClientError};

/// The reason that a benchmark produced no result.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The target's addresses or client options are invalid.
    #[error(transparent)]
    Client(ClientError),
    /// A call that prepares the benchmark failed.
    #[error("cannot {what}: {error}")]
    Call {
        /// The operation, such as `list the nodes`.
        what: &'static str,
        /// The call's error.
        error: Box<CallError>,
    },
    /// The group did not register all of the benchmark's nodes.
    #[error("{0}")]
    Registration(String),
    /// Any other failure.
    #[error("{0}")]
    Failed(String),
}

impl Error {
    pub(crate) fn failed(message: impl Into<String>) -> Self {
        Self::Failed(message.into())
    }
}
