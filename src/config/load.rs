use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
};

use navarch_fleet::limits::{MAX_POOLS, MAX_PROVIDERS};
use navarch_host::FileLimit;
use navarch_proto::fleet::FleetSpec;

use crate::{
    access::identity::IDENTITY,
    extra::ExtraConfig,
    file::FILE,
    group::{
        backup,
        replica::{self, CLUSTER, Cluster, ReplicaConfig},
    },
    instance::INSTANCE_MANAGER,
    pool::{self, boot_files::BootFile, spares},
    provider,
    server::{MAX_POLICY, SERVER, Server},
    syntax::{
        document::{self, Node, Value},
        error::ConfigError,
        problem::Report,
        section::Section,
    },
};

/// Maximum size of a configuration file, in bytes. This is enough for thousands of pools.
pub(crate) const MAX_FILE: u64 = 4 * 1024 * 1024;

/// A validated configuration file, with defaults applied.
#[derive(Clone, Debug, PartialEq)]
pub struct Config {
    /// Settings that are local to the replica that reads the file.
    pub replica: ReplicaConfig,
    /// The fleet specification, with providers and pools sorted by name. Its `settings` also carry
    /// the local keys that `replica` has no field for, such as `server.require_token`.
    pub fleet: FleetSpec,
    /// The path in `server.health_policy`, resolved against the configuration file's directory.
    /// [`load`] reads the file into `fleet.policy_yaml`, but [`parse`] does not.
    pub health_policy: Option<PathBuf>,
    /// Warnings about valid but probably unintended settings, each as
    /// `FILE:LINE:COLUMN: KEY: MESSAGE`.
    pub warnings: Vec<String>,
}

/// Reads and validates a configuration file, and reads the health policy that it refers to. The
/// policy is validated separately, by `health::Policy::compile`.
///
/// # Errors
///
/// Returns a [`ConfigError`] with every problem found and its location.
pub fn load(path: impl AsRef<Path>) -> Result<Config, ConfigError> {
    load_whole(path.as_ref()).map(|(config, extra)| extra.attach_to(config))
}

/// Reads and validates a configuration like `load`, and also returns the settings in `ExtraConfig`.
pub fn load_whole(path: &Path) -> Result<(Config, ExtraConfig), ConfigError> {
    load_text(&read_config(path)?, path)
}

/// Reads a configuration's text from a file, from the files of a directory, or from standard input
/// if `path` is `-`. Also returns the path for [`load_text`].
pub fn read_source(path: &Path) -> Result<(String, PathBuf), ConfigError> {
    if path == "-" {
        let text = read_with(path, MAX_FILE, |limit| limit.read_from(io::stdin()))?;
        return Ok((text, path.to_owned()));
    }
    if path.is_dir() {
        return Ok((super::directory::merge(path)?, path.join(super::directory::MERGED)));
    }
    Ok((read_config(path)?, path.to_owned()))
}

/// Parses and validates configuration text that was already read from `path`. Returns the same
/// result as `load_whole`.
pub fn load_text(text: &str, path: &Path) -> Result<(Config, ExtraConfig), ConfigError> {
    let (mut config, mut extra) = parse_whole(text, &path.display().to_string())
        .map_err(|error| super::directory::in_source_file(path, &error).unwrap_or(error))?;
    extra.read_files(&mut config)?;
    Ok((config, extra))
}

/// Reads a health policy file without validating its contents.
pub fn read_policy(path: &Path) -> Result<String, ConfigError> {
    read_text(path, MAX_POLICY)
}

/// Parses and validates configuration text. `file_name` is used in messages and to resolve relative
/// paths. No files are read, so `fleet.policy_yaml` stays empty until a replica starts with it.
///
/// # Errors
///
/// Returns [`ConfigError::Invalid`] with every problem found and its location.
pub fn parse(text: &str, file_name: &str) -> Result<Config, ConfigError> {
    parse_whole(text, file_name).map(|(config, extra)| extra.attach_to(config))
}

pub(crate) fn parse_whole(
    text: &str,
    file_name: &str,
) -> Result<(Config, ExtraConfig), ConfigError> {
    let report = Report::new(file_name, text);
    let folder = Path::new(file_name).parent().unwrap_or(Path::new(""));
    let read = check_length(&report, text)
        .and_then(|()| document::parse(&report, text))
        .and_then(|document| read_file(&report, &document, folder));
    let Some(Parts { replica, extra, fleet, health_policy }) = read else {
        return Err(report.refuse().into());
    };
    let warnings = report.finish()?;
    let extra = ExtraConfig { path: file_name.into(), ..extra };
    Ok((Config { replica, fleet, health_policy, warnings }, extra))
}

/// Parses and validates a configuration that was received through the API, together with its health
/// policy.
///
/// # Errors
///
/// Returns [`ConfigError::Invalid`] with every problem found and its location. Referring to a
/// health policy while `policy_yaml` is empty is also an error.
pub fn parse_fleet(yaml: &str, policy_yaml: &str) -> Result<FleetSpec, ConfigError> {
    parse_fleet_with(yaml, policy_yaml, &BTreeMap::new())
}

/// Like `parse_fleet`, but also takes the contents of the files that pools refer to.
pub fn parse_fleet_with(
    yaml: &str,
    policy_yaml: &str,
    files: &BTreeMap<String, String>,
) -> Result<FleetSpec, ConfigError> {
    const NAME: &str = "configuration";
    let (mut config, mut extra) = parse_whole(yaml, NAME)?;
    extra.files.clone_from(files);
    extra.store_files(&mut config.fleet)?;
    if let Some(path) = config.health_policy.filter(|_| policy_yaml.is_empty()) {
        let report = Report::new(NAME, yaml);
        let message = format!(
            "the content of {} is missing from the request; send it as `policy_yaml`",
            path.display()
        );
        report.problem("server.health_policy", 0..0, message);
        report.finish()?;
    }
    let mut fleet = config.fleet;
    if !policy_yaml.is_empty() {
        policy_yaml.clone_into(&mut fleet.policy_yaml);
    }
    Ok(fleet)
}

/// The parsed parts of a configuration file.
struct Parts {
    replica: ReplicaConfig,
    extra: ExtraConfig,
    fleet: FleetSpec,
    health_policy: Option<PathBuf>,
}

/// Reads a configuration that is embedded in another file under the key `path`. Relative paths are
/// resolved against `folder`. The health policy file is not read.
pub fn read_block(
    report: &Report,
    path: String,
    at: Range<usize>,
    block: &Node,
    folder: &Path,
) -> Option<(FleetSpec, Option<PathBuf>)> {
    let block = Section::open(report, path, at, block, &FILE.names())?;
    let Parts { fleet, health_policy, .. } = read_section(&block, folder);
    Some((fleet, health_policy))
}

fn read_file(report: &Report, document: &Node, folder: &Path) -> Option<Parts> {
    if matches!(document.value, Value::Null) {
        report.problem("", 0..0, "the file is empty; start from `deploy/examples/replica.yaml`");
        return None;
    }
    let file = Section::open(report, String::new(), 0..0, document, &FILE.names())?;
    Some(read_section(&file, folder))
}

fn read_section(file: &Section<'_>, folder: &Path) -> Parts {
    let server = SERVER.open(file, "server");
    let (mut values, mut cluster) = (Server::default(), Cluster::default());
    SERVER.read_under(file, "server", &mut values);
    INSTANCE_MANAGER.read_under(file, "instance_manager", &mut values.settings);
    IDENTITY.read_under(file, "identity", &mut values.settings);
    CLUSTER.read_under(file, "cluster", &mut cluster);
    let (join_key, auto_rejoin) = (cluster.join_key.take(), cluster.auto_rejoin);
    let replica = replica::resolve(file, cluster, values.port, folder);
    let backup = server.as_ref().zip(values.backup);
    let extra = ExtraConfig {
        backup: backup.and_then(|(at, one)| backup::resolve(at, one, folder, &replica.data_dir)),
        restart_command: values.restart_command,
        access: values.access,
        join_key: join_key.map(|name| folder.join(name)),
        auto_rejoin,
        boot_files: BootFile::all(file),
        secrets: values.secrets,
        replica_keys: replica_keys(file, server.as_ref()),
        ..ExtraConfig::default()
    };
    let providers = provider::read(file);
    let pools = pool::read(file, &providers);
    for (key, count, limit) in
        [("pools", pools.len(), MAX_POOLS), ("providers", providers.specs.len(), MAX_PROVIDERS)]
    {
        if count > limit {
            file.problem(
                key,
                format!(
                    "there are {count} {key}, but a fleet can have at most {limit}; remove some"
                ),
            );
        }
    }
    let fleet = FleetSpec {
        settings: Some(values.settings),
        providers: providers.specs,
        pools,
        policy_yaml: values.policy_yaml,
    };
    spares::check(file, &fleet);
    pool::external::check_selectors(file, &fleet);
    crate::pool::replace::check(file, &fleet);
    if let Some(server) = &server {
        let withheld = extra.secrets.withheld(&fleet);
        withheld.into_iter().for_each(|what| server.warning("secrets", what));
    }
    let health_policy = Some(values.policy_path).filter(|path| !path.is_empty());
    let health_policy = health_policy.map(|path| folder.join(path));
    Parts { replica, extra, fleet, health_policy }
}

fn replica_keys(file: &Section<'_>, server: Option<&Section<'_>>) -> Vec<String> {
    let local = SERVER.infos().filter(|key| key.is_local).map(|key| key.name);
    let set = local.filter(|key| server.is_some_and(|server| server.has(key)));
    let cluster = file.has("cluster").then(|| "cluster".to_owned());
    set.map(|key| format!("server.{key}")).chain(cluster).collect()
}

pub(crate) fn check_length(report: &Report, text: &str) -> Option<()> {
    let bytes = text.len() as u64;
    if bytes > MAX_FILE {
        report.problem(
            "",
            0..0,
            format!("the configuration has {bytes} bytes, and at most {MAX_FILE} are allowed"),
        );
        return None;
    }
    Some(())
}

pub(crate) fn read_file_text(path: &Path, limit: u64) -> Result<String, ConfigError> {
    read_text(path, limit).map(|text| normalized(&text))
}

/// Removes the byte order mark and the carriage returns that editors on Windows add.
pub(crate) fn normalized(text: &str) -> String {
    text.trim_prefix('\u{feff}').replace("\r\n", "\n")
}

/// Reads a configuration file without validating its contents.
pub fn read_config(path: &Path) -> Result<String, ConfigError> {
    read_text(path, MAX_FILE)
}

/// Reads a UTF-8 file of at most `limit` bytes.
pub fn read_text(path: &Path, limit: u64) -> Result<String, ConfigError> {
    read_with(path, limit, |limit| limit.read(path))
}

fn read_with(
    path: &Path,
    limit: u64,
    read: impl FnOnce(FileLimit) -> io::Result<Vec<u8>>,
) -> Result<String, ConfigError> {
    // `ConfigError::TooLarge` has its own remedy.
    let bytes = read(FileLimit::bytes(limit, "")).map_err(|source| {
        let path = path.to_owned();
        if source.kind() == io::ErrorKind::FileTooLarge {
            ConfigError::TooLarge { path, bytes: limit + 1, limit }
        } else {
            ConfigError::Read { path, source }
        }
    })?;
    let text = String::from_utf8(bytes).map_err(|error| ConfigError::NotText {
        path: path.to_owned(),
        offset: error.utf8_error().valid_up_to(),
    })?;
    // In a file with other line ends, a CR can be data, as in a script.
    let has_cr_line_ends = text.trim_end().contains('\r') && !text.trim_end().contains('\n');
    Ok(if has_cr_line_ends { navarch_host::plain_text(&text) } else { text })
}
