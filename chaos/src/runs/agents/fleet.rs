//! A replica group with TLS and token authentication, and the processes that run its agents.

use std::{env, fs, net::Ipv4Addr, path::PathBuf, time::Duration};

use navarch_client::{CallOptions, rpc::GetFleetStatus};
use navarch_proto::api::GetFleetStatusResponse;
use tempfile::TempDir;

use super::{
    generator::{PLAN, Plan},
    options::{AgentKind, AgentsOptions, INTERVAL},
};
use crate::{
    error::ChaosError,
    host::Host,
    proc::{Group, GroupOptions, Process, Security},
    wait::until,
};

/// The maximum number of agents per load generator process. With a connection from each agent to
/// each of three replicas, the process needs fewer than 20,000 open files.
const AGENTS_PER_GENERATOR: u32 = 6_000;
/// The number of agents that start during one heartbeat interval. Three times as many would
/// saturate two cores with handshakes and registrations.
const STARTS_PER_INTERVAL: u32 = 6_000;
const SETTLE: Duration = Duration::from_secs(10);
pub(super) const LIMIT: Duration = Duration::from_secs(120);

pub(super) struct Fleet {
    pub(super) host: Host,
    /// The settings for all agents. Each load generator process gets a copy for its own subset.
    pub(super) plan: Plan,
    /// Each load generator process and its directory.
    pub(super) generators: Vec<(Process, PathBuf)>,
    pub(super) group: Group,
    /// The replicas' resident memory before any agent connected, in bytes.
    pub(super) idle_bytes: u64,
    scratch: TempDir,
    _data: TempDir,
}

impl Fleet {
    /// Starts the replicas.
    pub(super) async fn start(
        host: &Host,
        mut group: GroupOptions,
        kind: AgentKind,
        options: &AgentsOptions,
    ) -> Result<Self, ChaosError> {
        // The agents' files are kept in memory, because syncing their secrets to disk would slow
        // down the replicas' disk.
        let scratch = TempDir::new_in("/dev/shm").or_else(|_| TempDir::new());
        let scratch = scratch.map_err(ChaosError::system("create the agents' directory"))?;
        let parent = group.directory.take().unwrap_or_else(env::temp_dir);
        let data = fs::create_dir_all(&parent).and_then(|()| TempDir::new_in(&parent));
        let data = data.map_err(ChaosError::system(format!("use {}", parent.display())))?;
        let security = Security::create(&group.program, scratch.path().join("tls")).await?;
        (group.directory, group.security) = (Some(data.path().into()), Some(security.clone()));
        group.fleet.server = vec!["max_registered_nodes: 10000000".to_owned()];
        if let Some(fault) = options.fault {
            fault.prepare(&mut group).await?;
        }
        let group = Group::start(host, group).await?;
        let plan = Plan {
            kind,
            numbers: 0..options.agents,
            ramp: options.ramp.unwrap_or(INTERVAL * options.agents.div_ceil(STARTS_PER_INTERVAL)),
            source: Ipv4Addr::LOCALHOST,
            replicas: (0..group.len())
                .filter_map(|index| group.address(index).parse().ok())
                .collect(),
            load_balancer: options.load_balancer,
            security,
        };
        let (host, generators) = (host.clone(), Vec::new());
        let mut fleet = Self { host, plan, generators, group, idle_bytes: 0, scratch, _data: data };
        fleet.wait_for("a leader", |status| status.level > 0).await?;
        fleet.idle_bytes = fleet.resident_bytes()?;
        Ok(fleet)
    }

    /// Starts the agents, and waits until all have registered.
    pub(super) async fn register_agents(&mut self) -> Result<(), ChaosError> {
        self.start_generators()?;
        self.host.clock.sleep(self.plan.ramp).await;
        self.check_running()?;
        let has_all = |status: &GetFleetStatusResponse| {
            status.nodes_by_status.values().sum::<u32>() == self.agents()
        };
        self.wait_for("the registration of all agents", has_all).await?;
        self.host.clock.sleep(SETTLE).await;
        Ok(())
    }

    pub(super) fn start_generators(&mut self) -> Result<(), ChaosError> {
        let program =
            env::current_exe().map_err(ChaosError::system("find the current executable"))?;
        for index in 0..self.agents().div_ceil(AGENTS_PER_GENERATOR) {
            let (first, name) = (index * AGENTS_PER_GENERATOR, format!("generator-{index}"));
            let plan = Plan {
                numbers: first..self.agents().min(first + AGENTS_PER_GENERATOR),
                // Each load generator connects from a random loopback address, to avoid source
                // ports that are still in use from an earlier measurement.
                source: Ipv4Addr::new(127, 1, rand::random(), rand::random_range(1..255)),
                ..self.plan.clone()
            };
            let directory = self.scratch.path().join(&name);
            fs::create_dir(&directory)
                .and_then(|()| fs::write(directory.join(PLAN), serde_json::to_vec(&plan)?))
                .map_err(ChaosError::system("write a load generator's plan.json"))?;
            let arguments = vec!["agent-load".to_owned(), directory.display().to_string()];
            let mut process = Process::new(&name, &program, arguments, directory.join("log"));
            process.start()?;
            self.generators.push((process, directory));
        }
        Ok(())
    }

    async fn wait_for(
        &self,
        what: &str,
        holds: impl Fn(&GetFleetStatusResponse) -> bool,
    ) -> Result<(), ChaosError> {
        let client = self.group.client()?;
        let check = async || {
            self.host.clock.sleep(Duration::from_millis(500)).await;
            let status =
                client.call::<GetFleetStatus>(Default::default(), &CallOptions::default()).await;
            let status = status.map_err(|error| error.to_string())?.message;
            holds(&status).then_some(()).ok_or(format!("{:?}", status.nodes_by_status))
        };
        until(&self.host, what, LIMIT, check).await
    }

    pub(super) fn agents(&self) -> u32 {
        self.plan.numbers.end
    }

    pub(super) fn resident_bytes(&self) -> Result<u64, ChaosError> {
        (0..self.group.len()).map(|index| self.group.resident_bytes(index)).sum()
    }

    pub(super) fn check_running(&mut self) -> Result<(), ChaosError> {
        self.group.check_running()?;
        self.generators.iter_mut().try_for_each(|(process, _)| process.check_running())
    }
}
