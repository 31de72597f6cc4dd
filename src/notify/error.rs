/// An error from sending a notification, classified by whether a retry can help.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotifyError {
    /// The recipient rejected the notification. A retry would get the same result.
    #[error("refused: {0}")]
    Refused(String),
    /// The notification may not have been delivered and should be retried.
    #[error("{0}")]
    Failed(String),
}
