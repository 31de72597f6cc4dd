use std::{
    fs::{self, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use clap::Args;
use navarch_agent::{Agent, AgentConfig, client_options, gpu::FakeGpus};
use navarch_client::{CallError, Client, ClientOptions, rpc::GetNode};
use navarch_proto::api::{GetNodeRequest, NodeStatus};
use tokio_util::sync::CancellationToken;

use super::load::{Load, Schedule, Spacing};
use crate::{
    agent::agent_token, duration, failure::Failure, invocation::Invocation, output::message,
};

/// Maximum number of agents. Each agent has its own threads and connections.
const MAX_AGENTS: usize = 4_000;
/// Maximum number of injected GPU faults that may await detection at the same time.
const FAULTS: usize = 64;
/// Interval between checks of a node's status.
const CHECK_INTERVAL: Duration = Duration::from_millis(5);
/// Time allowed for the agents to register and reach a steady state.
const SETTLE: Duration = Duration::from_secs(15);
/// A kernel log line for an XID that requires a GPU reset, in the driver's format.
const LINE: &str =
    "4,1,1,-;NVRM: Xid (PCI:0000:00:00): 95, pid=1, name=bench, Uncontained ECC error\n";

/// `navarch bench faults`
#[derive(Clone, Debug, Args)]
pub(crate) struct FaultsArguments {
    /// Number of agents, each with its own kernel log, at most 4,000
    #[arg(long, default_value_t = 1_000, value_parser = agents)]
    agents: usize,
    /// GPU faults per second, each on a different node
    #[arg(long, default_value_t = 10, value_parser = super::count)]
    rate: usize,
    /// Duration of the benchmark; at most one fault is injected per agent
    #[arg(long, default_value = "30s", value_parser = duration::parse_positive)]
    duration: Duration,
}

impl FaultsArguments {
    /// Measures the time from writing an XID to a node's kernel log until the node is
    /// unschedulable.
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let folder = tempfile::tempdir();
        let folder = folder.map_err(|error| {
            Failure::refused(format!("cannot create a temporary directory: {error}"))
        })?;
        self.measure(folder.path(), invocation).await
    }

    async fn measure(&self, folder: &Path, invocation: &mut Invocation) -> Result<(), Failure> {
        let failed = |error: io::Error| Failure::refused(format!("{}: {error}", folder.display()));
        fs::create_dir_all(folder).map_err(failed)?;
        let load = Load::new(invocation, FAULTS, None)?;
        message(&format!("starting {} agents", self.agents));
        for number in 0..self.agents {
            fs::write(log(folder, number as u64), "").map_err(failed)?;
            start(folder, number as u64, load.stop().clone(), invocation)?;
        }
        invocation.clock.sleep(SETTLE).await;
        let spacing = Spacing { interval: Duration::from_secs(1), parts: self.rate as u64 };
        let total = spacing.within(self.duration).min(self.agents as u64);
        let schedule = Schedule { total, spacing, in_flight: FAULTS };
        message(&format!("injecting {total} GPU faults over {:?}", self.duration));
        let (watch, options) = (load.client().clone(), Arc::new(load.options().clone()));
        let (clock, folder) = (invocation.clock.clone(), folder.to_owned());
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
        load.finish(&report, invocation)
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
    stop: CancellationToken,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let settings = invocation.client_options();
    let options = ClientOptions {
        token: agent_token(invocation),
        ca_file: settings.ca_file,
        insecure: settings.insecure,
        ..client_options(invocation.clock.clone(), Arc::clone(&invocation.spawner))
    };
    let client = Client::new(&invocation.settings.endpoints, options)
        .map_err(|error| Failure::usage(error.to_string()))?;
    let config = AgentConfig {
        gpus: Arc::new(FakeGpus::new(&node_id(number), 8)),
        kernel_log: Some(log(folder, number)),
        ..AgentConfig::new(node_id(number))
    };
    let agent =
        Agent::new(config, client, invocation.clock.clone(), Arc::clone(&invocation.spawner));
    invocation.spawner.spawn("bench agent", async move {
        if let Err(error) = agent.run(stop).await {
            tracing::warn!(%error, "benchmark agent exited");
        }
    });
    Ok(())
}

fn agents(text: &str) -> Result<usize, String> {
    match text.parse() {
        Ok(count) if (1..=MAX_AGENTS).contains(&count) => Ok(count),
        _ => Err(format!("`{text}` is not a number from 1 to {MAX_AGENTS}")),
    }
}
