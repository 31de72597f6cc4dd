//! A load generator: a child process that runs some of the agents. It communicates with its parent
//! through files in its directory.

use std::{
    fs, io,
    net::{Ipv4Addr, SocketAddr},
    ops::Range,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use navarch_agent::{Agent, AgentConfig, client_options, gpu::FakeGpus};
use navarch_client::{Client, ClientOptions};
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::{Layer, filter::Targets, layer::Context, prelude::*};

use super::{
    emulated,
    network::{AgentNetwork, BALANCER_PORT},
    options::{AgentKind, INTERVAL},
};
use crate::{error::ChaosError, host::Host, proc::Security};

/// Name of the file that describes which agents a load generator process runs.
pub(super) const PLAN: &str = "plan.json";
/// Name of the file in which a load generator reports how many API call attempts of its agents have
/// failed.
pub(super) const FAILURES: &str = "failures";
/// The agents' network is down while this file exists.
pub(super) const OUTAGE: &str = "outage";

pub(super) static FAILED_ATTEMPTS: AtomicU64 = AtomicU64::new(0);

/// Describes the agents that one load generator process runs.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) struct Plan {
    pub(super) kind: AgentKind,
    pub(super) numbers: Range<u32>,
    /// The agents' start times are spread evenly over this period.
    pub(super) ramp: Duration,
    pub(super) source: Ipv4Addr,
    pub(super) replicas: Vec<SocketAddr>,
    pub(super) load_balancer: bool,
    pub(super) security: Security,
}

impl Plan {
    /// Returns a client with the agent token and its own connections.
    pub(super) fn client(&self, host: &Host) -> Result<Client, ChaosError> {
        let options = ClientOptions {
            token: Some(self.security.agent_token.clone().into()),
            ca_file: Some(self.security.ca_file()),
            network: Arc::clone(&host.network),
            ..client_options(host.clock.clone(), Arc::clone(&host.spawner))
        };
        let endpoints = match self.load_balancer {
            true => vec![format!("127.0.0.1:{BALANCER_PORT}")],
            false => self.replicas.iter().map(ToString::to_string).collect(),
        };
        Ok(Client::new(&endpoints, options)?)
    }

    /// Creates an agent that runs the production code, and returns it with its fake GPUs.
    pub(super) fn agent(
        &self,
        host: &Host,
        id: &str,
    ) -> Result<(Agent, Arc<FakeGpus>), ChaosError> {
        let gpus = Arc::new(FakeGpus::new(id, 8));
        let config = AgentConfig { gpus: Arc::clone(&gpus) as _, ..AgentConfig::new(id) };
        let client = self.client(host)?;
        Ok((Agent::new(config, client, host.clock.clone(), Arc::clone(&host.spawner)), gpus))
    }

    async fn run_one(&self, host: &Host, directory: &Path, number: u32) -> Result<(), ChaosError> {
        let id = format!("node-{number:07}");
        if self.kind != AgentKind::Current {
            return Box::pin(emulated::run(host, self, &id, number)).await;
        }
        let secrets = directory.join(&id);
        fs::create_dir(&secrets)
            .map_err(ChaosError::system("create an agent's secret directory"))?;
        let agent = self.agent(host, &id)?.0.for_load_test(secrets, INTERVAL);
        let ran = Box::pin(agent.run(CancellationToken::new())).await;
        ran.map_err(|error| ChaosError::tool(&id, error))
    }
}

/// Counts failed API call attempts, by counting the log events of the client's retry loop.
struct FailureCounter;

impl<S: Subscriber> Layer<S> for FailureCounter {
    fn on_event(&self, _: &Event<'_>, _: Context<'_, S>) {
        FAILED_ATTEMPTS.fetch_add(1, Ordering::Relaxed);
    }
}

/// Runs the agents of the plan in `directory` until standard input closes.
///
/// # Errors
///
/// Fails if the directory is unusable or an agent stops.
pub async fn generate_load(host: &Host, directory: &Path) -> Result<(), ChaosError> {
    let plan = fs::read(directory.join(PLAN)).and_then(|json| Ok(serde_json::from_slice(&json)?));
    let plan: Arc<Plan> =
        Arc::new(plan.map_err(ChaosError::system("read the load generator's plan.json"))?);
    navarch_host::raise_open_files()
        .map_err(ChaosError::system("raise the limit of open files"))?;
    let attempts = Targets::new().with_target("navarch_client::call", Level::DEBUG);
    tracing_subscriber::registry().with(FailureCounter).with(attempts).init();
    let network = AgentNetwork {
        source: plan.source,
        replicas: plan.replicas.clone(),
        is_down: Arc::default(),
    };
    let host = Host { network: Arc::new(network.clone()), ..host.clone() };
    let (ended, mut endings) = mpsc::unbounded_channel();
    let Range { start, end } = plan.numbers;
    for number in start..end {
        let (own, plan, ended) = (host.clone(), Arc::clone(&plan), ended.clone());
        let directory = directory.to_owned();
        host.spawner.spawn("agent", async move {
            own.clock.sleep(plan.ramp * (number - start) / (end - start)).await;
            let _ = ended.send(plan.run_one(&own, &directory, number).await);
        });
    }
    let closed = host.spawner.on_thread("stdin", || io::copy(&mut io::stdin(), &mut io::sink()));
    let mut closed = closed.map_err(ChaosError::system("watch standard input"))?;
    loop {
        network.is_down.store(directory.join(OUTAGE).exists(), Ordering::Relaxed);
        let next = directory.join("failures.new");
        fs::write(&next, FAILED_ATTEMPTS.load(Ordering::Relaxed).to_string())
            .and_then(|()| fs::rename(&next, directory.join(FAILURES)))
            .map_err(ChaosError::system("write the number of failures"))?;
        tokio::select! {
            _ = &mut closed => return Ok(()),
            Some(ending) = endings.recv() => return ending,
            () = host.clock.sleep(Duration::from_millis(100)) => {}
        }
    }
}
