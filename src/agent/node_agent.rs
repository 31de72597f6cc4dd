use std::{
    io,
    path::PathBuf,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{FutureExt as _, future::BoxFuture};
use navarch_client::Client;
use navarch_fleet::{EVIDENCE_LABEL, GUIDS_LABEL, limits::MAX_LABELS};
use navarch_host::{Clock, Spawner, supervise};
use tokio_util::sync::CancellationToken;

use super::{
    AgentConfig, AgentError, Diagnostic, NoticeSource, collector,
    command_history::CommandHistory,
    commands,
    credential::Credential,
    dcgm,
    evidence::{self, Recorder},
    gpu::{GpuMap, GpuProbe},
    health, heartbeat,
    kernel_log::{KernelLog, LogOptions},
    machine::{self, MachineOptions, Monitor},
    notices,
    outbox::Outbox,
    registration, renewal, restores,
    shared::{Parts, Shared},
    state_dir::StateDir,
};

/// The per-node process that reports the node's state to the control plane and executes its
/// commands.
pub struct Agent {
    config: AgentConfig,
    client: Client,
    clock: Clock,
    spawner: Arc<dyn Spawner>,
    notices: Option<NoticeSource>,
    dcgm: Option<PathBuf>,
    machine: Option<MachineOptions>,
    evidence: Option<Recorder>,
    /// The secret directory and the GPU polling interval set by [`Agent::for_load_test`].
    load_test: Option<(PathBuf, Duration)>,
}

impl Agent {
    /// Creates an agent that calls the control plane through `client`. Build the client with
    /// [`super::client_options`].
    pub fn new(
        config: AgentConfig,
        client: Client,
        clock: Clock,
        spawner: Arc<dyn Spawner>,
    ) -> Self {
        Self {
            config,
            client,
            clock,
            spawner,
            notices: None,
            dcgm: None,
            machine: None,
            evidence: None,
            load_test: None,
        }
    }

    /// Enables reporting of the cloud's interruption and maintenance notices.
    #[must_use]
    pub fn with_notices(self, source: NoticeSource) -> Self {
        Self { notices: Some(source), ..self }
    }

    /// Enables reporting of DCGM incidents, which are polled by running `dcgmi`.
    #[must_use]
    pub fn with_dcgm(self, dcgmi: PathBuf) -> Self {
        Self { dcgm: Some(dcgmi), ..self }
    }

    /// Enables the health checks of the machine's network ports, NVLinks, PCIe links, memory and
    /// disks, and any custom checks.
    #[must_use]
    pub fn with_machine_checks(self, options: MachineOptions) -> Self {
        Self { machine: Some(options), ..self }
    }

    /// Enables the collection of evidence after a fault. Archives are kept in the state directory.
    /// `upload` runs with the path of each archive as its last argument.
    #[must_use]
    pub fn with_evidence(self, upload: Option<Diagnostic>) -> Self {
        Self { evidence: Some(Recorder::new(upload, Arc::clone(&self.spawner))), ..self }
    }

    /// Reduces the agent's resource use, so that a load test can run thousands of agents in one
    /// process with unchanged API calls. The node's secret is kept in `secret_dir`, which avoids
    /// the writer thread of a state directory. GPU events are collected at most once per
    /// `local_interval`.
    #[must_use]
    #[doc(hidden)]
    pub fn for_load_test(self, secret_dir: PathBuf, local_interval: Duration) -> Self {
        Self { load_test: Some((secret_dir, local_interval)), ..self }
    }

    /// Registers the node and runs until `stop` is canceled or a terminate command is acknowledged.
    /// In-flight calls then have at most 1.5 s to finish.
    ///
    /// # Errors
    /// Fails if the configuration is invalid, the control plane permanently rejects the node,
    /// health events can no longer be stored, or a background task panics.
    pub async fn run(self, stop: CancellationToken) -> Result<(), AgentError> {
        self.run_boxed(stop).await
    }

    /// With a boxed future, the agent is compiled once, instead of in every crate that awaits it.
    fn run_boxed(self, stop: CancellationToken) -> BoxFuture<'static, Result<(), AgentError>> {
        Box::pin(self.run_supervised(stop))
    }

    /// Runs the agent, and stops it if one of its background tasks or threads panics.
    async fn run_supervised(mut self, stop: CancellationToken) -> Result<(), AgentError> {
        // Use a child token, so that a terminate command does not cancel the caller's other tasks.
        let (stop, panicked) = (stop.child_token(), Arc::new(OnceLock::new()));
        let (stopper, first) = (stop.clone(), Arc::clone(&panicked));
        self.spawner = supervise(self.spawner, move |panic| {
            first.get_or_init(|| panic);
            stopper.cancel();
        });
        self.run_loops(stop).await?;
        panicked
            .get()
            .map_or(Ok(()), |panic| Err(AgentError::Thread(io::Error::other(panic.clone()))))
    }

    async fn run_loops(self, stop: CancellationToken) -> Result<(), AgentError> {
        if self.config.node_id.is_empty() {
            return Err(AgentError::NoNodeId);
        }
        let claim = match &self.config.state_dir {
            Some(path) => Some(StateDir::claim(path, &self.clock).await?),
            None => None,
        };
        if let Some(claim) = &claim {
            let boot_id = crate::system::boot_id(&self.config.proc_dir).unwrap_or_default();
            claim.assign(&self.config.node_id, &boot_id)?;
        }
        let history = CommandHistory::open(claim.as_deref().map(StateDir::path))?;
        if let Some(claim) = &claim {
            let task = stop
                .clone()
                .run_until_cancelled_owned(restores::remember(&self.client, claim.path()));
            self.spawner.spawn("restores", task.map(drop));
        }
        let memo = crate::memo::Memo::open(claim.as_deref().map(StateDir::path));
        let mut shared = self.shared(claim, stop)?;
        shared.memo = memo;
        let serving = async {
            let served = serve(&shared, history).await;
            // Stop the GPU event collector, which runs even if registration failed and the agent's
            // other loops never started.
            shared.stop.cancel();
            served
        };
        let ((), (), served) =
            tokio::join!(collector::run(&shared), Box::pin(machine::run(&shared)), serving);
        served?;
        if let Some(error) = shared.take_failure() {
            return Err(error);
        }
        tracing::info!(node = shared.config.node_id, "agent stopped");
        Ok(())
    }

    /// Builds the state that the loops share, and starts the background threads.
    fn shared(
        self,
        claim: Option<Arc<StateDir>>,
        stop: CancellationToken,
    ) -> Result<Shared, AgentError> {
        let Self {
            mut config,
            client,
            clock,
            spawner,
            notices,
            dcgm,
            machine,
            evidence,
            load_test,
        } = self;
        let (secret_dir, local_interval) = load_test.unzip();
        let sys = machine.as_ref().and_then(|options| options.sys_dir.as_deref());
        let guids = sys.map(crate::adapter_guids::read).filter(|guids| !guids.is_empty());
        if let Some(guids) = guids.filter(|_| config.all_labels().len() < MAX_LABELS) {
            config.labels.entry(GUIDS_LABEL.to_owned()).or_insert(guids);
        }
        if let Some(recorder) = evidence.as_ref().filter(|_| config.all_labels().len() < MAX_LABELS)
        {
            config.labels.insert(EVIDENCE_LABEL.to_owned(), recorder.label().to_owned());
        }
        let sys_dir = sys.map(PathBuf::from);
        let origin = (clock.wall_ms(), clock.now());
        let machine = machine.map(|options| Monitor::new(options, Arc::clone(&spawner), origin));
        let source = Arc::clone(&config.gpus);
        let probe =
            GpuProbe::start(source, clock.clone(), &*spawner).map_err(AgentError::Thread)?;
        let probe = probe.with_bus(sys_dir, config.expected_gpus);
        let gpus = Arc::new(GpuMap::default());
        let outbox = Outbox::open(claim, config.outbox, &clock, &*spawner)?;
        let outbox = Arc::new(outbox.in_boot(crate::system::boot_id(&config.proc_dir).ok()));
        let kernel_log = match config.kernel_log.clone() {
            None => KernelLog::off(),
            Some(path) => {
                let (gpus, outbox) = (Arc::clone(&gpus), Arc::clone(&outbox));
                let proc_dir = config.proc_dir.clone();
                let options = LogOptions { path, proc_dir, gpus, outbox };
                KernelLog::follow(options, &clock, &*spawner)?
            }
        };
        let folder = config.state_dir.as_deref().or(secret_dir.as_deref());
        let credential = Credential::open(client, &config.node_id, folder)?;
        let parts = Parts {
            config,
            credential,
            clock,
            probe,
            gpus,
            outbox,
            kernel_log,
            notices,
            dcgm,
            machine,
            stop,
        };
        let mut shared = Shared::new(parts);
        shared.least_local_interval = local_interval.unwrap_or_default();
        shared.evidence = evidence;
        Ok(shared)
    }
}

/// Registers the node and runs all loops until the agent stops.
async fn serve(shared: &Shared, history: CommandHistory) -> Result<(), AgentError> {
    let registered = registration::first(shared).await?;
    // The futures are boxed because together they would overflow the thread's stack.
    tokio::join!(
        Box::pin(registration::keep(shared, registered)),
        Box::pin(heartbeat::run(shared)),
        Box::pin(health::run(shared)),
        Box::pin(commands::run(shared, history)),
        Box::pin(notices::run(shared)),
        Box::pin(dcgm::run(shared)),
        Box::pin(evidence::run(shared)),
        Box::pin(renewal::run(shared)),
    );
    Ok(())
}
