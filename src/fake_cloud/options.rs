use std::{path::PathBuf, sync::Arc};

use navarch_provider::fake::CloudOptions;
use secrecy::SecretString;

use super::{agents::AgentOptions, watcher::Watcher};

/// Options for starting a fake cloud.
#[derive(Clone, Debug)]
pub struct FakeCloudOptions {
    /// The listen address, as `host:port`. Port 0 selects a free port.
    pub listen: String,
    /// Path of the audit log. A missing file is created, and an existing file is replayed and
    /// appended to.
    pub ledger: PathBuf,
    /// The token that callers must send as `authorization: Bearer <token>`. `None` disables
    /// authentication.
    pub token: Option<SecretString>,
    /// Boot delays, capacity and other machine settings.
    pub cloud: CloudOptions,
    /// Options for the simulated agents. With `None`, machines run no agents.
    pub agents: Option<AgentOptions>,
    /// An observer that is notified of every machine change.
    pub watcher: Option<Arc<dyn Watcher>>,
}

impl FakeCloudOptions {
    /// Returns options for an unauthenticated cloud at `listen` without agents.
    pub fn new(listen: impl Into<String>, ledger: impl Into<PathBuf>) -> Self {
        Self {
            listen: listen.into(),
            ledger: ledger.into(),
            token: None,
            cloud: CloudOptions::default(),
            agents: None,
            watcher: None,
        }
    }
}
