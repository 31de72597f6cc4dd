use std::path::{Path, PathBuf};

use navarch_config::{Config, ConfigError, ExtraConfig, ReplicaConfig};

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
    /// Loads the configuration file at `path`.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] that lists every problem and its location.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        navarch_config::load(path).map(Self::new)
    }

    /// Creates options from `config`, without plugins.
    pub fn new(config: Config) -> Self {
        let mut plugins = Plugins::default();
        plugins.extra = ExtraConfig::of(&config);
        Self { config, data_dir: None, bootstrap: false, plugins, host: None }
    }

    /// Returns the data directory that the replica uses.
    pub(super) fn data_dir(&self) -> &Path {
        self.data_dir.as_ref().unwrap_or(&self.config.replica.data_dir)
    }

    /// Lets the environment override the access settings.
    pub(super) fn read_environment(&mut self) -> Result<(), String> {
        let extra = &mut self.plugins.extra;
        extra.access = extra.access.with_environment(&|name| std::env::var(name).ok())?;
        extra.secrets =
            extra.secrets.clone().allowing_plaintext(extra.access.allow_plaintext_outbound);
        Ok(())
    }

    /// Reads the files that the configuration names, and collects its local settings in
    /// `plugins.extra`. A program may have replaced either `plugins` or `config.fleet`, so both
    /// carry them.
    pub(super) fn complete(&mut self) -> Result<(), ConfigError> {
        let Plugins { extra, backup, .. } = &mut self.plugins;
        *extra = ExtraConfig::complete(&mut self.config)?.or(extra.clone());
        extra.backup = backup.take().or(extra.backup.take());
        Ok(())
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
