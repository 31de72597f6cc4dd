use std::{net::SocketAddr, sync::Arc, time::Duration};

use navarch_host::{Clock, Spawner};
use navarch_provider::fake::{AgentBooter, NoAgents};
use tokio_util::sync::CancellationToken;

use super::{
    Controls, FakeCloudError, FakeCloudOptions,
    agents::{Credentials, Receipts, SimulatedAgents},
    cloud_state::CloudState,
    dialects::Dialect,
    http::{Listener, Service, router},
};

/// How long a stop waits for the ledger's thread to end, so that the file is free for the next one.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// A fake cloud that has its ledger and its address, and is ready to serve.
pub struct FakeCloud {
    listener: Listener,
    service: Service,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    /// Ends everything that it has started.
    stop: CancellationToken,
}

/// Runs a fake cloud until `stop`: what `navarch fake-cloud` does.
///
/// # Errors
///
/// It cannot start, or its ledger cannot be written any more: a ledger that lies is worse than none.
pub async fn serve(
    options: FakeCloudOptions,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    stop: CancellationToken,
) -> Result<(), FakeCloudError> {
    let cloud = FakeCloud::start(options, clock, spawner).await?;
    tracing::info!(address = %cloud.address(), "fake cloud listens");
    cloud.run(stop).await
}

impl FakeCloud {
    /// Opens the ledger, boots what was on, and listens; requests wait until [`FakeCloud::run`].
    ///
    /// # Errors
    ///
    /// The address or the ledger cannot be used, or the agents' replicas make no sense.
    pub async fn start(
        options: FakeCloudOptions,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
    ) -> Result<Self, FakeCloudError> {
        Self::start_as(Dialect::Http, options, clock, spawner).await
    }

    /// The same in the language of another cloud.
    ///
    /// # Errors
    ///
    /// As for [`FakeCloud::start`].
    pub async fn start_as(
        dialect: Dialect,
        options: FakeCloudOptions,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
    ) -> Result<Self, FakeCloudError> {
        let listener = Listener::bind(&options.listen).await?;
        let stop = CancellationToken::new();
        let receipts = Arc::new(Receipts::default());
        let beats = options.agents.as_ref().map(|agents| Arc::clone(&agents.beats));
        let mut credentials = Credentials::default();
        let booter: Arc<dyn AgentBooter> = match &options.agents {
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
        let estate = CloudState::open(
            (&options, dialect.ids()),
            clock.clone(),
            Arc::clone(&spawner),
            (booter, credentials),
            stop.clone(),
        )?;
        let beats = beats.unwrap_or_default();
        let service = Service { estate, receipts, beats, token: options.token, dialect };
        Ok(Self { listener, service, clock, spawner, stop })
    }

    /// Where it listens.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Has all machines that are bought from now on be at `host`, where SSH listens on `port`.
    pub fn set_ssh(&self, host: &str, port: u16) {
        self.service.estate.lock().cloud.set_ssh(host, port);
    }

    /// Its levers.
    pub fn controls(&self) -> Controls {
        Controls::new(&self.service.estate)
    }

    /// Serves until `stop`. Its machines stay rented, and boot again when the ledger is opened next.
    ///
    /// # Errors
    ///
    /// The ledger cannot be written any more.
    pub async fn run(self, stop: CancellationToken) -> Result<(), FakeCloudError> {
        let writer = self.service.estate.writer().clone();
        let estate = Arc::clone(&self.service.estate);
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
        estate.power_off_all();
        drop(estate);
        if self.clock.timeout(CLOSE_LIMIT, writer.closed()).await.is_err() {
            tracing::warn!("the ledger's thread has not ended yet");
        }
        result
    }
}
