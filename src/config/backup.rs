use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{section::Section, values::Zero};

pub(super) const KEYS: [&str; 4] = ["every", "keep", "directory", "command"];

/// Files that are kept where the configuration does not say it: two days of one an hour.
const KEEP: usize = 48;
/// Far more than anybody looks through.
const MOST_KEPT: u32 = 100_000;
/// The name of a file tells its time in seconds.
const SHORTEST: Duration = Duration::from_secs(1);

/// `server.backup`: when the group saves a snapshot of itself, and where. Each replica has its own, which counts while it
/// leads.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct BackupConfig {
    /// The schedule: one backup for each such span of time, counted from midnight UTC of 1 January 1970.
    pub every: Duration,
    /// Files that are kept in the directory.
    pub keep: usize,
    /// Where they go.
    pub directory: PathBuf,
    /// Whether the directory is made if it is missing. A missing one that somebody named may be a disk that is not mounted.
    pub make_directory: bool,
    /// A program and its arguments, run with the path of each finished file as a further argument; empty: none.
    pub command: Vec<String>,
}

impl BackupConfig {
    /// One backup each `every` in `directory`, the last 48 of which are kept.
    pub fn new(every: Duration, directory: PathBuf) -> Self {
        let every = every.max(SHORTEST);
        Self { every, keep: KEEP, directory, make_directory: false, command: Vec::new() }
    }
}

/// Reads `server.backup` of a file in `folder`, for a replica that keeps its data in `data_dir`.
pub(super) fn read(
    server: Option<&Section<'_>>,
    folder: &Path,
    data_dir: &Path,
) -> Option<BackupConfig> {
    let block = server?.section("backup", &KEYS)?;
    if !block.has("every") {
        block.missing("every", "1h");
    }
    let every = block.duration_ms("every", Zero::Refused).map(Duration::from_millis);
    if every.is_some_and(|every| every < SHORTEST) {
        block.problem("every", "must be at least `1s`; `1h` is usual");
    }
    let directory = block.text("directory").filter(|text| !text.is_empty());
    let named = directory.map(|text| folder.join(text));
    if named.as_ref().is_some_and(|named| named.starts_with(data_dir)) {
        let message = "lies in `cluster.data_dir`, which goes when a replica begins anew and must be empty for a \
                       restore; name a directory beside it";
        block.warning("directory", message);
    }
    Some(BackupConfig {
        keep: block.whole("keep", 1..=MOST_KEPT).map_or(KEEP, |keep| keep as usize),
        make_directory: named.is_none(),
        command: read_command(&block, folder),
        ..BackupConfig::new(every?, named.unwrap_or_else(|| beside(data_dir)))
    })
}

/// `/var/lib/navarch-backups` for `/var/lib/navarch`: a replica that begins anew keeps them.
fn beside(data_dir: &Path) -> PathBuf {
    // Without the slash that may end it.
    let mut path = data_dir.components().collect::<PathBuf>().into_os_string();
    path.push("-backups");
    path.into()
}

fn read_command(block: &Section<'_>, folder: &Path) -> Vec<String> {
    const KEY: &str = "command";
    let Some(mut command) = block.texts(KEY) else { return Vec::new() };
    match command.first_mut() {
        // A bare name is looked for in PATH.
        Some(program) if program.contains('/') => {
            *program = folder.join(&*program).to_string_lossy().into_owned();
        }
        Some(program) if !program.is_empty() => {}
        Some(_) | None => {
            let message = "names no program; write for example `[/usr/local/bin/copy-backup, --to, s3://bucket]`";
            block.problem(KEY, message);
        }
    }
    command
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
        let (config, further) = read.unwrap_or_else(|error| panic!("{error}\n{text}"));
        assert_eq!(config.warnings, Vec::<String>::new());
        further.backup
    }

    /// Without it backups would go where the shipped unit cannot write, or a key be read and lost.
    #[test]
    fn every_key_arrives_and_defaults_work_under_systemd() {
        assert_eq!(backup("address: ':1'"), None);
        let usual = backup("backup: {every: 1h}").unwrap();
        assert_eq!(usual.directory, Path::new("/var/lib/navarch-backups"));
        assert_eq!((usual.every.as_secs(), usual.keep, usual.make_directory), (3_600, 48, true));
        assert!(usual.command.is_empty());
        let keys = "every: 5m, keep: 7, directory: kept, command: [bin/copy, --to, 's3://b']";
        let own = backup(&format!("backup: {{{keys}}}")).unwrap();
        assert_eq!(own.directory, Path::new("/etc/navarch/kept"));
        assert_eq!((own.every.as_secs(), own.keep, own.make_directory), (300, 7, false));
        assert_eq!(own.command, ["/etc/navarch/bin/copy", "--to", "s3://b"]);
        assert_eq!(backup("backup: {every: 1h, command: [aws]}").unwrap().command, ["aws"]);
    }

    /// Without it a schedule that never comes, or a command that is none, would be found out when a backup is needed.
    #[rstest]
    #[case::no_schedule("{keep: 3}", "server.backup.every: missing; write for example `every: 1h`")]
    #[case::too_often("{every: 10ms}", "server.backup.every: must be at least `1s`")]
    #[case::no_duration("{every: hourly}", "`hourly` is not a duration")]
    #[case::none_kept("{every: 1h, keep: 0}", "server.backup.keep: `0` is out of range: 1 to")]
    #[case::no_list("{every: 1h, command: cp}", "expected a list, found the text `cp`")]
    #[case::no_program("{every: 1h, command: []}", "server.backup.command: names no program")]
    #[case::slip("{every: 1h, directry: x}", "unknown key `directry`; did you mean `directory`?")]
    fn mistakes_are_told(#[case] block: &str, #[case] message: &str) {
        let text = refusal(&format!("server:\n  backup: {block}\n"));
        assert!(text.contains(message), "{text}");
    }

    /// Without it the backups would be removed with the data that they are for.
    #[test]
    fn a_directory_within_the_data_is_warned_of() {
        let text = "cluster: {replica: r1, data_dir: /data}\nserver: {backup: {every: 1h, directory: /data/b}}\n";
        let (config, _) = parse_whole(text, "f.yaml").unwrap();
        assert!(config.warnings[0].contains("lies in `cluster.data_dir`"), "{:?}", config.warnings);
    }
}
