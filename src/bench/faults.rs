use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use navarch_agent::{Agent, AgentConfig, client_options, gpu::FakeGpus};
use navarch_client::{CallError, Client, ClientOptions, rpc::GetNode};
use navarch_proto::api::{GetNodeRequest, NodeStatus};
use secrecy::SecretString;

use super::{
    error::Error,
    load::{Load, Schedule, Spacing},
    report::Outcome,
    target::Target,
};

/// Maximum number of injected GPU faults that may await detection at the same time.
const FAULTS: usize = 64;
/// Interval between checks of a node's status.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Time allowed for the agents to register and reach a steady state.
const SETTLE: Duration = Duration::from_secs(15);
/// A kernel log line for an XID that requires a GPU reset, in the driver's format.
const LINE: &str =
    "4,1,1,-;NVRM: Xid (PCI:0000:00:00): 95, pid=1, name=bench, Uncontained ECC error\n";

/// A benchmark of the detection of GPU faults.
#[derive(Debug)]
pub struct Faults {
    /// Number of agents, each with its own kernel log.
    pub agents: usize,
    /// GPU faults per second, each on a different node.
    pub rate: usize,
    /// Duration of the benchmark; at most one fault is injected per agent.
    pub duration: Duration,
    /// The token of the agents.
    pub agent_token: Option<SecretString>,
}

impl Faults {
    /// Measures the time from writing an XID to a node's kernel log until the node is
    /// unschedulable.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let folder = tempfile::tempdir();
        let folder = folder.map_err(|error| {
            Error::failed(format!("cannot create a temporary directory: {error}"))
        })?;
        self.measure(folder.path(), target).await
    }

    async fn measure(&self, folder: &Path, target: &Target) -> Result<Outcome, Error> {
        let failed = |error: io::Error| Error::failed(format!("{}: {error}", folder.display()));
        fs::create_dir_all(folder).map_err(failed)?;
        let load = Load::new(target, FAULTS, None)?;
        load.message(&format!("starting {} agents", self.agents));
        for number in 0..self.agents {
            fs::write(log(folder, number as u64), "").map_err(failed)?;
            start(folder, number as u64, self.agent_token.clone(), target)?;
        }
        target.clock.sleep(SETTLE).await;
        let spacing = Spacing { interval: Duration::from_secs(1), parts: self.rate as u64 };
        let total = spacing.within(self.duration).min(self.agents as u64);
        let schedule = Schedule { total, spacing, in_flight: FAULTS };
        load.message(&format!("injecting {total} GPU faults over {:?}", self.duration));
        let (watch, options) = (load.client().clone(), Arc::new(load.options().clone()));
        let (clock, folder) = (target.clock.clone(), folder.to_owned());
        let took = load
            .open_loop_of(schedule, move |number| {
                let (watch, options, clock) = (watch.clone(), Arc::clone(&options), clock.clone());
                let log = log(&folder, number);
                async move {
                    // A failed write to the kernel log is ignored here and shows up as a fault that
                    // is never detected.
                    let _ = OpenOptions::new()
                        .append(true)
                        .open(log)
                        .and_then(|mut log| log.write_all(LINE.as_bytes()));
                    loop {
                        let request = GetNodeRequest { node_id: node_id(number) };
                        let node = watch.call::<GetNode>(request, &options).await?.message.node;
                        if node.is_some_and(|node| node.status() != NodeStatus::Active) {
                            return Ok::<(), CallError>(());
                        }
                        clock.sleep(CHECK_INTERVAL).await;
                    }
                }
            })
            .await;
        let report = load.measure().report("faults", self.agents, took);
        load.stop().cancel();
        Ok(load.outcome(report))
    }
}

fn node_id(number: u64) -> String {
    format!("bench-fault-{number}")
}

fn log(folder: &Path, number: u64) -> PathBuf {
    folder.join(format!("kmsg-{number}"))
}

/// Starts a real agent with fake GPUs.
fn start(
    folder: &Path,
    number: u64,
    token: Option<SecretString>,
    target: &Target,
) -> Result<(), Error> {
    let settings = target.client_options.clone();
    let options = ClientOptions {
        token,
        ca_file: settings.ca_file,
        insecure: settings.insecure,
        ..client_options(target.clock.clone(), Arc::clone(&target.spawner))
    };
    let client = Client::new(&target.endpoints, options).map_err(Error::Client)?;
    let config = AgentConfig {
        gpus: Arc::new(FakeGpus::new(&node_id(number), 8)),
        provider: crate::PROVIDER.to_owned(),
        kernel_log: Some(log(folder, number)),
        ..AgentConfig::new(node_id(number))
    };
    let agent = Agent::new(config, client, target.clock.clone(), Arc::clone(&target.spawner));
    let stop = target.stop.clone();
    target.spawner.spawn("bench agent", async move {
        if let Err(error) = agent.run(stop).await {
            tracing::warn!(%error, "benchmark agent exited");
        }
    });
    Ok(())
}
