use std::{path::Path, time::Duration};

use bytes::Bytes;
use navarch_fleet::FleetState;
use tempfile::TempDir;

use super::*;
use crate::backup::testing::{chunks_of, files, snapshot_of};

/// 2026-12-18T05:00:00Z.
const START_MS: u64 = 1_797_570_000_000;

struct Bench {
    root: TempDir,
    directory: BackupDirectory,
    bytes: Bytes,
}

impl Bench {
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

/// Without it a disk would fill up, or the only copy of another cluster, or a file that a person saved, would be removed.
#[test]
fn the_oldest_of_its_cluster_go_and_nothing_else() {
    let bench = Bench::new(2);
    let others = [
        name(0, "r1", "other").to_string(),
        "fleet.snapshot".to_owned(),
        format!("{}.copied", name(0, "r1", "ours")),
    ];
    others.iter().for_each(|name| bench.put(name));
    // Replicas may share the directory.
    for (hour, replica) in [(1, "r1"), (2, "r2"), (3, "r1"), (4, "r1")] {
        let saved = bench.save(&name(hour, replica, "ours"), &bench.bytes).unwrap();
        assert_eq!((saved.index, saved.bytes), (7, bench.bytes.len() as u64));
        assert!(saved.unpruned.is_none() && saved.path.exists());
    }
    let kept = [3, 4].map(|hour| name(hour, "r1", "ours").to_string());
    let mut expected = [&others[..], &kept[..]].concat();
    expected.sort_unstable();
    assert_eq!(files(bench.path()), expected);
    let one = Bench::new(1);
    // A file from the future must not displace the one that was just written.
    one.put(&name(1_000, "r1", "ours").to_string());
    one.save(&name(1, "r1", "ours"), &one.bytes).unwrap();
    assert_eq!(files(one.path()), [name(1, "r1", "ours").to_string()]);
}

/// Without it a damaged file would take the place of a good backup, or half of one stay for ever.
#[test]
fn what_does_not_read_back_is_not_kept_and_older_ones_stay() {
    let bench = Bench::new(1);
    let good = name(1, "r1", "ours");
    bench.save(&good, &bench.bytes).unwrap();
    let mut bad = bench.bytes.to_vec();
    let place = bad.len() - 5;
    bad[place] ^= 1;
    for bytes in [Bytes::from(bad), bench.bytes.slice(..place), Bytes::new()] {
        let error = bench.save(&name(2, "r1", "ours"), &bytes).unwrap_err().to_string();
        assert!(error.starts_with("what was just written does not read back"), "{error}");
        assert_eq!(files(bench.path()), [good.to_string()]);
    }
    let ended = CancellationToken::new();
    ended.cancel();
    let given_up = bench.directory.save(&name(2, "r1", "ours"), chunks_of(&bench.bytes), &ended);
    assert!(matches!(given_up, Err(BackupError::Ended)), "{given_up:?}");
    assert_eq!(files(bench.path()), [good.to_string()]);
    // A second one of the same second is none that may replace the first.
    assert!(bench.save(&good, &bench.bytes).unwrap_err().to_string().contains("File exists"));
}

/// Without it each replica that dies while it writes would leave a file for ever, or another's would be taken from it.
#[test]
fn what_a_killed_process_left_goes() {
    let bench = Bench::new(9);
    let own = name(29, "r1", "ours").temporary();
    let fresh = [name(29, "r2", "ours").temporary(), name(29, "r1", "other").temporary()];
    let old = name(5, "r2", "ours").temporary();
    for file in [&own, &fresh[0], &fresh[1], &old] {
        bench.put(file);
    }
    let next = name(30, "r1", "ours");
    bench.save(&next, &bench.bytes).unwrap();
    let mut expected = [&fresh[..], &[next.to_string()]].concat();
    expected.sort_unstable();
    assert_eq!(files(bench.path()), expected);
    // At its start a replica does not know its cluster yet.
    bench.directory.prepare("r1").unwrap();
    assert_eq!(files(bench.path()), [name(29, "r2", "ours").temporary(), next.to_string()]);
}

/// Without it a person would read that something failed, and not what to do.
#[test]
fn a_fault_of_the_file_system_comes_with_its_remedy() {
    let bench = Bench::new(1);
    let file = bench.path().join("file");
    fs::write(&file, "").unwrap();
    for (path, make, parts) in [
        (
            bench.path().join("missing"),
            false,
            ["cannot list", "missing: No such file", "make the directory"],
        ),
        (
            bench.path().join("a/b"),
            true,
            ["cannot make the directory", "a/b: No such file", "mount its disk"],
        ),
        (file, true, ["", "file: Not a directory", "name a directory"]),
    ] {
        let directory = BackupDirectory { path, make, keep: 1 };
        let error = directory.prepare("r1").unwrap_err().to_string();
        assert!(parts.iter().all(|part| error.contains(part)), "{error}");
        let saved =
            directory.save(&name(1, "r1", "c"), chunks_of(&bench.bytes), &CancellationToken::new());
        assert_eq!(saved.unwrap_err().to_string(), error);
    }
    let made = BackupDirectory { path: bench.path().join("made"), make: true, keep: 1 };
    made.prepare("r1").unwrap();
    assert_eq!(files(&made.path), [""; 0]);
    let full = FileError::of("write", Path::new("/b/x"))(io::ErrorKind::StorageFull.into());
    let error = BackupError::from(full).to_string();
    assert_eq!(
        error,
        "cannot write /b/x: no storage space; make room there, or keep fewer files (server.backup.keep)"
    );
}

/// Without it a leader whose group cannot note backups yet would take one at each change of leader.
#[test]
fn the_newest_file_of_the_cluster_is_found() {
    let bench = Bench::new(9);
    let owner = Owner::new("r1", "ours");
    assert_eq!(bench.directory.newest_ms(&owner, START_MS), None);
    for (hour, cluster) in [(1, "ours"), (2, "ours"), (3, "other"), (50, "ours")] {
        bench.put(&name(hour, "r2", cluster).to_string());
    }
    let now_ms = START_MS + 10 * 3_600_000;
    assert_eq!(bench.directory.newest_ms(&owner, now_ms), Some(START_MS + 2 * 3_600_000));
}
