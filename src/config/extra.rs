use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use navarch_proto::{Attachment, fleet::FleetSpec};

use crate::{
    access::{AccessConfig, secrets::SecretRules},
    group::backup::BackupConfig,
    load::{Config, read_file_text, read_policy},
    pool::{MAX_USER_DATA, boot_files::BootFile},
    syntax::{error::ConfigError, problem::Report},
};

/// The settings of a configuration file that [`Config`] has no field for.
///
/// Programs can build a `Config` and its `ReplicaConfig` from literals, so a new field would break
/// them. Protobuf messages are documented to grow, so [`load`](crate::load) and
/// [`parse`](crate::parse) attach these settings to `fleet.settings`. A replica detaches them when
/// it starts.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct ExtraConfig {
    /// The settings for scheduled snapshots, if they are configured.
    pub backup: Option<BackupConfig>,
    /// The value of `server.restart_command`.
    pub restart_command: Vec<String>,
    /// The callers that the replica admits, and where secrets may travel unencrypted.
    pub access: AccessConfig,
    /// The path in `cluster.join_key`.
    pub join_key: Option<PathBuf>,
    /// The value of `cluster.auto_rejoin`.
    pub auto_rejoin: bool,
    /// The contents of the files that pools refer to, keyed by the path as written, once they have
    /// been read.
    pub files: BTreeMap<String, String>,
    /// The references whose files have not been read yet.
    pub(crate) boot_files: Vec<BootFile>,
    /// The configuration file, to whose directory the references are relative.
    pub(crate) path: PathBuf,
    /// The `server.secrets` allowlist.
    pub secrets: SecretRules,
    /// The keys in the file that configure one replica instead of the fleet.
    pub replica_keys: Vec<String>,
}

impl ExtraConfig {
    /// Attaches these settings to `config`, unless they are the defaults.
    pub(crate) fn attach_to(self, mut config: Config) -> Config {
        let Self { path, replica_keys, files, .. } = self.clone();
        if self != (Self { path, replica_keys, files, ..Self::default() }) {
            config.fleet.settings.get_or_insert_default().attachment = Some(Attachment::new(self));
        }
        config
    }

    /// Returns the settings that are attached to `config`.
    pub fn of(config: &Config) -> Self {
        let attachment = config.fleet.settings.as_ref().and_then(|one| one.attachment.as_ref());
        attachment.and_then(Attachment::get::<Self>).cloned().unwrap_or_default()
    }

    /// Detaches the settings from `config`, and reads the files that it names but lacks.
    ///
    /// # Errors
    ///
    /// Returns a [`ConfigError`] that names the file that cannot be used.
    pub fn complete(config: &mut Config) -> Result<Self, ConfigError> {
        let mut extra = Self::of(config);
        if let Some(settings) = &mut config.fleet.settings {
            settings.attachment = None;
        }
        extra.read_files(config)?;
        Ok(extra)
    }

    /// Adds the settings of `other`. Of two rules for access, the stricter one applies.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        let has_command = !self.restart_command.is_empty();
        let has_secrets = self.secrets != SecretRules::default();
        Self {
            access: self.access.or(other.access),
            backup: self.backup.or(other.backup),
            restart_command: if has_command { self.restart_command } else { other.restart_command },
            join_key: self.join_key.or(other.join_key),
            auto_rejoin: self.auto_rejoin || other.auto_rejoin,
            secrets: if has_secrets { self.secrets } else { other.secrets },
            ..self
        }
    }

    /// Reads the health policy and the pools' files into `config`, unless it has their contents.
    pub(crate) fn read_files(&mut self, config: &mut Config) -> Result<(), ConfigError> {
        if let Some(policy) = &config.health_policy
            && config.fleet.policy_yaml.is_empty()
        {
            config.fleet.policy_yaml = read_policy(policy)?;
        }
        self.boot_files.retain(|file| file.is_missing_from(&config.fleet.pools));
        let folder = self.path.parent().unwrap_or(Path::new(""));
        for BootFile { path, .. } in &self.boot_files {
            if !self.files.contains_key(path) {
                self.files.insert(path.clone(), read_file_text(&folder.join(path), MAX_USER_DATA)?);
            }
        }
        self.store_files(&mut config.fleet)
    }

    /// Copies the contents of the pools' files into their specs.
    pub(crate) fn store_files(&mut self, fleet: &mut FleetSpec) -> Result<(), ConfigError> {
        let report = Report::new(&self.path.display().to_string(), "");
        for file in self.boot_files.drain(..) {
            if let Err(message) = file.store(&self.files, &mut fleet.pools) {
                report.problem("pools", 0..0, message);
            }
        }
        report.finish()?;
        Ok(())
    }
}
