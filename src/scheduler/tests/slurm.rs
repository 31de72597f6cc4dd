//! Tests the Slurm client against a real cluster, which `tests/peers/slurm.sh` starts on loopback.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{
    collections::BTreeMap,
    fs,
    os::unix::fs::PermissionsExt as _,
    path::PathBuf,
    process::{Child, Command, Stdio},
    sync::Arc,
    time::Duration,
};

use axum::routing::get;
use navarch_host::Clock;
use navarch_scheduler::{
    Eviction, Requeue, Scheduler as _, SchedulerError, SchedulerNode, Snapshot, Spared,
    WaitingWork, Work,
    slurm::{Slurm, SlurmCredential, SlurmOptions},
};
use serde_json::json;
use tempfile::TempDir;

const NODE: &str = "gpu-01";

/// A local Slurm cluster that is stopped on drop.
struct Cluster {
    folder: TempDir,
    machines: Vec<Child>,
}

impl Cluster {
    fn begin() -> Self {
        let folder = tempfile::Builder::new().prefix("navarch-slurm-").tempdir().unwrap();
        let cluster = Self { folder, machines: Vec::new() };
        cluster.script("start", &["127.0.0.1"]);
        cluster
    }

    fn command(&self, verb: &str, rest: &[&str]) -> Command {
        let mut command = script();
        command.arg(verb).arg(self.folder.path()).args(rest).stdin(Stdio::null());
        command
    }

    fn script(&self, verb: &str, rest: &[&str]) -> String {
        let output = self.command(verb, rest).output().unwrap();
        let text = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{verb} {rest:?}: {text}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a Slurm command and returns its output.
    fn run(&self, line: &str) -> String {
        self.script("run", &line.split(' ').collect::<Vec<_>>())
    }

    fn submit(&self, options: &str) {
        let sleep = "sleep 300";
        let options = options.split(' ').chain(["--output=/dev/null", "--wrap", sleep]);
        self.script("run", &[&["sbatch"][..], &options.collect::<Vec<_>>()].concat());
    }

    fn join(&mut self, id: &str) {
        let log = fs::File::create(self.folder.path().join("machine.log")).unwrap();
        let mut machine = self.command("machine", &[NODE, id]);
        machine.stdout(Stdio::null()).stderr(log);
        self.machines.push(machine.spawn().unwrap());
    }

    fn client(&self, key: PathBuf) -> Slurm {
        Slurm::new(self.options(key)).unwrap()
    }

    fn options(&self, key: PathBuf) -> SlurmOptions {
        SlurmOptions {
            url: fs::read_to_string(self.folder.path().join("url")).unwrap().trim().to_owned(),
            user: "root".to_owned(),
            credential: SlurmCredential::KeyFile(key),
            health_check_prefixes: vec!["NHC:".to_owned()],
            timeout: Duration::from_secs(20),
            clock: Clock::system(),
            environment: Arc::new(|_| None),
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.command("stop", &[]).status();
        for machine in &mut self.machines {
            let _ = machine.wait();
        }
    }
}

fn script() -> Command {
    let mut command = Command::new("sh");
    command.arg(navarch_testing::workspace_path("tests/peers/slurm.sh"));
    command
}

/// Returns the missing prerequisites for running Slurm, if any.
fn missing() -> Option<String> {
    let output = script().arg("missing").output().unwrap();
    let text = String::from_utf8(output.stdout).unwrap();
    (!text.trim().is_empty()).then(|| text.trim().to_owned())
}

/// Polls Slurm until a snapshot satisfies the condition, and returns that snapshot.
async fn until(
    slurm: &Slurm,
    what: &str,
    predicate: impl Fn(&Snapshot) -> bool + Send + Sync,
) -> Snapshot {
    let clock = Clock::system();
    let mut last = None;
    for _ in 0..150 {
        let snapshot = slurm.snapshot().await.unwrap();
        if predicate(&snapshot) {
            return snapshot;
        }
        last = Some(snapshot);
        clock.sleep(Duration::from_millis(200)).await;
    }
    panic!("timed out waiting for the condition `{what}`: {last:#?}");
}

fn node(snapshot: &Snapshot) -> &SchedulerNode {
    snapshot.nodes.iter().find(|node| node.name == NODE).unwrap()
}

fn is_busy(snapshot: &Snapshot) -> bool {
    snapshot.nodes.iter().any(|node| !node.work.is_empty())
}

fn gpus(work: &WaitingWork) -> u64 {
    *work.total.get("gres/gpu").or(work.per_node.get("gres/gpu")).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn real_slurm_supports_listing_cordoning_evicting_and_removal() {
    if let Some(why) = missing() {
        navarch_testing::skip(why.trim_start_matches("SKIPPED: "));
        return;
    }
    let mut cluster = Cluster::begin();
    let slurm = cluster.client(cluster.folder.path().join("jwt.key"));
    assert_eq!(
        slurm.snapshot().await.unwrap(),
        Snapshot::default(),
        "FUTURE nodes must not be listed"
    );

    cluster.submit("--gpus=8 --job-name=first");
    cluster.submit("--gpus-per-node=4 --array=1-6%2");
    cluster.submit("--gpus=8 --hold");
    let waits = |snapshot: &Snapshot| {
        let for_machines = snapshot.waiting.iter().filter(|work| work.not_for_machines.is_none());
        for_machines.map(|work| (work.count, work.nodes, gpus(work))).collect::<Vec<_>>()
    };
    let expected = [(1, 1, 8), (2, 1, 4)];
    let snapshot = until(&slurm, "waits", |seen| waits(seen) == expected).await;
    let held = snapshot.waiting.iter().find(|work| work.not_for_machines.is_some()).unwrap();
    assert_eq!(
        (held.not_for_machines.as_deref(), &*held.partitions[0]),
        (Some("JobHeldUser"), "train")
    );

    cluster.join("i-17");
    let snapshot = until(&slurm, "runs", is_busy).await;
    let seen = node(&snapshot);
    assert!(seen.is_there && seen.is_dynamic && seen.cordoned_by_us.is_none());
    assert_eq!(
        (&seen.machine_ids[..], &seen.partitions[..]),
        (&["i-17".into()][..], &["train".into()][..])
    );
    assert_eq!((&*seen.work[0].user, &*seen.work[0].name), ("root", "first"));

    operator_drain_is_preserved(&cluster, &slurm).await;

    slurm.hold(NODE, "XID 79").await.unwrap();
    slurm.evict(NODE, Eviction::Graceful, &Spared::default()).await.unwrap();
    assert!(
        is_busy(&slurm.snapshot().await.unwrap()),
        "a graceful eviction must leave the job running"
    );
    slurm.evict(NODE, Eviction::Everything, &Spared::default()).await.unwrap();
    let snapshot = until(&slurm, "emptied", |seen| !is_busy(seen)).await;
    assert_eq!(node(&snapshot).cordoned_by_us.as_deref(), Some("XID 79"));
    assert!(
        waits(&snapshot).contains(&(1, 1, 8)),
        "the evicted job must be pending again: {:?}",
        snapshot.waiting
    );

    reservation_protects_the_node(&cluster, &slurm).await;

    cluster.machines.pop().unwrap().kill().unwrap();
    slurm.remove(NODE).await.unwrap();
    slurm.remove(NODE).await.unwrap();
    assert!(slurm.snapshot().await.unwrap().nodes.is_empty());
    for done in [slurm.hold(NODE, "x").await, slurm.release(NODE).await] {
        done.unwrap();
    }

    bad_credentials_and_outages_are_errors(&cluster).await;
}

/// Checks that an operator's drain and reason are preserved, and that Navarch can release its own
/// drain.
async fn operator_drain_is_preserved(cluster: &Cluster, slurm: &Slurm) {
    cluster.script(
        "run",
        &["scontrol", "update", &format!("nodename={NODE}"), "state=drain", "reason=new cables"],
    );
    slurm.hold(NODE, "scale-down").await.unwrap();
    slurm.release(NODE).await.unwrap();
    let snapshot = slurm.snapshot().await.unwrap();
    assert_eq!(node(&snapshot).cordoned_by_others.as_deref(), Some("new cables"));
    assert_eq!(node(&snapshot).cordoned_by_us, None);
    cluster.run(&format!("scontrol update nodename={NODE} state=resume"));

    slurm.hold(NODE, "scale-down").await.unwrap();
    let snapshot = slurm.snapshot().await.unwrap();
    assert_eq!(node(&snapshot).cordoned_by_us.as_deref(), Some("scale-down"));
    assert!(cluster.run("sinfo --list-reasons").contains("navarch: scale-down"));
    slurm.release(NODE).await.unwrap();
    slurm.release(NODE).await.unwrap();
    let snapshot = slurm.snapshot().await.unwrap();
    assert_eq!(
        (&node(&snapshot).cordoned_by_us, &node(&snapshot).cordoned_by_others),
        (&None, &None)
    );
    let reason = cluster.run(&format!("scontrol show node {NODE}"));
    assert!(
        reason.contains("released by navarch"),
        "the release must overwrite Navarch's old reason: {reason}"
    );

    // Slurm's next drain would keep the reason that an operator's resume leaves.
    slurm.hold(NODE, "XID 79").await.unwrap();
    cluster.run(&format!("scontrol update nodename={NODE} state=resume"));
    assert!(node(&slurm.snapshot().await.unwrap()).has_stale_mark);
    slurm.release(NODE).await.unwrap();
    assert!(!cluster.run(&format!("scontrol show node {NODE}")).contains("navarch: XID 79"));
}

/// Checks that a node in a reservation is protected, and that its removal names the reservation.
async fn reservation_protects_the_node(cluster: &Cluster, slurm: &Slurm) {
    assert_eq!(node(&slurm.snapshot().await.unwrap()).protection, None);
    cluster.run(&format!(
        "scontrol create reservation ReservationName=demo StartTime=now Duration=60 Users=root \
         Flags=ignore_jobs Nodes={NODE}"
    ));
    until(slurm, "reserved", |seen| node(seen).protection.is_some()).await;
    let error = slurm.remove(NODE).await.unwrap_err().to_string();
    assert!(error.contains("in a reservation"), "{error}");
    assert_eq!(node(&slurm.snapshot().await.unwrap()).maintenance, None);
    cluster.run("scontrol update ReservationName=demo Flags+=maint");
    until(slurm, "in maintenance", |seen| node(seen).maintenance.is_some()).await;
    cluster.run("scontrol delete ReservationName=demo");
    until(slurm, "not reserved", |seen| node(seen).protection.is_none()).await;
}

/// Checks that a wrong key, a missing key and a stopped controller each yield an error instead of
/// an empty snapshot.
async fn bad_credentials_and_outages_are_errors(cluster: &Cluster) {
    let wrong = cluster.folder.path().join("wrong.key");
    fs::write(&wrong, "another key").unwrap();
    let error = cluster.client(wrong).snapshot().await.unwrap_err();
    let SchedulerError::Refused(why) = &error else { panic!("{error}") };
    assert!(why.contains("jwt_key"), "{why}");
    let missing = cluster.folder.path().join("no.key");
    assert!(cluster.client(missing).snapshot().await.unwrap_err().to_string().contains("no.key"));
    let key = cluster.folder.path().join("jwt.key");
    let slurm = cluster.client(key);
    slurm.snapshot().await.unwrap();
    cluster.script("run", &["scontrol", "shutdown"]);
    assert!(matches!(slurm.snapshot().await, Err(SchedulerError::Failed(_))));
}

#[tokio::test(flavor = "multi_thread")]
async fn real_slurm_signals_one_array_task_and_lists_a_heterogeneous_job_as_one_gang() {
    if let Some(why) = missing() {
        navarch_testing::skip(why.trim_start_matches("SKIPPED: "));
        return;
    }
    let mut cluster = Cluster::begin();
    let slurm = cluster.client(cluster.folder.path().join("jwt.key"));
    cluster.join("i-17");
    until(&slurm, "joined", |seen| !seen.nodes.is_empty()).await;
    cluster.submit("--gpus=1 --array=1-2 --comment=navarch:signal=B:USR1");
    let snapshot = until(&slurm, "runs", |seen| node(seen).work.len() == 2).await;
    let mut last = node(&snapshot).work.iter().find(|job| job.id == "job 1_2").unwrap().clone();
    slurm.notify_owner(&last, "", "warned").await.unwrap();
    assert!(cluster.run("scontrol show job 1_2").contains("warned"));
    assert!(!cluster.run("scontrol show job 1_1").contains("warned"));
    // A signal is lost if it arrives before the script has started.
    for _ in 0..30 {
        slurm.signal(&last).await.unwrap();
        Clock::system().sleep(Duration::from_secs(1)).await;
        if node(&slurm.snapshot().await.unwrap()).work.len() < 2 {
            break;
        }
    }
    assert_eq!(cluster.run("squeue --noheader --states=running --format=%i"), "1_1\n");

    "999".clone_into(&mut last.handle);
    slurm.signal(&last).await.unwrap();
    slurm.notify_owner(&last, "", "a job that Slurm has forgotten is no error").await.unwrap();

    cluster.submit("--gpus=1 : --gpus=1");
    let waiting = slurm.snapshot().await.unwrap().waiting;
    let parts: Vec<_> = waiting.iter().map(|one| (&*one.id, one.gang.unwrap().size)).collect();
    assert_eq!(parts, [("job 3", Some(2)); 2]);
}

/// Returns a client whose `PATH` has Slurm's commands for `cluster`.
fn client_with_commands(cluster: &Cluster) -> Slurm {
    let folder = cluster.folder.path().to_owned();
    for name in ["squeue", "scontrol"] {
        let script = navarch_testing::workspace_path("tests/peers/slurm.sh");
        let run = format!("sh {} run {}", script.display(), folder.display());
        let variables = "SLURM_TIME_FORMAT=%s ${SLURM_JWT:+SLURM_JWT=$SLURM_JWT}";
        fs::write(
            folder.join(name),
            format!("#!/bin/sh\nexec {run} env {variables} {name} \"$@\"\n"),
        )
        .unwrap();
        fs::set_permissions(folder.join(name), fs::Permissions::from_mode(0o755)).unwrap();
    }
    let path = format!("{}:/usr/sbin:/usr/bin:/bin", folder.display());
    let environment = Arc::new(move |name: &str| (name == "PATH").then(|| path.clone()));
    Slurm::new(SlurmOptions { environment, ..cluster.options(folder.join("jwt.key")) }).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn real_slurm_requeues_a_failed_job_once_through_scontrol_or_through_another_job() {
    if let Some(why) = missing() {
        navarch_testing::skip(why.trim_start_matches("SKIPPED: "));
        return;
    }
    let mut cluster = Cluster::begin();
    cluster.join("i-17");
    let remote = cluster.client(cluster.folder.path().join("jwt.key"));
    until(&remote, "joined", |seen| !seen.nodes.is_empty()).await;
    for (slurm, id, helpers) in [(client_with_commands(&cluster), "job 1", 0), (remote, "job 2", 1)]
    {
        cluster.run("sbatch --requeue --gpus=8 --output=/dev/null --wrap false");
        let has_failed =
            |seen: &Snapshot| seen.ended.iter().any(|one| one.work.id == id && one.has_failed);
        let ended = until(&slurm, "failed", has_failed).await.ended;
        let job = &ended.iter().find(|one| one.work.id == id).unwrap().work;
        assert_eq!((job.gpus, job.can_restart), (8, true));
        assert_eq!(slurm.requeue(job).await.unwrap(), Requeue::Requested);
        until(&slurm, "requeued", |seen| seen.waiting.iter().any(|one| one.id == id)).await;
        assert_eq!(slurm.requeue(job).await.unwrap(), Requeue::Requested);
        assert!(cluster.run(&format!("scontrol show {id}")).contains("Restarts=1"));
        let names = cluster.run("squeue --states=all --format=%j");
        assert_eq!(names.matches("navarch-requeue").count(), helpers, "{names}");
    }
}

/// The paths and the method are those of `op_handler_job_requeue` in slurmrestd 26.05.
#[tokio::test]
async fn slurmrestd_that_can_requeue_is_asked_to() {
    let paths =
        ["/slurm/v0.0.44/nodes/", "/slurm/v0.0.45/nodes/", "/slurm/v0.0.45/job/{job_id}/requeue"];
    let specification = json!({ "paths": paths.map(|path| (path, json!({}))).into_iter().collect::<BTreeMap<_, _>>() });
    let job = json!({ "jobs": [{ "job_id": 7, "job_state": ["FAILED"], "end_time": 5 }] });
    let (requests, mut requested) = tokio::sync::mpsc::unbounded_channel();
    let router = axum::Router::new()
        .route("/openapi/v3", get(async move || specification.to_string()))
        .route("/slurm/v0.0.44/job/7", get(async move || job.to_string()))
        .route(
            "/slurm/v0.0.45/job/7/requeue",
            get(async move || requests.send(()).map_or("", |()| r#"{"errors": []}"#)),
        );
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let slurm = Slurm::new(SlurmOptions {
        url: format!("http://{}", listener.local_addr().unwrap()),
        user: "root".to_owned(),
        credential: SlurmCredential::TokenVariable("TOKEN".to_owned()),
        health_check_prefixes: Vec::new(),
        timeout: Duration::from_secs(20),
        clock: Clock::system(),
        environment: Arc::new(|_| Some("token".to_owned())),
    });
    let [handle, cgroup, attempt] = ["7", "7", "0"].map(str::to_owned);
    let (slurm, job) = (slurm.unwrap(), Work { handle, cgroup, attempt, ..Work::default() });
    tokio::select! {
        served = axum::serve(listener, router) => panic!("{served:?}"),
        answer = slurm.requeue(&job) => assert_eq!(answer.unwrap(), Requeue::Requested),
    }
    requested.try_recv().unwrap();
}
