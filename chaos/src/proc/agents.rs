use std::{
    fs,
    path::{Path, PathBuf},
};

use super::{Group, Process, Proxy, proxy::CallObserver};
use crate::{error::ChaosError, host::Host};

/// Real agent processes that connect to the replicas through proxies.
pub struct Agents {
    proxies: Vec<Proxy>,
    agents: Vec<Agent>,
}

/// One agent process.
pub struct Agent {
    /// The ID of the agent's node.
    pub node_id: String,
    /// The directory for the agent's state and log.
    pub directory: PathBuf,
    /// The agent's process handle.
    pub process: Process,
}

impl Agents {
    /// Starts a proxy for each replica and prepares `count` agents without starting them.
    /// `arguments` maps an agent's directory to its extra arguments.
    ///
    /// # Errors
    ///
    /// Fails if a port cannot be bound or a directory cannot be created.
    pub async fn prepare(
        host: &Host,
        group: &Group,
        program: &Path,
        count: usize,
        observer: CallObserver,
        arguments: impl Fn(&Path) -> Vec<String>,
    ) -> Result<Self, ChaosError> {
        let mut proxies = Vec::new();
        for address in group.addresses() {
            proxies.push(Proxy::start(host, &address, observer.clone()).await?);
        }
        let servers: Vec<_> = proxies.iter().map(Proxy::address).collect();
        let servers = servers.join(",");
        let mut agents = Vec::new();
        for number in 1..=count {
            let node_id = format!("agent-{number}");
            let directory = group.directory().join(&node_id);
            let made = fs::create_dir_all(&directory);
            made.map_err(ChaosError::system(format!("create {}", directory.display())))?;
            let state = directory.join("state").display().to_string();
            let common =
                ["agent", "--server", &servers, "--node-id", &node_id, "--state-dir", &state];
            let common = common.map(str::to_owned).into_iter();
            let arguments = common.chain(arguments(&directory)).collect();
            let log = directory.join("agent.log");
            let process = Process::new(&node_id, program, arguments, log);
            agents.push(Agent { node_id, directory, process });
        }
        Ok(Self { proxies, agents })
    }

    /// Returns all agents.
    pub fn all(&self) -> &[Agent] {
        &self.agents
    }

    /// Returns all agents mutably, for fault injection.
    pub fn all_mut(&mut self) -> &mut [Agent] {
        &mut self.agents
    }

    /// Starts every agent that is not running.
    ///
    /// # Errors
    ///
    /// Fails if an agent cannot be started.
    pub fn start(&mut self) -> Result<(), ChaosError> {
        let mut stopped = self.agents.iter_mut().filter(|agent| agent.process.id().is_none());
        stopped.try_for_each(|agent| agent.process.start())
    }

    /// Drops the given percentage of responses to agents.
    pub fn lose(&self, percent: u64) {
        self.proxies.iter().for_each(|proxy| proxy.lose(percent));
    }

    /// Disconnects all agents from all replicas, or reconnects them if `cut` is false.
    pub fn cut(&self, cut: bool) {
        self.proxies.iter().for_each(|proxy| proxy.cut(cut));
    }

    /// Returns the numbers of forwarded and dropped responses.
    pub fn answers(&self) -> (u64, u64) {
        let each = self.proxies.iter().map(Proxy::answers);
        each.fold((0, 0), |sum, one| (sum.0 + one.0, sum.1 + one.1))
    }
}
