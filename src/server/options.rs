use std::path::{Path, PathBuf};

use navarch_config::{Config, ConfigError, ReplicaConfig};

use super::{Host, Plugins};

/// The options for starting a replica.
#[derive(Clone)]
pub struct Options {
    /// The parsed configuration file.
    pub config: Config,
    /// Overrides `cluster.data_dir` in the configuration.
    pub data_dir: Option<PathBuf>,
    /// Whether to form a new group.
    pub bootstrap: bool,
    /// Extensions supplied by the embedding application.
    pub plugins: Plugins,
    /// The environment to run on, or `None` for the real system.
    pub host: Option<Host>,
}

impl Options {
    /// Loads the configuration file at `path`. Settings that [`Config`] cannot hold, such as
    /// `server.backup`, are stored in `plugins`, so extend that field instead of replacing it.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] that lists every problem and its location.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let (config, extra) = navarch_config::load_whole(path.as_ref())?;
        let mut options = Self::new(config);
        options.plugins.extra = extra;
        Ok(options)
    }

    /// Creates options from `config`, without plugins.
    pub fn new(config: Config) -> Self {
        Self { config, data_dir: None, bootstrap: false, plugins: Plugins::default(), host: None }
    }
}

/// Replaces port 0 in the replica's public addresses with the port that the system assigned.
pub(super) fn settle_port(config: &mut ReplicaConfig, port: u16) {
    for address in
        [&mut config.address, &mut config.external_address, &mut config.advertise_address]
    {
        if let Some(host) = address.strip_suffix(":0") {
            *address = format!("{host}:{port}");
        }
    }
}
