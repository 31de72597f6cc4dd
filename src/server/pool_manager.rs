//! Lets an embedding program add pools to a running replica.

use std::sync::{Arc, Weak};

use navarch_api::{Api, Dispatcher};
use navarch_proto::api::{ApplyFleetRequest, ApplyFleetResponse};
use navarch_scaling::{Autoscaler, Autoscalers, CustomAutoscaler, CustomNameError};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};

use super::Server;

/// Adds pools to the fleet of a running replica. It has an admin's rights and needs no token; the
/// event log names it `local:REPLICA`. Cheap to clone.
#[derive(Clone)]
pub struct PoolManager {
    /// A strong reference would keep the data directory locked after the replica has stopped.
    calls: Weak<LocalCalls>,
    replica: String,
    closing: CancellationToken,
}

/// The parts of a replica that a [`PoolManager`] uses.
pub(super) struct LocalCalls {
    api: Arc<Api>,
    dispatcher: Dispatcher,
    autoscalers: Autoscalers,
}

impl LocalCalls {
    pub(super) fn new(api: &Arc<Api>, dispatcher: &Dispatcher, autoscalers: &Autoscalers) -> Self {
        Self {
            api: Arc::clone(api),
            dispatcher: dispatcher.clone(),
            autoscalers: autoscalers.clone(),
        }
    }
}

impl Server {
    /// Returns a handle that adds pools to the fleet, also while the replica serves.
    pub fn pool_manager(&self) -> PoolManager {
        PoolManager {
            calls: Arc::downgrade(&self.assembly.calls),
            replica: self.name.clone(),
            closing: self.assembly.closing.clone(),
        }
    }
}

/// The reason why [`PoolManager::add_pool`] failed.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum AddPoolError {
    /// The autoscaler's name is invalid. Nothing has changed.
    #[error(transparent)]
    Name(#[from] CustomNameError),
    /// The group refused the configuration. Nothing has changed.
    #[error("{0}")]
    Refused(String),
    /// The group did not respond, so the pool may or may not exist. It is safe to repeat the call.
    #[error("{0}")]
    Unavailable(String),
}

impl From<Status> for AddPoolError {
    fn from(status: Status) -> Self {
        let message = status.message().to_owned();
        match status.code() {
            Code::InvalidArgument | Code::FailedPrecondition | Code::PermissionDenied => {
                Self::Refused(message)
            }
            _ => Self::Unavailable(message),
        }
    }
}

impl PoolManager {
    /// Takes the pool `name` from the configuration text `yaml`, and adds it to the fleet or updates
    /// it, as `navarch apply --pool` does. Returns the changes and warnings.
    ///
    /// The group stores the pool. An `autoscaler` replaces the pool's strategy only in this process,
    /// so make the same call on every replica, after every start.
    ///
    /// # Errors
    ///
    /// Fails if an argument is invalid, or the group has not accepted the pool within 30 seconds. The
    /// autoscaler is then not registered.
    pub async fn add_pool(
        &self,
        name: &str,
        yaml: &str,
        autoscaler: Option<Arc<dyn Autoscaler>>,
    ) -> Result<ApplyFleetResponse, AddPoolError> {
        let stopped = || AddPoolError::Unavailable("this replica has stopped".to_owned());
        let calls = self.calls.upgrade().ok_or_else(stopped)?;
        let LocalCalls { api, dispatcher, autoscalers } = &*calls;
        let autoscaler = autoscaler.map(CustomAutoscaler::new).transpose()?;
        let request = ApplyFleetRequest {
            yaml: yaml.to_owned(),
            pools: vec![name.to_owned()],
            ..ApplyFleetRequest::default()
        };
        let apply = dispatcher.apply_as_local_admin(api, &self.replica, request);
        let response = self.closing.run_until_cancelled(apply).await.ok_or_else(stopped)??;
        if let Some(autoscaler) = autoscaler {
            autoscalers.register(name, autoscaler);
        }
        Ok(response)
    }
}
