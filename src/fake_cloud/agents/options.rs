use std::{path::PathBuf, sync::Arc};

use navarch_host::{Network, SystemNetwork};
use secrecy::SecretString;

use super::{HeartbeatLog, Loads, NodeFaults};

/// Connection settings and simulated data for simulated agents.
#[derive(Clone, Debug)]
pub struct AgentOptions {
    /// Replica addresses, as `host:port` or as URLs.
    pub replicas: Vec<String>,
    /// The token that agents send as `authorization: Bearer <token>`.
    pub token: Option<SecretString>,
    /// PEM file with the CAs for verifying replica certificates. `None` uses the system's CAs.
    pub ca_file: Option<PathBuf>,
    /// Whether to skip verification of replica certificates.
    pub insecure: bool,
    /// The network used to connect to replicas.
    pub network: Arc<dyn Network>,
    /// The provider name that nodes register with if their machine has no `navarch.provider` label.
    pub provider: String,
    /// The GPU utilization that agents report, as a function of wall-clock time.
    pub loads: Arc<Loads>,
    /// The node faults that agents report.
    pub ailments: Arc<NodeFaults>,
    /// The log in which agents record their heartbeats.
    pub beats: Arc<HeartbeatLog>,
}

impl AgentOptions {
    /// Returns options for agents that call `replicas` without a token and report 50% utilization.
    pub fn new(replicas: Vec<String>) -> Self {
        Self {
            replicas,
            token: None,
            ca_file: None,
            insecure: false,
            network: SystemNetwork::shared(),
            provider: "fake".to_owned(),
            loads: Arc::default(),
            ailments: Arc::default(),
            beats: Arc::default(),
        }
    }
}
