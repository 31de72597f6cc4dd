use std::sync::Arc;

use navarch_client::{Client, ClientOptions};
use navarch_host::{Clock, Network, Spawner, SystemNetwork, SystemSpawner};

use crate::error::ChaosError;

/// The clock, task spawner and network that a run uses.
#[derive(Clone)]
pub struct Host {
    /// The real or simulated clock.
    pub clock: Clock,
    /// The spawner for background tasks.
    pub spawner: Arc<dyn Spawner>,
    /// The network used to connect to replicas.
    pub network: Arc<dyn Network>,
}

impl Host {
    /// Returns the real system's host. Must be called within a tokio runtime.
    pub fn system() -> Self {
        Self {
            clock: Clock::system(),
            spawner: SystemSpawner::current(),
            network: SystemNetwork::shared(),
        }
    }

    /// Creates a client for the replicas at `addresses`, each given as `host:port`.
    ///
    /// # Errors
    ///
    /// Fails if an address is invalid.
    pub fn client(&self, addresses: &[String]) -> Result<Client, ChaosError> {
        let options = ClientOptions::new(self.clock.clone(), Arc::clone(&self.spawner));
        // All replicas may be down for a while during a run, so only the call's deadline ends the
        // retries.
        let options = ClientOptions {
            unreachable_after: None,
            network: Arc::clone(&self.network),
            ..options
        };
        Ok(Client::new(addresses, options)?)
    }
}
