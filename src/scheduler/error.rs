use thiserror::Error;

/// An error from a call to a scheduler.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum SchedulerError {
    /// The scheduler was unreachable or sent an unusable response. A retry may succeed.
    #[error("{0}")]
    Failed(String),
    /// The scheduler rejected the request as unauthorized or invalid. An operator must fix the
    /// cause.
    #[error("{0}")]
    Refused(String),
}
