use std::{path::Path, time::Duration};

use bytes::Bytes;
use navarch_fleet::FleetState;
use tempfile::TempDir;

use super::*;
use crate::backup::{
    Owner,
    testing::{chunks_of, files, snapshot_of},
};

/// The time at which the tests start: 2026-12-18T05:00:00Z.
const START_MS: u64 = 1_797_570_000_000;

struct Fixture {
    root: TempDir,
    directory: BackupDirectory,
    bytes: Bytes,
}

impl Fixture {
    fn new(keep: usize) -> Self {
        let root = tempfile::tempdir().unwrap();
        let every = Duration::from_secs(3_600);
        let mut config = BackupConfig::new(every, root.path().to_owned());
        config.keep = keep;
        let directory = BackupDirectory::new(&config);
        Self { directory, root, bytes: snapshot_of(&FleetState::default(), 7) }
    }

    fn path(&self) -> &Path {
        self.root.path()
    }

    fn put(&self, name: &str) {
        fs::write(self.path().join(name), "").unwrap();
    }

    fn save(&self, name: &BackupName, bytes: &Bytes) -> Result<SavedFile, BackupError> {
        self.directory.save(name, chunks_of(bytes), &CancellationToken::new())
    }
}

fn name(hour: u64, replica: &str, cluster: &str) -> BackupName {
    BackupName::new(START_MS + hour * 3_600_000, Owner::new(replica, cluster))
}

#[test]
fn pruning_removes_only_oldest_backups_of_same_cluster() {
    let fixture = Fixture::new(2);
    let others = [
        name(0, "r1", "other").to_string(),
        "fleet.snapshot".to_owned(),
        format!("{}.copied", name(0, "r1", "ours")),
    ];
    others.iter().for_each(|name| fixture.put(name));
    // Several replicas may share the directory.
    for (hour, replica) in [(1, "r1"), (2, "r2"), (3, "r1"), (4, "r1")] {
        let saved = fixture.save(&name(hour, replica, "ours"), &fixture.bytes).unwrap();
        assert_eq!((saved.index, saved.bytes), (7, fixture.bytes.len() as u64));
        assert!(saved.unpruned.is_none() && saved.path.exists());
    }
    let kept = [3, 4].map(|hour| name(hour, "r1", "ours").to_string());
    let mut expected = [&others[..], &kept[..]].concat();
    expected.sort_unstable();
    assert_eq!(files(fixture.path()), expected);
    let one = Fixture::new(1);
    // A file dated in the future must not cause the new backup to be pruned.
    one.put(&name(1_000, "r1", "ours").to_string());
    one.save(&name(1, "r1", "ours"), &one.bytes).unwrap();
    assert_eq!(files(one.path()), [name(1, "r1", "ours").to_string()]);
}

#[test]
fn corrupt_or_aborted_backup_is_discarded_and_older_backups_remain() {
    let fixture = Fixture::new(1);
    let good = name(1, "r1", "ours");
    fixture.save(&good, &fixture.bytes).unwrap();
    let mut bad = fixture.bytes.to_vec();
    let offset = bad.len() - 5;
    bad[offset] ^= 1;
    for bytes in [Bytes::from(bad), fixture.bytes.slice(..offset), Bytes::new()] {
        let error = fixture.save(&name(2, "r1", "ours"), &bytes).unwrap_err().to_string();
        assert!(error.starts_with("the new backup failed verification"), "{error}");
        assert_eq!(files(fixture.path()), [good.to_string()]);
    }
    let ended = CancellationToken::new();
    ended.cancel();
    let aborted = fixture.directory.save(&name(2, "r1", "ours"), chunks_of(&fixture.bytes), &ended);
    assert!(matches!(aborted, Err(BackupError::Ended)), "{aborted:?}");
    assert_eq!(files(fixture.path()), [good.to_string()]);
    // A second backup with the same timestamp must not overwrite the first.
    assert!(fixture.save(&good, &fixture.bytes).unwrap_err().to_string().contains("File exists"));
}

#[test]
fn temporary_backup_files_are_removed_unless_they_may_still_be_in_use() {
    let fixture = Fixture::new(9);
    let own = name(29, "r1", "ours").temporary();
    let fresh = [name(29, "r2", "ours").temporary(), name(29, "r1", "other").temporary()];
    let old = name(5, "r2", "ours").temporary();
    for file in [&own, &fresh[0], &fresh[1], &old] {
        fixture.put(file);
    }
    let next = name(30, "r1", "ours");
    fixture.save(&next, &fixture.bytes).unwrap();
    let mut expected = [&fresh[..], &[next.to_string()]].concat();
    expected.sort_unstable();
    assert_eq!(files(fixture.path()), expected);
    // At startup a replica does not know its cluster ID, so it removes its temporary files of every
    // cluster.
    fixture.directory.prepare("r1").unwrap();
    assert_eq!(files(fixture.path()), [name(29, "r2", "ours").temporary(), next.to_string()]);
}

#[test]
fn backup_directory_errors_name_the_path_and_suggest_a_fix() {
    let fixture = Fixture::new(1);
    let file = fixture.path().join("file");
    fs::write(&file, "").unwrap();
    for (path, make, parts) in [
        (
            fixture.path().join("missing"),
            false,
            ["cannot list", "missing: No such file", "create the directory"],
        ),
        (
            fixture.path().join("a/b"),
            true,
            ["cannot create the directory", "a/b: No such file", "mount its disk"],
        ),
        (file, true, ["", "file: Not a directory", "specify a directory"]),
    ] {
        let directory = BackupDirectory { path, make, keep: 1 };
        let error = directory.prepare("r1").unwrap_err().to_string();
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        let saved = directory.save(
            &name(1, "r1", "c"),
            chunks_of(&fixture.bytes),
            &CancellationToken::new(),
        );
        assert_eq!(saved.unwrap_err().to_string(), error);
    }
    let made = BackupDirectory { path: fixture.path().join("made"), make: true, keep: 1 };
    made.prepare("r1").unwrap();
    assert_eq!(files(&made.path), [""; 0]);
    let full = FileError::of("write", Path::new("/b/x"))(io::ErrorKind::StorageFull.into());
    let error = BackupError::from(full).to_string();
    assert_eq!(
        error,
        "cannot write /b/x: no storage space; free up disk space, or keep fewer files \
         (server.backup.keep)"
    );
}
