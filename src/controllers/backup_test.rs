use std::{fs, io, path::Path, sync::Mutex};

use futures::{StreamExt as _, stream};
use navarch_cluster::ExportError;
use navarch_host::{Instant, SystemSpawner};
use navarch_proto::fleet::SetLevel;
use navarch_store::{
    FleetStore,
    backup::{
        Chunks,
        testing::{chunks_of, files, snapshot_of},
    },
};
use tempfile::TempDir;

use super::*;
use crate::testing::{TestFleet, pool};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// Hands out the fleet of a test.
struct Source {
    store: FleetStore,
    /// What comes instead of the next answer.
    fault: Mutex<Option<Fault>>,
}

enum Fault {
    Busy,
    /// It begins, and nothing follows.
    Hang,
    /// It breaks off.
    Break,
}

#[async_trait]
impl SnapshotSource for Source {
    async fn export(&self, _: Instant) -> Result<Chunks, ExportError> {
        let view = self.store.view();
        let whole = chunks_of(&snapshot_of(&view.fleet, view.index));
        match self.fault.lock().unwrap().take() {
            None => Ok(whole),
            Some(Fault::Busy) => Err(ExportError::Busy),
            Some(Fault::Hang) => Ok(whole.take(1).chain(stream::pending()).boxed()),
            Some(Fault::Break) => {
                let error = stream::iter([Err(io::Error::other("gone"))]);
                Ok(whole.take(1).chain(error).boxed())
            }
        }
    }
}

/// A leader whose fleet is backed up every hour.
struct Bench {
    world: TestFleet,
    root: TempDir,
    parts: BackupParts,
    source: Arc<Source>,
}

impl Bench {
    /// `script` is run by a shell with the file's path as `$0`; empty: no command.
    fn new(script: &str) -> Self {
        let world = TestFleet::new(vec![pool("a", 0, 5)]);
        let root = tempfile::tempdir().unwrap();
        let mut config = BackupConfig::new(60 * MINUTE, root.path().join("backups"));
        fs::create_dir(&config.directory).unwrap();
        if !script.is_empty() {
            config.command = ["/bin/sh", "-c", script].map(str::to_owned).into();
        }
        let source = Arc::new(Source { store: world.store.clone(), fault: Mutex::default() });
        let parts = BackupParts {
            config,
            owner: Owner::new("r1", "cluster-1"),
            source: Arc::clone(&source) as _,
            spawner: SystemSpawner::current(),
            outcomes: Arc::default(),
        };
        Self { world, root, parts, source }
    }

    fn session(&self) -> Backups {
        Backups::new(self.parts.clone())
    }

    fn directory(&self) -> &Path {
        &self.parts.config.directory
    }

    fn files(&self) -> Vec<String> {
        files(self.directory())
    }

    /// One pass; the clock stands still, and the disk and programs are real.
    async fn pass(&self, backups: &mut Backups) -> Report {
        backups.reconcile(&self.world.leader(NAME)).await
    }

    /// Seconds until the next pass.
    fn rest(&self, backups: &Backups) -> u64 {
        backups.situation(&self.world.fleet(), self.world.now_ms()).rest().as_secs()
    }
}

/// Without it slots would be missed, be served twice, or a failure be repeated without a pause.
#[test]
fn the_plan() {
    let now_ms = 10 * HOUR_MS + 1_800_000;
    let usual = Situation { now_ms, every: 60 * MINUTE, ..Situation::default() };
    let (early, late) = (Some(10 * HOUR_MS - 1), Some(10 * HOUR_MS));
    for (situation, step, rest) in [
        (usual, Some(Step::Save), 1),
        (Situation { done_ms: early, ..usual }, Some(Step::Save), 1),
        (Situation { done_ms: late, ..usual }, None, 60),
        (Situation { done_ms: late, now_ms: 11 * HOUR_MS - 9_000, ..usual }, None, 9),
        (Situation { done_ms: Some(now_ms + 1), ..usual }, Some(Step::Save), 1),
        (Situation { waiting_ms: late, ..usual }, Some(Step::RunCommand), 1),
        (Situation { waiting_ms: early, ..usual }, Some(Step::Save), 1),
        (Situation { not_before_ms: now_ms + 7_000, ..usual }, None, 7),
        (Situation { not_before_ms: now_ms, ..usual }, Some(Step::Save), 1),
    ] {
        assert_eq!((situation.plan(), situation.rest().as_secs()), (step, rest), "{situation:?}");
    }
}

/// Without it there would be no backup when one is needed, or one that cannot be read.
#[tokio::test(flavor = "current_thread")]
async fn each_slot_has_one_file_that_reads_back() {
    let bench = Bench::new("");
    let mut backups = bench.session();
    let first = bench.pass(&mut backups).await;
    assert_eq!((first.steps, first.last_error.as_str()), (1, ""));
    // The clock of tests begins at 22:13:20.
    assert_eq!(bench.files(), ["navarch-20231114T221320Z-r1-cluster1.snapshot"]);
    let last = bench.parts.outcomes.last().unwrap();
    let (saved, fleet) = navarch_store::read_saved(last.path.as_ref()).unwrap();
    assert_eq!(fleet.hash(), bench.world.fleet().hash());
    assert_eq!((saved.info().last_index, saved.info().bytes), (last.log_index, last.bytes));
    assert_eq!(last.slot_ms, last.taken_ms - 800_000);
    for (minutes, count) in [(46, 1), (1, 2), (59, 2), (1, 3)] {
        bench.world.advance(minutes * 60).await;
        assert_eq!(bench.pass(&mut backups).await.failed, 0);
        assert_eq!(bench.files().len(), count, "{:?}", bench.files());
    }
    assert_eq!(bench.parts.outcomes.counts(), (3, 0));
    // Another session here, and one of a process that remembers nothing, find the slot served.
    let forgetful = BackupParts { outcomes: Arc::default(), ..bench.parts.clone() };
    for mut next in [bench.session(), Backups::new(forgetful)] {
        assert_eq!(bench.pass(&mut next).await, Report::default());
    }
}

/// Without it a new leader would not know which slots are served, or an old replica stop at an entry that it does not know.
#[tokio::test(flavor = "current_thread")]
async fn the_log_notes_backups_once_all_replicas_know_how() {
    let bench = Bench::new("");
    let mut backups = bench.session();
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    assert_eq!(bench.world.fleet().last_backup(), None);
    bench.world.accept(Kind::SetLevel(SetLevel { level: 1 }));
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    assert_eq!(bench.world.fleet().last_backup().cloned(), bench.parts.outcomes.last());
    // The next leader has a directory of its own, with nothing in it.
    let mut next = Bench { root: tempfile::tempdir().unwrap(), ..bench };
    next.parts.config.directory = next.root.path().to_owned();
    next.parts.outcomes = Arc::default();
    let mut backups = next.session();
    assert_eq!(next.pass(&mut backups).await, Report::default());
    assert_eq!(next.rest(&backups), 60);
    next.world.advance(3_600).await;
    assert_eq!(next.pass(&mut backups).await.steps, 2);
    assert_eq!(next.world.fleet().last_backup().cloned(), next.parts.outcomes.last());
}

/// Without it a mended disk would be left alone, a broken one be written to without a rest, or nobody be told.
#[tokio::test(flavor = "current_thread")]
async fn a_failure_is_told_and_tried_again_after_growing_pauses() {
    let bench = Bench::new("");
    let away = bench.root.path().join("away");
    fs::rename(bench.directory(), &away).unwrap();
    let mut backups = bench.session();
    let begun_ms = bench.world.now_ms();
    for (attempts, pause) in [(1, 5), (2, 10), (3, 20)] {
        let report = bench.pass(&mut backups).await;
        assert!(report.last_error.contains("make the directory or mount"), "{report:?}");
        assert_eq!(bench.pass(&mut backups).await, Report::default(), "no pause");
        let failing = bench.parts.outcomes.failing().unwrap();
        assert_eq!((failing.attempts, failing.since_ms), (attempts, begun_ms));
        assert_eq!(bench.rest(&backups), pause);
        bench.world.advance(pause).await;
    }
    fs::rename(&away, bench.directory()).unwrap();
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    assert_eq!(bench.parts.outcomes.failing(), None);
    assert_eq!(bench.parts.outcomes.counts(), (1, 3));
}

/// Without it a snapshot that breaks off, or a disk that hangs, would end all further backups.
#[tokio::test(flavor = "current_thread")]
async fn a_snapshot_that_does_not_end_is_given_up() {
    let bench = Bench::new("");
    let mut backups = bench.session();
    for (fault, words) in [(Fault::Busy, "another snapshot"), (Fault::Break, "gone; it is tried")] {
        *bench.source.fault.lock().unwrap() = Some(fault);
        let report = bench.pass(&mut backups).await;
        assert!(report.last_error.contains(words), "{report:?}");
        bench.world.advance(10).await;
    }
    *bench.source.fault.lock().unwrap() = Some(Fault::Hang);
    let (report, ()) =
        tokio::join!(bench.pass(&mut backups), bench.world.group.time.advance(SAVE_LIMIT));
    assert!(report.last_error.contains("see whether its disk answers"), "{report:?}");
    bench.world.advance(20).await;
    // It waits until the thread has given up, and finds nothing of it.
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    assert_eq!(bench.files().len(), 1, "{:?}", bench.files());
}

/// Without it a server that is away for an hour would cost an older backup for each attempt, or the slot its copy.
#[tokio::test(flavor = "current_thread")]
async fn a_command_that_fails_is_run_again_with_the_same_file() {
    let bench = Bench::new("cd \"$(dirname \"$0\")/..\" && echo \"$0\" >> asked && test -e up");
    let mut backups = bench.session();
    let report = bench.pass(&mut backups).await;
    assert!(report.last_error.contains("server.backup.command failed: /bin/sh"), "{report:?}");
    bench.world.advance(5).await;
    assert_eq!(bench.pass(&mut backups).await.failed, 1);
    fs::write(bench.root.path().join("up"), "").unwrap();
    bench.world.advance(10).await;
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    let [file] = &bench.files()[..] else { panic!("{:?}", bench.files()) };
    let asked = fs::read_to_string(bench.root.path().join("asked")).unwrap();
    let path = bench.directory().join(file);
    assert_eq!(asked, format!("{}\n", path.display()).repeat(3));
    // A new slot has a file of its own.
    bench.world.advance(3_600).await;
    assert_eq!(bench.pass(&mut backups).await.steps, 1);
    assert_eq!(bench.files().len(), 2);
}

/// Without it a leader that no quorum answers would go on beside the next one.
#[tokio::test(flavor = "current_thread")]
async fn a_leader_in_doubt_saves_nothing() {
    let bench = Bench::new("");
    bench.world.group.group.cut_off(navarch_cluster::ReplicaId(1));
    let report = bench.pass(&mut bench.session()).await;
    assert!(report.last_error.contains("not acting"), "{report:?}");
    assert_eq!((bench.files(), bench.parts.outcomes.counts()), (Vec::new(), (0, 0)));
}
