use std::path::{Path, PathBuf};

use navarch_config::{Config, ConfigError, ReplicaConfig};

use super::{Host, Plugins};

/// What one replica is started with.
#[derive(Clone)]
pub struct Options {
    /// The configuration file.
    pub config: Config,
    /// Takes the place of the file's `cluster.data_dir`.
    pub data_dir: Option<PathBuf>,
    /// Form a new group.
    pub bootstrap: bool,
    /// What the embedding program brings along.
    pub plugins: Plugins,
    /// What it stands on; none: this machine.
    pub host: Option<Host>,
}

impl Options {
    /// All that the configuration file at `path` says. A [`Config`] has no place for some of it, like `server.backup`, which is in
    /// `plugins`: add to these, and do not replace them.
    ///
    /// # Errors
    ///
    /// [`ConfigError`], with every problem found and its place.
    pub fn load(path: impl AsRef<Path>) -> Result<Self, ConfigError> {
        let (config, further) = navarch_config::load_whole(path.as_ref())?;
        let mut options = Self::new(config);
        options.plugins.further = further;
        Ok(options)
    }

    /// As the configuration says, with nothing of one's own.
    pub fn new(config: Config) -> Self {
        Self { config, data_dir: None, bootstrap: false, plugins: Plugins::default(), host: None }
    }
}

/// Puts the port that the system chose in the place of a port 0 wherever this replica tells its public address.
pub(super) fn settle_port(config: &mut ReplicaConfig, port: u16) {
    for address in
        [&mut config.address, &mut config.external_address, &mut config.advertise_address]
    {
        if let Some(host) = address.strip_suffix(":0") {
            *address = format!("{host}:{port}");
        }
    }
}
