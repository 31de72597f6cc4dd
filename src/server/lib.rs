//! The composition root, and the only module that depends on every layer. It assembles a replica,
//! serves until stopped, and shuts down in an order that loses no call: transfer leadership, close
//! the port, stop the log.

mod agent_launcher;
mod api_service;
mod auth;
mod backup;
mod certificates;
mod connection_limit;
mod controller_set;
mod delivery;
mod event_log;
mod exposure;
mod host;
mod local_admin;
mod metrics;
mod options;
mod plugins;
mod pool_manager;
mod providers;
mod runtimes;
mod seed;
mod supervision;

use std::{net::SocketAddr, sync::Arc, time::Duration};

use futures::future::{BoxFuture, join_all};
use navarch_api::{Api, ApiParts, Dispatcher, RelayedCalls};
use navarch_cluster::{Leadership, Replica, ReplicaParts, StartError, StopReason};
use navarch_config::ReplicaConfig;
use navarch_connect::{
    Bridge, MethodTableError,
    listener::{
        ListenError, Listener, ListenerConfig, ListenerCounts, PublicCertificate, TlsError,
    },
};
use navarch_health::{Policy, PolicyError};
use navarch_host::TaskHandle;
use navarch_scaling::Autoscalers;
use navarch_store::{
    FleetMachine, FleetStore,
    leader::{Leader, LeaderParts, Reports, Watchdog},
    liveness::Liveness,
};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

use self::{certificates::Certificates, pool_manager::LocalCalls, supervision::Supervision};
pub use self::{
    exposure::mark_restored,
    host::Host,
    options::Options,
    plugins::{PluginError, Plugins},
    pool_manager::{AddPoolError, PoolManager},
};

/// How long a stopping leader tries to transfer leadership.
const TRANSFER_TIMEOUT: Duration = Duration::from_secs(2);

/// How long a stopping replica waits for its background tasks.
const TASKS_TIMEOUT: Duration = Duration::from_secs(10);

/// An error that stopped a replica or prevented it from starting.
#[derive(Debug, thiserror::Error)]
pub enum ServerError {
    /// The API port could not be opened.
    #[error(transparent)]
    Listen(#[from] ListenError),
    /// The API port's certificate cannot be used.
    #[error("server.tls: {0}")]
    Tls(#[from] TlsError),
    /// The Raft replica could not start.
    #[error(transparent)]
    Start(#[from] StartError),
    /// The configured health policy does not compile.
    #[error("health policy: {0}")]
    Policy(#[from] PolicyError),
    /// An agent token is set without an operator token, which would leave the operator API
    /// unauthenticated.
    #[error(
        "NAVARCH_AGENT_TOKEN is set and NAVARCH_AUTH_TOKEN is not: every caller would be an \
         operator; set both, or server.require_token"
    )]
    AgentTokenAlone,
    /// A local setting is invalid, or would cut other machines off or expose a secret.
    #[error("{0}")]
    Access(String),
    /// The embedding application's plugins are invalid.
    #[error(transparent)]
    Plugins(#[from] PluginError),
    /// The replica stopped without being asked to.
    #[error("{0}")]
    Stopped(StopReason),
    /// The method table could not be built from the built-in protobuf descriptors.
    #[error("cannot load the gRPC service descriptors: {0}")]
    Methods(#[from] MethodTableError),
    /// The event stream could not be set up from the built-in protobuf descriptors.
    #[error("{0}")]
    Events(#[from] tonic::Status),
    /// The reflection service could not be built from the built-in protobuf descriptors.
    #[error("cannot set up gRPC reflection: {0}")]
    Reflection(#[from] tonic_reflection::server::Error),
}

/// Runs one replica until `stop` is canceled.
///
/// # Errors
///
/// Fails if the replica cannot start, or stops unexpectedly.
pub async fn run(options: Options, stop: CancellationToken) -> Result<(), ServerError> {
    Server::start(options).await?.serve(stop).await
}

/// A started replica that is not serving clients yet.
pub struct Server {
    assembly: Assembly,
    listener: Listener,
    name: String,
}

impl Server {
    /// Opens the API port and the data directory, and joins or forms a group. Always call `serve`
    /// afterward: it starts handling client requests and also shuts the replica down.
    ///
    /// # Errors
    ///
    /// Fails if the options are invalid or the replica cannot start.
    pub async fn start(options: Options) -> Result<Self, ServerError> {
        Self::start_boxed(options).await
    }

    /// Boxes the startup future, so that its code is compiled once instead of in every calling
    /// crate.
    fn start_boxed(options: Options) -> BoxFuture<'static, Result<Self, ServerError>> {
        Box::pin(Self::assemble(options))
    }

    async fn assemble(mut options: Options) -> Result<Self, ServerError> {
        options.complete().map_err(|error| StartError::Config(error.to_string()))?;
        if let Some(warning) = Policy::complete(&mut options.config.fleet.policy_yaml)?.warning() {
            tracing::warn!("{warning}");
        }
        options.read_environment().map_err(ServerError::Access)?;
        exposure::check_callers(&options)?;
        let autoscalers = options.plugins.autoscalers()?;
        options.plugins.metrics()?;
        backup::interval_override().map_err(ServerError::Access)?;
        if let Err(error) = navarch_host::raise_open_files() {
            tracing::warn!(%error, "failed to raise the limit of open files");
        }
        let mut host = options.host.take().unwrap_or_else(Host::system);
        if let Some(clock) = options.plugins.clock.clone() {
            host.clock = clock;
        }
        let supervision = Supervision::of(&mut host);
        // The port is bound first, so that a port conflict has no side effects.
        let certificates = Certificates::load(&options.config.replica)?;
        let listener = listener_config(&options.config.replica, &certificates)?;
        let spare = listener.max_connections;
        let listener = Listener::bind(&*host.network, listener).await?;
        options::settle_port(&mut options.config.replica, listener.address().port());
        let (machine, views) = FleetMachine::new();
        let relayed = Arc::new(RelayedCalls::default());
        let parts = ReplicaParts {
            state_machine: Box::new(machine),
            relay_handler: Arc::clone(&relayed) as _,
            clock: host.clock.clone(),
            timers: host.timers.clone(),
            spawner: Arc::clone(&host.spawner),
            network: Arc::clone(&host.network),
            fatal: host.fatal.clone(),
        };
        let mut config = cluster_config(&options);
        config.storage = host.storage.clone();
        config.limits = host.limits.clone();
        let every = options.config.replica.snapshot_every;
        config.limits.snapshot_every = every.unwrap_or(config.limits.snapshot_every);
        let replica = Replica::start(config, parts).await?;
        let store = FleetStore::new(Arc::new(replica.clone()), views, host.clock.clone());
        exposure::record_callers(&options);
        let stored = store.view().fleet.spec().cloned();
        let fleet = stored.as_deref().unwrap_or(&options.config.fleet);
        if let Err(error) = exposure::check_destinations(&options, fleet) {
            replica.shutdown().await;
            return Err(error);
        }
        let listener = listener.with_limit(connection_limit::of_fleet(store.clone(), spare));
        let connections = listener.counts();
        let components = AssemblyParts {
            relayed: &relayed,
            connections,
            autoscalers,
            certificates,
            supervision,
        };
        let assembly = Assembly::new(&options, host, replica, store, components)?;
        Ok(Self { assembly, listener, name: options.config.replica.name })
    }

    /// Returns the address of the API port, with the assigned port if the configured port is 0.
    pub fn address(&self) -> SocketAddr {
        self.listener.address()
    }

    /// Returns a receiver for this replica's view of the current leader.
    pub fn leadership(&self) -> watch::Receiver<Leadership> {
        self.assembly.replica.leadership()
    }

    /// Returns a handle whose `notify_one` makes the replica reload its certificates at once.
    #[doc(hidden)]
    pub fn reloader(&self) -> Arc<Notify> {
        Arc::clone(&self.assembly.reload)
    }

    /// Serves clients until `stop` is canceled, then transfers leadership and shuts down.
    ///
    /// # Errors
    ///
    /// Fails if the replica stops unexpectedly.
    pub async fn serve(self, stop: CancellationToken) -> Result<(), ServerError> {
        tracing::info!(replica = self.name, address = %self.address(), "serving");
        self.serve_boxed(stop).await
    }

    fn serve_boxed(self, stop: CancellationToken) -> BoxFuture<'static, Result<(), ServerError>> {
        Box::pin(self.assembly.serve(self.listener, stop))
    }
}

/// Builds the listener configuration for the API port.
fn listener_config(
    replica: &ReplicaConfig,
    certificates: &Certificates,
) -> Result<ListenerConfig, TlsError> {
    let mut config = ListenerConfig::new(&replica.address);
    config.tls = certificates.public.as_ref().map(PublicCertificate::server_config).transpose()?;
    Ok(config)
}

/// The components that are passed in to assemble a replica.
struct AssemblyParts<'a> {
    relayed: &'a RelayedCalls,
    connections: Arc<ListenerCounts>,
    autoscalers: Autoscalers,
    certificates: Certificates,
    supervision: Supervision,
}

/// A fully assembled replica with its background tasks.
struct Assembly {
    host: Host,
    replica: Replica,
    bridge: Bridge,
    calls: Arc<LocalCalls>,
    /// Canceled first on shutdown, to end long polls, streams and the listener.
    closing: CancellationToken,
    /// Canceled after all calls have finished, to stop the background tasks.
    stopping: CancellationToken,
    tasks: Vec<TaskHandle>,
    supervision: Supervision,
    reload: Arc<Notify>,
}

impl Assembly {
    fn new(
        options: &Options,
        host: Host,
        replica: Replica,
        store: FleetStore,
        parts: AssemblyParts<'_>,
    ) -> Result<Self, ServerError> {
        let AssemblyParts { relayed, connections, autoscalers, certificates, supervision } = parts;
        let config = &options.config;
        let (closing, stopping) = (CancellationToken::new(), CancellationToken::new());
        let (liveness, reports) = (Arc::<Liveness>::default(), Reports::default());
        let last_reports = reports.clone();
        let api = Api::new(ApiParts {
            store: store.clone(),
            replica: replica.clone(),
            liveness: Arc::clone(&liveness),
            reports: Arc::new(move || last_reports.all()),
            closing: closing.clone(),
            connections,
            autoscalers: autoscalers.clone(),
            spawner: Arc::clone(&host.spawner),
        });
        api.set_providers(providers::for_operators(options, &host));
        api.set_delivery(delivery::delivery(options, &replica));
        let (services, keep_health) = navarch_api::services(&api, stopping.clone())?;
        relayed.connect(&api);
        let dispatcher = Dispatcher::new(Arc::clone(&api), services, &host.spawner);
        let calls = Arc::new(LocalCalls::new(&api, &dispatcher, &autoscalers));
        let problems = certificates.problems.clone();
        let bridge =
            api_service::build(&api, options, &host, dispatcher, problems, closing.clone())?;
        let (metrics, sampling) =
            metrics::build(options, &host, &store, &liveness, &autoscalers, &stopping)?;
        let handles = controller_set::ControllerHandles {
            liveness: Arc::clone(&liveness),
            metrics,
            autoscalers,
            provider_calls: api.provider_calls(),
        };
        let controllers =
            controller_set::make(options, &host, &replica, &store, handles, &stopping);
        let parts = LeaderParts {
            store: store.clone(),
            liveness,
            controllers: backup::add(controllers, options, &host, &replica, &store, api.backups()),
            reports: reports.clone(),
            spawner: runtimes::for_controllers(&*host.spawner)?,
            name: config.replica.name.clone(),
            half_lease: replica.lease() / 2,
        };
        let leader = Leader::new(parts, Uuid::new_v4().to_string());
        let author = config.replica.name.clone();
        let seed = seed::seed(store.clone(), config.fleet.clone(), author, stopping.clone());
        let tasks = vec![
            host.spawner.spawn("leader", leader.run(stopping.clone())),
            host.spawner.spawn("command-wake-ups", api.run(stopping.clone())),
            host.spawner.spawn("health-service", keep_health),
            host.spawner.spawn("first-configuration", seed),
            host.spawner.spawn("pool-samples", sampling),
            host.spawner.spawn("event-log", event_log::log_events(store, stopping.clone())),
        ];
        let reload = Arc::default();
        let assembly =
            Self { host, replica, bridge, calls, closing, stopping, tasks, supervision, reload };
        Ok(assembly
            .watching(Watchdog { reports, replica: config.replica.name.clone() }, certificates))
    }

    /// Starts the tasks that watch the controllers and the certificate files.
    fn watching(mut self, watchdog: Watchdog, certificates: Certificates) -> Self {
        let Self { host, replica, stopping, supervision, reload, .. } = &self;
        let (timers, reload) = (&host.timers, Arc::clone(reload));
        let follow = certificates.follow(
            replica.clone(),
            timers.clone(),
            Arc::clone(&host.spawner),
            reload,
            stopping.clone(),
        );
        let watch = supervision.clone().watch_controllers(
            watchdog,
            replica.clone(),
            timers.clone(),
            stopping.clone(),
        );
        let tasks =
            [host.spawner.spawn("certificates", follow), host.spawner.spawn("watchdog", watch)];
        self.tasks.extend(tasks);
        self
    }

    async fn serve(self, listener: Listener, stop: CancellationToken) -> Result<(), ServerError> {
        let runtimes = runtimes::for_clients(&*self.host.spawner)?;
        let serving = listener.serve(self.bridge.clone(), self.host.timers.clone(), runtimes);
        let serving = self.host.spawner.spawn("listener", serving);
        let reason = tokio::select! {
            () = stop.cancelled() => StopReason::Shutdown,
            reason = stopped(&self.replica) => reason,
            reason = self.supervision.failed() => reason,
        };
        if reason == StopReason::Shutdown {
            self.transfer_leadership().await;
        }
        self.closing.cancel();
        serving.join().await;
        self.stopping.cancel();
        // A task that waits for a blocked or dead one must not keep the replica from stopping.
        let ended = join_all(self.tasks.into_iter().map(TaskHandle::join));
        if self.host.timers.timeout(TASKS_TIMEOUT, ended).await.is_err() {
            tracing::warn!("a background task did not stop in time");
        }
        self.replica.shutdown().await;
        match reason {
            StopReason::Shutdown => Ok(()),
            reason => Err(ServerError::Stopped(reason)),
        }
    }

    /// Transfers leadership while the API port is still open, so that calls wait only for the
    /// transfer and not for an election.
    async fn transfer_leadership(&self) {
        let replica = &self.replica;
        if replica.leadership().borrow().local && voters(replica) > 1 {
            let deadline = self.host.clock.now() + TRANSFER_TIMEOUT;
            if let Err(error) = replica.transfer_leader(None, deadline).await {
                tracing::warn!(%error, "failed to transfer leadership; the other replicas will hold an election");
            }
        }
    }
}

/// Converts `options` to the configuration of the Raft replica.
#[doc(hidden)]
pub fn cluster_config(options: &Options) -> navarch_cluster::ReplicaConfig {
    let replica = &options.config.replica;
    let data_dir = options.data_dir().to_owned();
    let mut config =
        navarch_cluster::ReplicaConfig::new(&replica.name, data_dir, &replica.peer_address);
    config.advertised.clone_from(&replica.advertise_peer_address);
    config.public_address.clone_from(&replica.advertise_address);
    config.bootstrap = options.bootstrap;
    config.auto_rejoin = options.plugins.extra.auto_rejoin;
    env!("CARGO_PKG_VERSION").clone_into(&mut config.version);
    config.timings.heartbeat = replica.timings.heartbeat;
    config.timings.election_min = replica.timings.election_min;
    config.timings.election_max = replica.timings.election_max;
    config.initial_replicas = replica
        .initial_replicas
        .iter()
        .map(|initial| navarch_cluster::InitialReplica {
            name: initial.name.clone(),
            address: initial.address.clone(),
        })
        .collect();
    config.tls = replica.tls.as_ref().map(|tls| navarch_cluster::TlsFiles {
        ca: tls.ca.clone(),
        certificate: tls.cert.clone(),
        key: tls.key.clone(),
    });
    config
}

fn voters(replica: &Replica) -> usize {
    replica.status().replicas.iter().filter(|replica| replica.voter).count()
}

/// Waits until the Raft replica stops, and returns the reason.
async fn stopped(replica: &Replica) -> StopReason {
    let mut stopped = replica.stopped();
    match stopped.wait_for(Option::is_some).await {
        Ok(reason) => reason.clone().unwrap_or(StopReason::Shutdown),
        Err(_) => StopReason::Shutdown,
    }
}
