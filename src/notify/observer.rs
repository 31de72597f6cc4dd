use std::{fmt, sync::Arc};

use async_trait::async_trait;

use super::NotifyError;

/// A change in a node's health status.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HealthTransition {
    /// The index of the event in the event log. A redelivery has the same index.
    pub event_index: u64,
    /// The node's ID.
    pub node_id: String,
    /// The previous health status: `unknown`, `healthy`, `degraded` or `unhealthy`.
    pub from: String,
    /// The new health status.
    pub to: String,
    /// The health rule or check that caused the change. It may be empty.
    pub rule: String,
    /// The health rule's message, or the reason that an operator gave for clearing the node's
    /// health status.
    pub reason: String,
    /// The time of the change, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// The failure of an instance.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InstanceFailure {
    /// The index of the event in the event log. A redelivery has the same index.
    pub event_index: u64,
    /// The instance's ID.
    pub instance_id: String,
    /// The instance's pool. It is empty if the instance record was already deleted.
    pub pool: String,
    /// The provider's ID for the machine. It is empty if there is none, or the instance record was
    /// already deleted.
    pub provider_ref: String,
    /// The kind of failure, such as `stale`, `capacity` or `node-lost`.
    pub failure: String,
    /// A human-readable description of the failure.
    pub reason: String,
    /// The time of the failure, in milliseconds since the Unix epoch.
    pub at_ms: u64,
}

/// Receives every node health change from the leader, one at a time and in event log order.
///
/// Delivery is at least once. After a leader change, the last few transitions may be redelivered
/// with the same `event_index`. A fleet restored from a snapshot resumes at the index in that
/// snapshot.
///
/// [`NotifyError::Failed`] retries the transition with backoff and blocks later ones.
/// [`NotifyError::Refused`] skips it. Each call times out after 30 seconds.
#[async_trait]
pub trait NodeHealthObserver: Send + Sync {
    /// Handles a change in a node's health status.
    ///
    /// # Errors
    ///
    /// Returns an error if the observer could not process the change.
    async fn on_health_transition(&self, transition: &HealthTransition) -> Result<(), NotifyError>;
}

/// Receives instance failures from the leader, with the same delivery guarantees as a
/// [`NodeHealthObserver`].
#[async_trait]
pub trait InstanceObserver: Send + Sync {
    /// Handles an instance that was launched but never registered.
    ///
    /// # Errors
    ///
    /// Returns an error if the observer could not process the failure.
    async fn on_stale_instance(&self, failure: &InstanceFailure) -> Result<(), NotifyError>;

    /// Handles any other failure of a launch request or an instance.
    ///
    /// # Errors
    ///
    /// Returns an error if the observer could not process the failure.
    async fn on_failed_instance(&self, failure: &InstanceFailure) -> Result<(), NotifyError>;
}

/// The observers that an embedding application registers. All replicas should register the same
/// observers, because any replica may become the leader. Register the first observer only once all
/// replicas run a build that supports observers, because older builds stop at the log entry that
/// records delivery progress.
#[derive(Clone, Default)]
pub struct Observers {
    /// The observers of node health changes.
    pub health: Vec<Arc<dyn NodeHealthObserver>>,
    /// The observers of instance failures.
    pub instances: Vec<Arc<dyn InstanceObserver>>,
}

impl fmt::Debug for Observers {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Observers")
            .field("health", &self.health.len())
            .field("instances", &self.instances.len())
            .finish()
    }
}
