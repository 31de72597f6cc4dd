use std::{fmt, path::PathBuf, sync::Arc};

use navarch_client::ClientOptions;
use secrecy::SecretString;
use tokio_util::sync::CancellationToken;

/// Options for running a scenario against a live replica group.
#[derive(Clone)]
pub struct LiveOptions {
    /// Replica addresses that operators and agents call, as `host:port` or as URLs.
    pub replicas: Vec<String>,
    /// Client options for operator calls. Agents use the same TLS settings but a separate token.
    pub client: ClientOptions,
    /// The token that agents send as `authorization: Bearer <token>`.
    pub agent_token: Option<SecretString>,
    /// The local host name or address on which the fake clouds listen. The replicas must be able to
    /// reach it.
    pub cloud_host: String,
    /// Directory for the fake clouds' audit logs.
    pub directory: PathBuf,
    /// Whether to replace the replica group's existing configuration. A replica group with real
    /// machines is never changed.
    pub force: bool,
    /// Whether the replica group is temporary, so that no cleanup is needed after the run.
    pub ends_with_run: bool,
    /// Cancels the run.
    pub stop: CancellationToken,
    /// Callback that receives one-line progress messages.
    pub news: Arc<dyn Fn(&str) + Send + Sync>,
}

impl LiveOptions {
    pub(super) fn report_progress(&self, line: &str) {
        (self.news)(line);
    }
}

impl fmt::Debug for LiveOptions {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("LiveOptions")
            .field("replicas", &self.replicas)
            .field("client", &self.client)
            .field("cloud_host", &self.cloud_host)
            .field("directory", &self.directory)
            .field("force", &self.force)
            .field("ends_with_run", &self.ends_with_run)
            .finish_non_exhaustive()
    }
}
