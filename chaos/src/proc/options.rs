use std::{path::PathBuf, time::Duration};

use super::Security;
use crate::shim::Shim;

/// Options for starting a group of replica processes.
#[derive(Clone, Debug)]
pub struct GroupOptions {
    /// The path of the `navarch` binary.
    pub program: PathBuf,
    /// The directory for all files, on the disk under test. `None` uses a temporary directory,
    /// which is deleted with the group unless a test fails.
    pub directory: Option<PathBuf>,
    /// The initial number of replicas.
    pub replicas: usize,
    /// The fleet configuration that all replicas share.
    pub fleet: FleetFile,
    /// Extra arguments for the fake cloud, or `None` to run without a fake cloud.
    pub cloud: Option<Vec<String>>,
    /// Environment variables for the replicas.
    pub environment: Vec<(String, String)>,
    /// Whether to route all replica traffic through proxies that can block or slow each direction
    /// of each link.
    pub linked: bool,
    /// The library to preload into each replica for disk and clock faults, if any.
    pub shim: Option<Shim>,
    /// The shortest election timeout of the replicas. `None` keeps the default timings.
    pub election_timeout: Option<Duration>,
    /// Unindented YAML lines for the `cluster:` section of each replica's configuration.
    pub cluster: Vec<String>,
    /// The certificates and tokens, or `None` for a group without TLS and authentication.
    pub security: Option<Security>,
}

impl GroupOptions {
    /// Returns options for three replicas without pools.
    pub fn new(program: PathBuf) -> Self {
        Self {
            program,
            directory: None,
            replicas: 3,
            fleet: FleetFile::quiet(),
            cloud: None,
            environment: Vec::new(),
            linked: false,
            shim: None,
            election_timeout: None,
            cluster: Vec::new(),
            security: None,
        }
    }
}

/// The part of the configuration files that all replicas share.
#[derive(Clone, Debug)]
pub struct FleetFile {
    /// Unindented YAML lines for the `server:` section of each replica's configuration.
    pub server: Vec<String>,
    /// Additional YAML sections. `{cloud}` is a placeholder for the fake cloud's `host:port`.
    pub sections: String,
}

impl FleetFile {
    /// Returns a configuration in which only client writes enter the log: it has no pools, a
    /// heartbeat interval longer than any run, and a very high node limit.
    pub fn quiet() -> Self {
        let server = ["heartbeat_interval: 24h", "max_registered_nodes: 10000000"];
        Self { server: server.map(str::to_owned).to_vec(), sections: String::new() }
    }
}
