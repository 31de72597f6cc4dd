use std::{net::SocketAddr, sync::Arc, time::Duration};

use navarch_host::{Clock, Spawner};
use navarch_provider::fake::{AgentLauncher, NoAgents};
use tokio_util::sync::CancellationToken;

use super::{
    Controls, FakeCloudError, FakeCloudOptions,
    agents::{Credentials, Receipts, SimulatedAgents},
    cloud_state::CloudState,
    dialects::Dialect,
    http::{Listener, Service, router},
};

/// How long shutdown waits for the audit log thread to exit and release the file lock.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// A fake cloud that has opened its audit log and bound its address, and is ready to serve.
pub struct FakeCloud {
    listener: Listener,
    service: Service,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    /// Stops all of the cloud's background tasks.
    stop: CancellationToken,
}

/// Runs a fake cloud until `stop` is canceled. This implements `navarch fake-cloud`.
///
/// # Errors
///
/// Fails if the cloud cannot start. Also fails if a write to the audit log fails, because an
/// incomplete audit log would be misleading.
pub async fn serve(
    options: FakeCloudOptions,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    stop: CancellationToken,
) -> Result<(), FakeCloudError> {
    let cloud = FakeCloud::start(options, clock, spawner).await?;
    tracing::info!(address = %cloud.address(), "fake cloud is listening");
    cloud.run(stop).await
}

impl FakeCloud {
    /// Opens the audit log, restarts the agents that were running and binds the listener. Requests
    /// wait until [`FakeCloud::run`] is called.
    ///
    /// # Errors
    ///
    /// Fails if the address or the audit log cannot be used, or the agents' replica addresses are
    /// invalid.
    pub async fn start(
        options: FakeCloudOptions,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
    ) -> Result<Self, FakeCloudError> {
        Self::start_as(Dialect::Http, options, clock, spawner).await
    }

    /// Like `start`, but emulates the API of another cloud.
    ///
    /// # Errors
    ///
    /// Fails for the same reasons as [`FakeCloud::start`].
    pub async fn start_as(
        dialect: Dialect,
        options: FakeCloudOptions,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
    ) -> Result<Self, FakeCloudError> {
        let listener = Listener::bind(&options.listen).await?;
        let stop = CancellationToken::new();
        let receipts = Arc::new(Receipts::default());
        let heartbeats = options.agents.as_ref().map(|agents| Arc::clone(&agents.beats));
        let mut credentials = Credentials::default();
        let booter: Arc<dyn AgentLauncher> = match &options.agents {
            Some(agents) => {
                let agents = SimulatedAgents::start(
                    agents.clone(),
                    Arc::clone(&receipts),
                    clock.clone(),
                    Arc::clone(&spawner),
                    stop.clone(),
                )?;
                credentials = agents.credentials();
                Arc::new(agents)
            }
            None => Arc::new(NoAgents),
        };
        let cloud_state = CloudState::open(
            &options,
            dialect.ids(),
            clock.clone(),
            Arc::clone(&spawner),
            booter,
            credentials,
            stop.clone(),
        )?;
        let heartbeats = heartbeats.unwrap_or_default();
        let node_faults = options.agents.map(|agents| agents.ailments).unwrap_or_default();
        let service = Service {
            node_faults,
            cloud_state,
            receipts,
            heartbeats,
            token: options.token,
            dialect,
        };
        Ok(Self { listener, service, clock, spawner, stop })
    }

    /// Returns the address that the cloud listens on.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Sets the host and SSH port reported for machines launched after this call.
    pub fn set_ssh(&self, host: &str, port: u16) {
        self.service.cloud_state.lock().cloud.set_ssh(host, port);
    }

    /// Returns the handle for injecting faults.
    pub fn controls(&self) -> Controls {
        Controls::new(&self.service.cloud_state)
    }

    /// Serves requests until `stop` is canceled. Machines stay live, and their agents restart when
    /// the audit log is next opened.
    ///
    /// # Errors
    ///
    /// Fails if a write to the audit log fails.
    pub async fn run(self, stop: CancellationToken) -> Result<(), FakeCloudError> {
        let writer = self.service.cloud_state.writer().clone();
        let cloud_state = Arc::clone(&self.service.cloud_state);
        let router = router(self.service);
        let serving = self.listener.serve(
            router,
            self.clock.clone(),
            Arc::clone(&self.spawner),
            self.stop.clone(),
        );
        let ended = async {
            let result = tokio::select! {
                () = stop.cancelled() => Ok(()),
                error = writer.failed() => Err(error),
            };
            self.stop.cancel();
            result
        };
        let (result, ()) = tokio::join!(ended, serving);
        cloud_state.power_off_all();
        drop(cloud_state);
        if self.clock.timeout(CLOSE_LIMIT, writer.closed()).await.is_err() {
            tracing::warn!("timed out waiting for the audit log's writer thread to exit");
        }
        result
    }
}
