use std::sync::Arc;

use futures::future::BoxFuture;
use navarch_host::{Spawner, TaskHandle};
use tokio::sync::{Mutex, mpsc, oneshot};

use crate::{
    config::{ReplicaConfig, StorageKind},
    context::{Context, ContextParts, StopReason},
    directory::Expected,
    export::Exporter,
    formation::PlanFile,
    levels::{Build, Levels, is_first_build},
    log_store::{SledOptions, StoreHost},
    membership::Membership,
    proposer::Proposer,
    raft_start::GroupStart,
    read_index::ReadIndexer,
    relay::RelayClient,
    replica_error::StartError,
    replica_parts::ReplicaParts,
    storage::{LogEngine, Storage},
    tls::PeerTls,
    transport::{Channels, Inbox, PeerPort, PeerPortService},
};

/// The capacity of the queue of invitations to join a group. It is small because only the leader
/// sends them.
const INVITATIONS: usize = 4;

/// The components that serve a replica's callers.
pub(crate) struct Services {
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) reads: Arc<ReadIndexer>,
    pub(crate) relay: RelayClient,
    pub(crate) membership: Arc<Membership>,
    pub(crate) exporter: Exporter,
}

impl Services {
    fn start(context: &Arc<Context>) -> Self {
        let proposer = Arc::new(Proposer::start(Arc::clone(context)));
        Self {
            reads: Arc::new(ReadIndexer::start(Arc::clone(context))),
            relay: RelayClient::start(Arc::clone(context)),
            exporter: Exporter::new(Arc::clone(context)),
            membership: Arc::new(Membership::new(Arc::clone(context), Arc::clone(&proposer))),
            proposer,
        }
    }
}

/// The resources that a replica must close on shutdown.
pub(crate) struct Started {
    storage: Storage,
    port: Mutex<Option<TaskHandle>>,
}

impl Started {
    /// Shuts down Raft, the peer port and the log after the stop signal.
    pub(crate) async fn finish(&self, context: &Context) {
        let limit = context.config.timings.hand_over;
        if let Some(running) = context.running() {
            let stopped = context.clock.timeout(limit, running.raft.shutdown()).await;
            if stopped.is_err() {
                tracing::warn!("Raft did not stop in time");
            }
        }
        if let Some(port) = self.port.lock().await.take() {
            let abort = port.abort_handle();
            if context.clock.timeout(limit, port.join()).await.is_err() {
                abort.abort();
            }
        }
        context.channels.clear();
        if let Err(error) = self.storage.log.close().await {
            tracing::warn!(%error, "the Raft log did not close cleanly");
        }
    }
}

type StartResult = Result<(Arc<Context>, Services, Started), StartError>;

/// Starts a replica on a dedicated runtime. The future is boxed to save compile time: every crate
/// that awaits an `async fn` recompiles it and everything that it awaits, here all of openraft.
pub(crate) fn start(config: ReplicaConfig, parts: ReplicaParts) -> BoxFuture<'static, StartResult> {
    Box::pin(start_on_new_runtime(config, parts))
}

async fn start_on_new_runtime(config: ReplicaConfig, parts: ReplicaParts) -> StartResult {
    let config = config.validated()?;
    let tls = config.tls.as_ref().map(PeerTls::load).transpose()?.map(Arc::new);
    let raft_tasks = parts
        .spawner
        .runtime("raft")
        .map_err(|source| StartError::Runtime { what: "the Raft runtime", source })?;
    let (done, started) = oneshot::channel();
    let tasks = Arc::clone(&raft_tasks);
    raft_tasks.spawn("start", async move {
        let started = start_here(config, parts, tls, tasks).await;
        if let Err(Ok((context, _, _))) = done.send(started) {
            context.stop_with(StopReason::Shutdown);
        }
    });
    started.await.unwrap_or(Err(StartError::Cancelled))
}

async fn start_here(
    config: ReplicaConfig,
    parts: ReplicaParts,
    tls: Option<Arc<PeerTls>>,
    raft_tasks: Arc<dyn Spawner>,
) -> StartResult {
    // The port is bound first, so that a duplicate process fails before it touches the data.
    let port = PeerPort::bind(&*parts.network, &config.listen, tls.clone()).await?;
    let store_host = StoreHost {
        clock: parts.timers.clone(),
        spawner: Arc::clone(&raft_tasks),
        fatal: parts.fatal.clone(),
        syncs: Arc::default(),
    };
    let engine = log_engine(&config.storage);
    let directory = config.data_dir.clone();
    let storage = Storage::open(directory, engine, Expected::default(), store_host.clone()).await?;
    let identity = storage.identity.get();
    let levels = levels(&config, &parts, identity.cluster_id.is_some());
    let plans = PlanFile::new(&config.data_dir);
    let context = Arc::new(Context::new(ContextParts {
        config,
        store_id: identity.store_id.clone(),
        clock: parts.timers.clone(),
        callers_clock: parts.clock.clone(),
        raft_tasks,
        outer_tasks: Arc::clone(&parts.spawner),
        channels: Channels::new(parts.network, tls),
        levels,
        syncs: store_host.syncs,
    }));
    let services = Services::start(&context);
    let (invitations, invited) = mpsc::channel(INVITATIONS);
    let inbox = Inbox::new(Arc::clone(&storage.snapshots), Arc::clone(&context.raft_tasks));
    let service = PeerPortService::new(
        Arc::clone(&context),
        Arc::clone(&services.reads),
        Arc::clone(&parts.relay_handler),
        invitations,
        inbox,
    );
    let serving = port.serve(Arc::new(service), Arc::clone(&context));
    let started = Started {
        storage: storage.clone(),
        port: Mutex::new(Some(context.raft_tasks.spawn("peer port", serving))),
    };
    let group_start = GroupStart {
        context: Arc::clone(&context),
        storage,
        plans,
        state_machine: navarch_host::Mutex::new(Some(parts.state_machine)),
        fatal: parts.fatal,
        membership: Arc::clone(&services.membership),
        proposer: Arc::clone(&services.proposer),
    };
    match group_start.run(invited).await {
        Ok(()) => Ok((context, services, started)),
        Err(error) => {
            context.stop_with(StopReason::NotFormed(error.to_string()));
            started.finish(&context).await;
            Err(error)
        }
    }
}

/// Loads the feature level state and records the range of levels that this build supports.
fn levels(config: &ReplicaConfig, parts: &ReplicaParts, has_group: bool) -> Levels {
    let supported = parts.state_machine.supported_feature_level();
    let mut build = Build {
        version: config.version.clone(),
        lowest_level: parts.state_machine.lowest_feature_level(),
        highest_level: supported.min(config.limits.feature_level),
        since_ms: 0,
    };
    if !is_first_build(&config.data_dir, &build, has_group) {
        build.since_ms = parts.clock.wall_ms();
    }
    Levels::open(&config.data_dir, build)
}

fn log_engine(storage: &StorageKind) -> LogEngine {
    match storage {
        StorageKind::Sled => LogEngine::Sled(SledOptions::default()),
        StorageKind::Memory(disk) => LogEngine::Memory(disk.clone()),
    }
}
