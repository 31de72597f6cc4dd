use std::{fs, io, path::Path, sync::Mutex};

use futures::{StreamExt as _, stream};
use navarch_cluster::ExportError;
use navarch_host::{Instant, SystemSpawner};
use navarch_proto::fleet::ApplyFleetSpec;
use tempfile::TempDir;

use super::*;
use crate::{
    Author, Caller, FleetStore, OPERATING_LEVEL,
    backup::{
        Chunks,
        testing::{chunks_of, files, snapshot_of},
    },
    read_saved,
    testing::{TestGroup, propose},
};

const MINUTE: Duration = Duration::from_secs(60);
const HOUR_MS: u64 = 3_600_000;

/// A snapshot source that exports the test's fleet state.
struct Source {
    store: FleetStore,
    /// A fault to inject into the next export.
    fault: Mutex<Option<Fault>>,
}

enum Fault {
    Busy,
    /// The stream hangs after its first chunk.
    Hang,
    /// The stream fails after its first chunk.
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

/// A leader that is configured to take hourly backups.
struct Fixture {
    group: TestGroup,
    leader: LeaderSession,
    root: TempDir,
    parts: BackupParts,
    source: Arc<Source>,
}

impl Fixture {
    /// Creates a fixture whose backup command runs `script` in a shell, with the file's path as
    /// `$0`. An empty script configures no command.
    fn new(script: &str) -> Self {
        Self::of(TestGroup::new(), script)
    }

    fn of(group: TestGroup, script: &str) -> Self {
        let (store, session) = group.leading(1);
        let leader =
            LeaderSession::new(session, store.clone(), Duration::from_millis(300)).of(NAME);
        let root = tempfile::tempdir().unwrap();
        let mut config = BackupConfig::new(60 * MINUTE, root.path().join("backups"));
        fs::create_dir(&config.directory).unwrap();
        if !script.is_empty() {
            config.command = ["/bin/sh", "-c", script].map(str::to_owned).into();
        }
        let source = Arc::new(Source { store, fault: Mutex::default() });
        let parts = BackupParts {
            config,
            owner: Owner::new("r1", "cluster-1"),
            source: Arc::clone(&source) as _,
            spawner: SystemSpawner::current(),
            outcomes: Arc::default(),
        };
        let fixture = Self { group, leader, root, parts, source };
        let yaml = "providers:\n  cloud: {type: fake}\n\
                    pools:\n  a: {provider: cloud, instance_type: h100-8x, max_nodes: 5}\n";
        let spec = Some(navarch_config::parse_fleet(yaml, "").unwrap());
        fixture.accept(Kind::ApplyFleetSpec(ApplyFleetSpec { spec, ..Default::default() }));
        fixture
    }

    fn accept(&self, kind: Kind) {
        propose(self.leader.store(), kind, &Author::caller("operator")).unwrap();
    }

    fn fleet(&self) -> Arc<FleetState> {
        self.leader.view().fleet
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

    /// Runs the backup controller once with the fake clock stopped, using the real file system and
    /// real processes.
    async fn pass(&self, backups: &mut Backups) -> Report {
        backups.reconcile(&self.leader).await
    }

    /// Returns the number of seconds until the backup controller runs again.
    fn rest(&self, backups: &Backups) -> u64 {
        backups.situation(&self.fleet(), self.leader.now_ms()).rest().as_secs()
    }
}

#[test]
fn backup_is_planned_once_per_interval_and_respects_retry_delay() {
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

#[tokio::test(flavor = "current_thread")]
async fn each_backup_interval_produces_one_readable_backup() {
    let fixture = Fixture::new("");
    let mut backups = fixture.session();
    let before = fixture.fleet().hash();
    let first = fixture.pass(&mut backups).await;
    assert_eq!(
        (first.steps, first.last_error.as_str()),
        (2, ""),
        "one step saves, and one records"
    );
    // The test clock starts at 22:13:20.
    assert_eq!(fixture.files(), ["navarch-20231114T221320Z-r1-cluster1.snapshot"]);
    let last = fixture.parts.outcomes.last().unwrap();
    let (saved, fleet) = crate::read_saved(last.path.as_ref()).unwrap();
    assert_eq!(fleet.hash(), before);
    assert_eq!((saved.info().last_index, saved.info().bytes), (last.log_index, last.bytes));
    assert_eq!(last.slot_ms, last.taken_ms - 800_000);
    for (minutes, count) in [(46, 1), (1, 2), (59, 2), (1, 3)] {
        fixture.group.advance(minutes * 60).await;
        assert_eq!(fixture.pass(&mut backups).await.failed, 0);
        assert_eq!(fixture.files().len(), count, "{:?}", fixture.files());
    }
    assert_eq!(fixture.parts.outcomes.counts(), (3, 0));
    // Neither a new leader session nor a restarted process takes a second backup in the same hour.
    let restarted = BackupParts { outcomes: Arc::default(), ..fixture.parts.clone() };
    for mut next in [fixture.session(), Backups::new(restarted)] {
        assert_eq!(fixture.pass(&mut next).await, Report::default());
    }
}

#[tokio::test(flavor = "current_thread")]
async fn next_leader_does_not_repeat_a_backup_that_the_log_records() {
    let fixture = Fixture::new("");
    assert_eq!(fixture.pass(&mut fixture.session()).await.steps, 2);
    assert_eq!(fixture.fleet().last_backup().cloned(), fixture.parts.outcomes.last());
    // The next leader has a separate, empty backup directory.
    let mut next = Fixture { root: tempfile::tempdir().unwrap(), ..fixture };
    next.parts.config.directory = next.root.path().to_owned();
    next.parts.outcomes = Arc::default();
    let mut backups = next.session();
    assert_eq!(next.pass(&mut backups).await, Report::default());
    assert_eq!(next.rest(&backups), 60);
    next.group.advance(3_600).await;
    assert_eq!(next.pass(&mut backups).await.steps, 2);
    assert_eq!(next.fleet().last_backup().cloned(), next.parts.outcomes.last());
}

#[tokio::test(flavor = "current_thread")]
async fn failed_backup_is_reported_and_retried_with_backoff() {
    let fixture = Fixture::new("");
    let away = fixture.root.path().join("away");
    fs::rename(fixture.directory(), &away).unwrap();
    let mut backups = fixture.session();
    let begun_ms = fixture.leader.now_ms();
    for (attempts, pause) in [(1, 5), (2, 10), (3, 20)] {
        let report = fixture.pass(&mut backups).await;
        assert!(report.last_error.contains("create the directory or mount"), "{report:?}");
        assert_eq!(
            fixture.pass(&mut backups).await,
            Report::default(),
            "the retry must be delayed"
        );
        let failing = fixture.parts.outcomes.failing().unwrap();
        assert_eq!((failing.attempts, failing.since_ms), (attempts, begun_ms));
        assert_eq!(fixture.rest(&backups), pause);
        fixture.group.advance(pause).await;
    }
    fs::rename(&away, fixture.directory()).unwrap();
    assert_eq!(fixture.pass(&mut backups).await.steps, 2);
    assert_eq!(fixture.parts.outcomes.failing(), None);
    assert_eq!(fixture.parts.outcomes.counts(), (1, 3));
}

#[tokio::test(flavor = "current_thread")]
async fn failed_or_hung_export_does_not_block_later_backups() {
    let fixture = Fixture::new("");
    let mut backups = fixture.session();
    for (fault, words) in
        [(Fault::Busy, "another snapshot"), (Fault::Break, "gone; the backup will be retried")]
    {
        *fixture.source.fault.lock().unwrap() = Some(fault);
        let report = fixture.pass(&mut backups).await;
        assert!(report.last_error.contains(words), "{report:?}");
        fixture.group.advance(10).await;
    }
    *fixture.source.fault.lock().unwrap() = Some(Fault::Hang);
    let (report, ()) =
        tokio::join!(fixture.pass(&mut backups), fixture.group.time.advance(SAVE_LIMIT));
    assert!(report.last_error.contains("check that the disk is responding"), "{report:?}");
    fixture.group.advance(20).await;
    // The controller's next run waits for the cancelled writer thread, which leaves no file behind.
    assert_eq!(fixture.pass(&mut backups).await.steps, 2);
    assert_eq!(fixture.files().len(), 1, "{:?}", fixture.files());
}

/// Saving a new file on every retry would prune one older backup per attempt.
#[tokio::test(flavor = "current_thread")]
async fn failed_backup_command_is_retried_with_same_file() {
    let fixture = Fixture::new("cd \"$(dirname \"$0\")/..\" && echo \"$0\" >> asked && test -e up");
    let mut backups = fixture.session();
    let report = fixture.pass(&mut backups).await;
    assert!(
        report.last_error.contains("server.backup.command failed and will be retried: /bin/sh"),
        "{report:?}"
    );
    fixture.group.advance(5).await;
    assert_eq!(fixture.pass(&mut backups).await.failed, 1);
    fs::write(fixture.root.path().join("up"), "").unwrap();
    fixture.group.advance(10).await;
    assert_eq!(fixture.pass(&mut backups).await.steps, 2);
    let [file] = &fixture.files()[..] else { panic!("{:?}", fixture.files()) };
    let asked = fs::read_to_string(fixture.root.path().join("asked")).unwrap();
    let path = fixture.directory().join(file);
    assert_eq!(asked, format!("{}\n", path.display()).repeat(3));
    // The next hourly backup is saved to a new file.
    fixture.group.advance(3_600).await;
    assert_eq!(fixture.pass(&mut backups).await.steps, 2);
    assert_eq!(fixture.files().len(), 2);
}

#[tokio::test(flavor = "current_thread")]
async fn leader_without_confirmed_lease_takes_no_backup() {
    let fixture = Fixture::new("");
    fixture.group.group.cut_off(navarch_cluster::ReplicaId(1));
    let report = fixture.pass(&mut fixture.session()).await;
    assert!(report.last_error.contains("so the action was skipped"), "{report:?}");
    assert_eq!((fixture.files(), fixture.parts.outcomes.counts()), (Vec::new(), (0, 0)));
}

#[tokio::test(flavor = "current_thread")]
async fn level_rises_only_after_a_backup_that_is_never_pruned() {
    let mut fixture = Fixture::of(TestGroup::at_level(1), "");
    fixture.parts.config.keep = 1;
    let (store, parts) = (fixture.leader.store().clone(), fixture.parts.clone());
    store.back_up_before_raises(Box::new(move |_| parts.clone()));
    let author = Author::caller("operator");
    *fixture.source.fault.lock().unwrap() = Some(Fault::Break);
    let refused = store.raise_level(OPERATING_LEVEL, Caller::default(), &author).await.unwrap_err();
    assert!(refused.to_string().contains("until a backup is saved"), "{refused}");
    assert_eq!((fixture.fleet().level(), fixture.files()), (1, vec![]));

    store.raise_level(OPERATING_LEVEL, Caller::default(), &author).await.unwrap();
    assert_eq!(fixture.fleet().level(), OPERATING_LEVEL);
    let mut backups = fixture.session();
    for _ in 0..2 {
        assert_eq!(fixture.pass(&mut backups).await.steps, 2);
        fixture.group.advance(3_600).await;
    }
    let [kept, _scheduled] = &fixture.files()[..] else { panic!("{:?}", fixture.files()) };
    assert!(kept.starts_with("level-1-navarch-"), "{kept}");
    assert_eq!(read_saved(&fixture.directory().join(kept)).unwrap().1.level(), 1);
}
