use std::sync::Arc;

use navarch_cluster::{FatalHook, Limits, StorageKind};
use navarch_host::{Clock, Network, Spawner, SystemNetwork, SystemSpawner};

/// The clocks, network, storage and task spawner that a replica runs on. Simulations replace the
/// system defaults.
#[derive(Clone)]
pub struct Host {
    /// The clock for fleet management, such as controller intervals and node timeouts.
    pub clock: Clock,
    /// The clock for connection, disk and peer timeouts.
    pub timers: Clock,
    /// Starts tasks, threads and runtimes.
    pub spawner: Arc<dyn Spawner>,
    /// The network for client and peer connections. Providers, notifiers and metrics sources always
    /// use the real network.
    pub network: Arc<dyn Network>,
    /// The storage backend of the Raft log.
    pub storage: StorageKind,
    /// Limits on memory use and message sizes.
    pub limits: Limits,
    /// Called on a fatal error, after which the replica must not continue.
    pub fatal: FatalHook,
}

impl Host {
    /// Returns a host that uses the real system. Must be called within a Tokio runtime.
    pub fn system() -> Self {
        let timers = Clock::system();
        Self {
            clock: timers.clone(),
            timers,
            spawner: SystemSpawner::current(),
            network: SystemNetwork::shared(),
            storage: StorageKind::Sled,
            limits: Limits::default(),
            fatal: FatalHook::exit(),
        }
    }
}
