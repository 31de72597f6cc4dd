use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use crate::{
    key::{
        block::keys,
        types::{duration_or_zero, require, text, texts, whole},
    },
    syntax::{duration::parse_duration, section::Section},
};

/// Default interval between backups.
const EVERY_MS: u64 = 3_600_000;
/// Default number of backups to retain, which is two days of hourly backups.
const KEEP: u32 = 48;
/// Upper bound for `server.backup.keep`.
const MAX_KEEP: u32 = 100_000;
/// Minimum backup interval. Backup file names have a resolution of one second.
const MIN_INTERVAL: Duration = Duration::from_secs(1);

/// The `server.backup` block: the schedule and destination of automatic snapshots. It is local to
/// each replica and applies while that replica is the leader.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupConfig {
    /// Interval between backups, aligned to the Unix epoch. Zero turns backups off.
    pub every: Duration,
    /// Number of backups to retain in the directory.
    pub keep: usize,
    /// Directory that backups are written to.
    pub directory: PathBuf,
    /// Whether to create the directory if it is missing. If that fails at the replica's start,
    /// `backups` in the data directory is used. A configured directory is not created, because it
    /// may be on a disk that is not mounted.
    pub make_directory: bool,
    /// A program and its arguments, run with the path of each finished backup appended. If empty,
    /// nothing is run.
    pub command: Vec<String>,
}

impl BackupConfig {
    /// Creates a configuration that writes a backup to `directory` at the interval `every` and
    /// retains the last 48.
    pub fn new(every: Duration, directory: PathBuf) -> Self {
        let every = every.max(MIN_INTERVAL);
        Self { every, keep: KEEP as usize, directory, make_directory: false, command: Vec::new() }
    }

    /// Returns the settings of a replica without a `server.backup` block.
    #[doc(hidden)]
    pub fn beside(data_dir: &Path) -> Self {
        let hourly = Self::new(Duration::from_millis(EVERY_MS), default_directory(data_dir));
        Self { make_directory: true, ..hourly }
    }

    /// Parses a value for `every`, or returns what is wrong with it.
    #[doc(hidden)]
    pub fn parse_interval(text: &str) -> Result<Duration, String> {
        let every = parse_duration(text).map_err(|error| error.to_string())?;
        check_interval(every).map(|()| every)
    }
}

/// The values of the `server.backup` block, as written.
#[derive(Default, PartialEq)]
pub(crate) struct Backup {
    every_ms: u64,
    keep: u32,
    directory: Option<String>,
    command: Vec<String>,
}

keys! {
    /// The leader uses its own settings, so configure all replicas identically.
    pub(crate) static BACKUP: Backup = "backup" {
        /// The interval, at least `1s`. `1h` is on the hour, UTC, and `0s` turns backups off.
        /// `NAVARCH_BACKUP_EVERY` overrides it.
        every: duration_or_zero()
            .default(EVERY_MS)
            .valid(|ms: &u64| check_interval(Duration::from_millis(*ms))) => every_ms;
        /// The number of backups to keep. Only older backups of this cluster are deleted.
        keep: whole(1..=MAX_KEEP).default(KEEP) => keep;
        /// Where backups are written. Default: `cluster.data_dir` with the suffix `-backups`, or
        /// `backups` inside it if that cannot be created.
        directory: text().optional() => directory;
        /// A program and its arguments. It runs after each backup, with the file's path appended.
        command: texts().valid(check_command) => command;
    }
}

/// Resolves relative paths against `folder`, and derives the default directory from `data_dir`.
pub(crate) fn resolve(
    server: &Section<'_>,
    mut backup: Backup,
    folder: &Path,
    data_dir: &Path,
) -> Option<BackupConfig> {
    let block = BACKUP.open(server, "backup")?;
    let named = backup.directory.map(|text| folder.join(text));
    if named.as_ref().is_some_and(|named| named.starts_with(data_dir)) {
        let message = "is inside `cluster.data_dir`, which is deleted when a replica is reset; \
             choose a directory outside it";
        block.warning("directory", message);
    }
    // A program name without a slash is looked up in `PATH`.
    if let Some(program) = backup.command.first_mut().filter(|program| program.contains('/')) {
        *program = folder.join(&*program).to_string_lossy().into_owned();
    }
    Some(BackupConfig {
        every: Duration::from_millis(backup.every_ms),
        keep: backup.keep as usize,
        make_directory: named.is_none(),
        directory: named.unwrap_or_else(|| default_directory(data_dir)),
        command: backup.command,
    })
}

/// Returns the default backup directory, such as `/var/lib/navarch-backups` for `/var/lib/navarch`.
/// It is outside the data directory so that backups survive a reset.
fn default_directory(data_dir: &Path) -> PathBuf {
    // Rebuilding the path from its components removes any trailing slash.
    let mut path = data_dir.components().collect::<PathBuf>().into_os_string();
    path.push("-backups");
    path.into()
}

fn check_interval(every: Duration) -> Result<(), String> {
    require(
        every.is_zero() || every >= MIN_INTERVAL,
        "must be at least `1s`, or `0s` for no backups",
    )
}

fn check_command(command: &[String]) -> Result<(), String> {
    let message = "does not specify a program to run; write for example \
                   `[/usr/local/bin/copy-backup, --to, s3://bucket]`";
    require(command.first().is_some_and(|program| !program.is_empty()), message)
}

#[cfg(test)]
mod tests {
    use rstest::rstest;

    use super::*;
    use crate::{load::parse_whole, mistakes_test::refusal};

    fn backup(server: &str) -> Option<BackupConfig> {
        let text = format!(
            "cluster: {{replica: r1, data_dir: /var/lib/navarch/}}\nserver: {{{server}}}\n"
        );
        let read = parse_whole(&text, "/etc/navarch/replica.yaml");
        let (config, extra) = read.unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(config.warnings, Vec::<String>::new());
        extra.backup
    }

    /// The default directory must be one that the packaged systemd unit can write to.
    #[test]
    fn backup_settings_are_parsed_and_omitted_settings_get_defaults() {
        assert_eq!(backup("address: ':1'"), None);
        let defaults = backup("backup: {every: 1h}").unwrap();
        assert_eq!(defaults.directory, Path::new("/var/lib/navarch-backups"));
        assert_eq!(
            (defaults.every.as_secs(), defaults.keep, defaults.make_directory),
            (3_600, 48, true)
        );
        assert!(defaults.command.is_empty());
        assert_eq!(defaults, BackupConfig::beside(Path::new("/var/lib/navarch")));
        assert_eq!(backup("backup: {keep: 48}").unwrap(), defaults);
        assert!(backup("backup: {every: 0s}").unwrap().every.is_zero());
        let keys = "every: 5m, keep: 7, directory: kept, command: [bin/copy, --to, 's3://b']";
        let custom = backup(&format!("backup: {{{keys}}}")).unwrap();
        assert_eq!(custom.directory, Path::new("/etc/navarch/kept"));
        assert_eq!((custom.every.as_secs(), custom.keep, custom.make_directory), (300, 7, false));
        assert_eq!(custom.command, ["/etc/navarch/bin/copy", "--to", "s3://b"]);
        assert_eq!(backup("backup: {every: 1h, command: [aws]}").unwrap().command, ["aws"]);
    }

    #[rstest]
    #[case::too_often("{every: 10ms}", "server.backup.every: must be at least `1s`")]
    #[case::no_duration("{every: hourly}", "`hourly` is not a duration")]
    #[case::none_kept("{every: 1h, keep: 0}", "server.backup.keep: `0` is out of range: 1 to")]
    #[case::no_list("{every: 1h, command: cp}", "expected a list, found the text `cp`")]
    #[case::no_program(
        "{every: 1h, command: []}",
        "server.backup.command: does not specify a program to run"
    )]
    #[case::typo("{every: 1h, directry: x}", "unknown key `directry`; did you mean `directory`?")]
    fn invalid_backup_block_is_rejected(#[case] block: &str, #[case] message: &str) {
        let text = refusal(&format!("server:\n  backup: {block}\n"));
        assert!(text.contains(message), "{text}");
    }

    #[test]
    fn backup_directory_inside_data_dir_produces_warning() {
        let text = "cluster: {replica: r1, data_dir: /data}\nserver: {backup: {every: 1h, directory: /data/b}}\n";
        let (config, _) = parse_whole(text, "f.yaml").unwrap();
        assert!(
            config.warnings[0].contains("is inside `cluster.data_dir`"),
            "{:?}",
            config.warnings
        );
    }
}
