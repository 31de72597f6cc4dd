use std::{collections::BTreeMap, path::PathBuf, sync::Arc, time::Duration};

use navarch_client::{Balance, ClientOptions};
use navarch_fleet::{
    ACTIVE_CHECKS_LABEL, AGENT_LABEL, GPU_PROCESSES_LABEL, PROGRAMS_LABEL, REPAIR_LABEL,
    RepairAction,
    limits::{MAX_LABEL_BYTES, MAX_LABELS},
};
use navarch_host::{Clock, Spawner};

use super::{
    Diagnostic, OutboxBounds,
    gpu::{GpuSource, NoGpus},
};

/// The node's identity and the agent's settings. [`AgentConfig::new`] provides the defaults.
#[derive(Clone)]
pub struct AgentConfig {
    /// The provider's ID for the machine. The control plane uses it to match the node to its
    /// instance record.
    pub node_id: String,
    /// Name of the provider that launched the machine. May be empty.
    pub provider: String,
    /// The machine's region. May be empty.
    pub region: String,
    /// The machine's zone. May be empty.
    pub zone: String,
    /// The machine's instance type. May be empty.
    pub instance_type: String,
    /// The node's pool, reported as the `pool` label.
    pub pool: Option<String>,
    /// Labels of the node.
    pub labels: BTreeMap<String, String>,
    /// The node's external IP address, if it has one.
    pub external_ip: Option<String>,
    /// Source of the node's GPU inventory, metrics and events.
    pub gpus: Arc<dyn GpuSource>,
    /// Expected GPU count. The `boot` check fails if fewer are found. Defaults to the count at
    /// startup.
    pub expected_gpus: Option<usize>,
    /// Programs that a `run_diagnostic` command may run, keyed by diagnostic name.
    pub diagnostics: BTreeMap<String, Diagnostic>,
    /// Timeout for one diagnostic. Defaults to 10 minutes.
    pub diagnostic_timeout: Duration,
    /// Directory that persists command history and health events across restarts. If `None`, they
    /// are kept in memory only.
    pub state_dir: Option<PathBuf>,
    /// Limits on the health events that are queued while reports fail.
    pub outbox: OutboxBounds,
    /// Path from which XIDs are read: `/dev/kmsg` or a file in the same format. `None` disables
    /// kernel log monitoring.
    pub kernel_log: Option<PathBuf>,
    /// Mount point of procfs, normally `/proc`.
    pub proc_dir: PathBuf,
}

impl AgentConfig {
    /// Returns a configuration with no GPUs, labels or diagnostics.
    pub fn new(node_id: impl Into<String>) -> Self {
        Self {
            node_id: node_id.into(),
            provider: String::new(),
            region: String::new(),
            zone: String::new(),
            instance_type: String::new(),
            pool: None,
            labels: BTreeMap::new(),
            external_ip: None,
            gpus: Arc::new(NoGpus::default()),
            expected_gpus: None,
            diagnostics: BTreeMap::new(),
            diagnostic_timeout: Duration::from_secs(600),
            state_dir: None,
            outbox: OutboxBounds::default(),
            kernel_log: None,
            proc_dir: PathBuf::from("/proc"),
        }
    }

    /// Returns the configured labels, plus built-in labels for the node's pool, its available
    /// repairs and diagnostics, and the agent's version. Built-in labels override configured labels
    /// of the same name.
    pub(super) fn all_labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.labels.clone();
        let repairs = RepairAction::ALL.map(RepairAction::name).into_iter();
        let repairs = repairs.filter(|name| RepairAction::of_diagnostic(name).is_some());
        let allowed: Vec<_> = repairs.filter(|name| self.diagnostics.contains_key(*name)).collect();
        if !allowed.is_empty() {
            labels.insert(REPAIR_LABEL.to_owned(), allowed.join(","));
        }
        if let Some(pool) = &self.pool {
            labels.insert("pool".to_owned(), pool.clone());
        }
        let names = self.diagnostics.keys().map(String::as_str);
        let programs: Vec<_> = names
            .filter(|name| {
                RepairAction::of_diagnostic(name).is_none() && *name != super::repair::RESET_ONE_GPU
            })
            .collect();
        let version = env!("CARGO_PKG_VERSION").to_owned();
        let runs_checks = if programs.is_empty() { "" } else { "true" }.to_owned();
        // The labels for the agent's version and capabilities are needed only by drains, rollouts
        // and active checks, so omit any that would make the registration exceed a label limit.
        for (key, value) in [
            (GPU_PROCESSES_LABEL, if self.gpus.sees_processes() { "true" } else { "" }.to_owned()),
            (AGENT_LABEL, version),
            (PROGRAMS_LABEL, programs.join(",")),
            (ACTIVE_CHECKS_LABEL, runs_checks),
        ] {
            let fits = labels.len() < MAX_LABELS && key.len() + value.len() <= MAX_LABEL_BYTES;
            if fits && !value.is_empty() {
                labels.insert(key.to_owned(), value);
            }
        }
        labels
    }
}

/// Returns client options for an agent: stick to one replica, send infrequent keepalives, and keep
/// retrying while the control plane is unreachable.
pub fn client_options(clock: Clock, spawner: Arc<dyn Spawner>) -> ClientOptions {
    ClientOptions {
        balance: Balance::Sticky,
        // The keepalive period exceeds the default heartbeat interval, so that heartbeats make
        // pings unnecessary.
        keepalive: Duration::from_secs(40),
        unreachable_after: None,
        ..ClientOptions::new(clock, spawner)
    }
}
