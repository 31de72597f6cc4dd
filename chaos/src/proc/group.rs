use std::{
    fs, io,
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use navarch_client::{CallOptions, Client, rpc::GetConfig};
use navarch_proto::api;
use tempfile::TempDir;
use tonic::Code;

use super::{
    GroupOptions, Process, ReplicaPaths, Security, free_ports,
    links::{LinkEndpoint, Links},
};
use crate::{error::ChaosError, host::Host, shim::FaultControls, wait::until};

/// Timeout for a new group to become ready. Generous, because test machines are busy.
const START_LIMIT: Duration = Duration::from_secs(60);

/// Timeout for a replica to exit after SIGTERM.
const STOP_LIMIT: Duration = Duration::from_secs(20);

/// Maximum number of replicas in a group.
pub(super) const MAX_REPLICAS: usize = 9;

/// A group's replica processes and fake cloud, which are all killed on drop.
pub struct Group {
    pub(super) host: Host,
    pub(super) options: GroupOptions,
    directory: Directory,
    /// The reserved TCP ports: an API port and a peer port for each of `MAX_REPLICAS` replicas,
    /// then the fake cloud's port. The second half has a fault injection proxy port for each.
    pub(super) ports: Vec<u16>,
    pub(super) members: Vec<Member>,
    cloud: Option<Process>,
    pub(super) links: Option<Links>,
}

/// A replica's paths, process and dedicated clients.
pub(super) struct Member {
    pub(super) paths: ReplicaPaths,
    pub(super) process: Process,
    pub(super) client: Client,
    /// A client that connects directly to the replica, bypassing the fault injection proxies.
    pub(super) probe: Client,
    controls: Option<FaultControls>,
}

/// The directory that holds the group's files.
enum Directory {
    Given(PathBuf),
    Temporary(TempDir),
}

impl Group {
    /// Starts a group and waits until every replica is ready.
    ///
    /// # Errors
    /// Fails if a process does not start or the group is not ready within a minute.
    pub async fn start(host: &Host, options: GroupOptions) -> Result<Self, ChaosError> {
        let mut group = Self::prepare(host, options)?;
        for index in 0..group.len() {
            group.start_replica(index)?;
        }
        group.wait_all_ready(START_LIMIT).await?;
        // A new group is ready just before its first leader has stored the configuration.
        let client = group.client()?;
        until(host, "the first configuration", START_LIMIT, || async {
            let (request, options) = (api::GetConfigRequest::default(), CallOptions::default());
            match client.call::<GetConfig>(request, &options).await {
                Err(error) if error.code() == Code::NotFound => Err(error.to_string()),
                // A group can require a token that only its test knows.
                _ => Ok(()),
            }
        })
        .await?;
        Ok(group)
    }

    /// Writes a group's configuration and starts its fake cloud, but no replicas.
    ///
    /// # Errors
    /// Fails if the files cannot be written or there are no free ports.
    pub fn prepare(host: &Host, options: GroupOptions) -> Result<Self, ChaosError> {
        let directory = Directory::claim(options.directory.clone())
            .map_err(ChaosError::system("create the group's directory"))?;
        let ports = free_ports(2 * (2 * MAX_REPLICAS + 1));
        let ports = ports.map_err(ChaosError::system("find free ports"))?;
        let replicas = options.replicas;
        let mut group = Self {
            host: host.clone(),
            options,
            directory,
            ports,
            members: Vec::new(),
            cloud: None,
            links: None,
        };
        group.start_links()?;
        let initial: Vec<_> = (1..=replicas).map(|number| group.paths(number)).collect();
        for paths in initial.clone() {
            group.admit(paths, &initial)?;
        }
        if group.options.cloud.is_some() {
            group.start_cloud()?;
        }
        Ok(group)
    }

    /// Returns the number of replicas, including stopped ones.
    pub fn len(&self) -> usize {
        self.members.len()
    }

    /// Returns whether the group has no replicas.
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Returns the addresses and paths of the replica named `r<number>`.
    fn paths(&self, number: usize) -> ReplicaPaths {
        let at = 2 * (number - 1);
        let paths =
            ReplicaPaths::new(&self.directory.path(), number, self.ports[at], self.ports[at + 1]);
        if self.links.is_none() {
            return paths;
        }
        let at = at + 2 * MAX_REPLICAS + 1;
        paths.behind(self.ports[at], self.ports[at + 1])
    }

    /// Returns the `host:port` at which clients reach each replica.
    pub fn addresses(&self) -> Vec<String> {
        self.members.iter().map(|member| member.paths.reach.clone()).collect()
    }

    /// Returns the name of replica `index`.
    pub fn name(&self, index: usize) -> &str {
        &self.members[index].paths.name
    }

    /// Returns the client listen address of replica `index`.
    pub fn address(&self, index: usize) -> &str {
        &self.members[index].paths.address
    }

    /// Returns the address at which peers reach replica `index`.
    pub fn peer_address(&self, index: usize) -> &str {
        &self.members[index].paths.peer_reach
    }

    /// Returns the address of the peer port of replica `index`, without a proxy.
    pub(crate) fn peer_listen_address(&self, index: usize) -> &str {
        &self.members[index].paths.peer_address
    }

    /// Returns the process ID of replica `index`, or `None` if it is not running.
    pub fn process_id(&self, index: usize) -> Option<u32> {
        self.members[index].process.id()
    }

    /// Returns the resident memory of replica `index`, in bytes.
    ///
    /// # Errors
    /// Fails if the replica is not running.
    pub fn resident_bytes(&self, index: usize) -> Result<u64, ChaosError> {
        self.members[index].process.resident_bytes()
    }

    /// Returns the process of replica `index`.
    pub(crate) fn process(&self, index: usize) -> &Process {
        &self.members[index].process
    }

    /// Returns the path of the log file of replica `index`.
    pub fn log(&self, index: usize) -> PathBuf {
        self.members[index].process.log().to_owned()
    }

    /// Returns the disk and clock fault controls of replica `index`, if those faults are enabled.
    pub fn controls(&self, index: usize) -> Option<&FaultControls> {
        self.members[index].controls.as_ref()
    }

    /// Returns the data directory of replica `index`.
    pub fn data_dir(&self, index: usize) -> PathBuf {
        self.members[index].paths.data_dir.clone()
    }

    /// Returns the directory that holds all of the group's files.
    pub fn directory(&self) -> PathBuf {
        self.directory.path()
    }

    /// Returns a client that balances across all replicas.
    ///
    /// # Errors
    /// Fails if a replica address is invalid.
    pub fn client(&self) -> Result<Client, ChaosError> {
        self.client_for(&self.addresses())
    }

    /// Returns a client that connects only to replica `index`, through its proxy if any.
    pub fn client_of(&self, index: usize) -> Client {
        self.members[index].client.clone()
    }

    /// Returns the fake cloud's `host:port`.
    pub fn cloud_address(&self) -> String {
        format!("127.0.0.1:{}", self.ports[2 * MAX_REPLICAS])
    }

    /// Starts replica `index`.
    ///
    /// # Errors
    /// Fails if the replica is already running or cannot be started.
    pub fn start_replica(&mut self, index: usize) -> Result<(), ChaosError> {
        self.members[index].process.start()?;
        self.enter(self.process_id(index), LinkEndpoint::Replica(index));
        Ok(())
    }

    /// Sets the binary that replica `index` runs from its next start.
    pub fn run_from(&mut self, index: usize, program: &Path) {
        self.members[index].process.run_from(program);
    }

    /// Sets environment variables for the next start of replica `index`. An empty value unsets the
    /// variable.
    pub fn set_environment(&mut self, index: usize, variables: &[(String, String)]) {
        self.members[index].process.set_environment(variables);
    }

    /// Sets the snapshot interval for the next start of replica `index`; `None` is the default.
    ///
    /// # Errors
    /// Fails if the configuration cannot be written.
    pub fn set_snapshot_every(&self, index: usize, entries: Option<u64>) -> Result<(), ChaosError> {
        let paths = &self.members[index].paths;
        let what = format!("change the configuration of {}", paths.name);
        paths.set_snapshot_every(entries).map_err(ChaosError::system(what))
    }

    /// Kills replica `index` with SIGKILL.
    ///
    /// # Errors
    /// Fails if the replica is not running.
    pub async fn kill(&mut self, index: usize) -> Result<(), ChaosError> {
        self.members[index].process.kill().await
    }

    /// Kills several replicas. All are paused first, so that none writes while another exits.
    ///
    /// # Errors
    /// Fails if a replica is not running.
    pub async fn kill_together(&mut self, victims: &[usize]) -> Result<(), ChaosError> {
        victims.iter().try_for_each(|&victim| self.pause(victim))?;
        for &victim in victims {
            self.kill(victim).await?;
        }
        Ok(())
    }

    /// Stops replica `index` with SIGTERM.
    ///
    /// # Errors
    /// Fails if the replica is not running, does not stop, or exits with a nonzero code.
    pub async fn terminate(&mut self, index: usize) -> Result<(), ChaosError> {
        let process = &mut self.members[index].process;
        let how = process.terminate(&self.host, STOP_LIMIT).await?;
        if how == "ended with code 0" {
            return Ok(());
        }
        let (name, log) = (process.name().to_owned(), process.log_tail());
        Err(ChaosError::Ended { name, how, log })
    }

    /// Pauses replica `index` until [`Group::resume`] is called.
    ///
    /// # Errors
    /// Fails if the replica is not running.
    pub fn pause(&self, index: usize) -> Result<(), ChaosError> {
        self.members[index].process.pause()
    }

    /// Resumes the paused replica `index`.
    ///
    /// # Errors
    /// Fails if the replica is not running.
    pub fn resume(&self, index: usize) -> Result<(), ChaosError> {
        self.members[index].process.resume()
    }

    /// Removes all data of replica `index`, which must be stopped.
    ///
    /// # Errors
    /// Fails if the files cannot be removed.
    pub fn wipe(&self, index: usize) -> Result<(), ChaosError> {
        let paths = &self.members[index].paths;
        let forget = |()| self.controls(index).map_or(Ok(()), FaultControls::forget);
        let removed = fs::remove_dir_all(&paths.data_dir).and_then(forget);
        removed.map_err(ChaosError::system(format!("wipe {}", paths.name)))
    }

    /// Starts an extra replica that waits to be added to the group, and returns its index.
    ///
    /// # Errors
    /// Fails if the replica cannot be started.
    pub fn start_another(&mut self) -> Result<usize, ChaosError> {
        let index = self.members.len();
        self.admit(self.paths(index + 1), &[])?;
        self.start_replica(index)?;
        Ok(index)
    }

    /// Kills and forgets the most recently added replica. The caller must remove it from Raft.
    pub fn retire_last(&mut self) {
        self.members.pop();
    }

    /// Checks that no process of the group has exited unexpectedly.
    ///
    /// # Errors
    /// Returns the exit status and log tail of the first such process.
    pub fn check_running(&mut self) -> Result<(), ChaosError> {
        let processes = self.members.iter_mut().map(|member| &mut member.process);
        processes.chain(&mut self.cloud).try_for_each(Process::check_running)
    }

    /// Returns the index of the first replica that has exited unexpectedly.
    pub fn ended(&mut self) -> Option<usize> {
        self.members.iter_mut().position(|member| member.process.check_running().is_err())
    }

    /// Prevents the group's temporary directory from being deleted, and returns its path.
    pub fn keep_files(&mut self) -> PathBuf {
        if let Directory::Temporary(directory) = &mut self.directory {
            directory.disable_cleanup(true);
        }
        self.directory.path()
    }

    fn admit(&mut self, paths: ReplicaPaths, initial: &[ReplicaPaths]) -> Result<(), ChaosError> {
        let written =
            paths.write_config(initial, &self.options, &self.cloud_address_for_replicas());
        written.map_err(ChaosError::system(format!("write {}", paths.config.display())))?;
        let arguments = ["server", "--exit-with-parent", "--config"].map(str::to_owned);
        let arguments = arguments.into_iter().chain([paths.config.display().to_string()]);
        let (name, program) = (&paths.name, &self.options.program);
        let shim = self.options.shim.as_ref();
        let controls =
            shim.map(|shim| shim.controls(&self.directory.path(), &paths)).transpose()?;
        let mut environment = self.options.environment.clone();
        environment.extend(self.options.security.iter().flat_map(Security::environment));
        environment.extend(controls.iter().flat_map(FaultControls::environment));
        let process = Process::new(name, program, arguments.collect(), paths.log.clone())
            .with_environment(environment);
        let client = self.client_for(std::slice::from_ref(&paths.reach))?;
        let probe = self.client_for(std::slice::from_ref(&paths.address))?;
        self.open_links(self.members.len(), &paths)?;
        self.members.push(Member { paths, process, client, probe, controls });
        Ok(())
    }

    fn start_cloud(&mut self) -> Result<(), ChaosError> {
        let directory = self.directory.path();
        let ledger = directory.join("fake-cloud.jsonl").display().to_string();
        let (address, agents_to) = (self.cloud_address(), self.addresses().join(","));
        let mut arguments: Vec<_> =
            ["fake-cloud", "--exit-with-parent", "--listen", &address, "--ledger", &ledger]
                .map(str::to_owned)
                .into();
        arguments.extend(["--agents-to".to_owned(), agents_to]);
        arguments.extend(self.options.cloud.iter().flatten().cloned());
        let log = directory.join("fake-cloud.log");
        let mut process = Process::new("fake cloud", &self.options.program, arguments, log);
        process.start()?;
        self.enter(process.id(), LinkEndpoint::Nodes);
        self.cloud = Some(process);
        Ok(())
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        if thread::panicking() {
            let kept = self.keep_files();
            // Debugging a failed test requires the logs, so their path is printed next to the panic
            // message.
            eprintln!("the group's files are kept in {}", kept.display());
        }
    }
}

impl Directory {
    fn claim(given: Option<PathBuf>) -> io::Result<Self> {
        match given {
            None => {
                Ok(Self::Temporary(tempfile::Builder::new().prefix("navarch-chaos-").tempdir()?))
            }
            Some(path) => {
                fs::create_dir_all(&path)?;
                Ok(Self::Given(path.canonicalize()?))
            }
        }
    }

    fn path(&self) -> PathBuf {
        match self {
            Self::Given(path) => path.clone(),
            Self::Temporary(directory) => directory.path().to_owned(),
        }
    }
}
