use async_trait::async_trait;

use super::NotifyError;

/// A notification about a node for the workload system.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The node's ID.
    pub node_id: String,
    /// The reason for the action. It may be empty.
    pub reason: String,
    /// The time of the action, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// The body of a request to replace a machine. A value that is not known is empty.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
pub struct ReplaceRequest {
    /// The idempotency key, which is the same in every repetition of the request.
    pub id: String,
    /// The ID of the operation, such as `op-17`.
    pub operation_id: String,
    /// The node's ID in Navarch.
    pub node_id: String,
    /// The node's pool.
    pub pool: String,
    /// The node's name in its scheduler, or else its host name.
    pub name: String,
    /// The UID of the Kubernetes Node.
    pub uid: String,
    /// The `providerID` of the Kubernetes Node.
    pub provider_id: String,
    /// The operation's cause, such as `fault`.
    pub cause: String,
    /// Why the machine should be replaced.
    pub reason: String,
    /// The descriptions of the node's faults.
    pub faults: Vec<String>,
}

/// The progress of a drain, as reported by the workload system.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DrainStatus {
    /// Whether no work is left on the node.
    pub drained: bool,
    /// The workload system's status message. It may be empty.
    pub message: String,
}

/// The interface to the workload system that schedules work on nodes. Every notification may be
/// delivered more than once.
#[async_trait]
pub trait Notifier: Send + Sync {
    /// Notifies the workload system that a node must not receive new work.
    ///
    /// # Errors
    ///
    /// Returns an error if the notification was rejected or may not have been delivered.
    async fn cordon(&self, notice: &Notice) -> Result<(), NotifyError>;

    /// Notifies the workload system that a node can receive work again, which cancels any drain.
    ///
    /// # Errors
    ///
    /// Returns an error if the notification was rejected or may not have been delivered.
    async fn uncordon(&self, notice: &Notice) -> Result<(), NotifyError>;

    /// Requests that the workload system move all work off a node.
    ///
    /// # Errors
    ///
    /// Returns an error if the request was rejected or may not have been delivered.
    async fn drain(&self, notice: &Notice) -> Result<(), NotifyError>;

    /// Queries the progress of a node's drain.
    ///
    /// # Errors
    ///
    /// Returns an error if there was no valid response.
    async fn drain_status(&self, node_id: &str) -> Result<DrainStatus, NotifyError>;

    /// Asks a machine's owner to replace it. Only the webhook of an external pool is called.
    #[doc(hidden)]
    async fn replace(&self, _request: &ReplaceRequest) -> Result<(), NotifyError> {
        Err(NotifyError::Refused("this notifier cannot replace machines".to_owned()))
    }
}
