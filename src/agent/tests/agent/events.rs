//! Tests of health event delivery from the node agent to mock replicas.

use std::{
    collections::BTreeSet,
    fs, io,
    io::Write as _,
    path::Path,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::future::BoxFuture;
use navarch_agent::{
    Agent, AgentConfig, AgentError, client_options,
    gpu::{FakeGpus, GpuError, GpuEvents, GpuReading, GpuSource, XidWatch},
};
use navarch_client::Client;
use navarch_host::{Clock, Spawner, SystemSpawner, TaskHandle};
use navarch_proto::{
    api::{
        GpuInfo, GpuMetrics, HealthEvent, HealthEventType, HealthStatus, NodeCommand,
        NodeCommandType,
    },
    timestamp::from_unix_ms,
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::fake_replica::{MockReplica, Script, State};

struct Running {
    stop: CancellationToken,
    task: JoinHandle<Result<(), AgentError>>,
}

impl Running {
    fn start(mock: &MockReplica, config: AgentConfig) -> Self {
        Self::start_on(SystemSpawner::current(), mock, config)
    }

    fn start_on(spawner: Arc<dyn Spawner>, mock: &MockReplica, config: AgentConfig) -> Self {
        Self::start_towards(&mock.address, spawner, config)
    }

    fn start_towards(address: &str, spawner: Arc<dyn Spawner>, config: AgentConfig) -> Self {
        let clock = Clock::system();
        let options = client_options(clock.clone(), Arc::clone(&spawner));
        let client = Client::new(&[address.to_owned()], options).unwrap();
        let stop = CancellationToken::new();
        let task = tokio::spawn(Agent::new(config, client, clock, spawner).run(stop.clone()));
        Self { stop, task }
    }

    async fn end(self) {
        self.stop.cancel();
        self.task.await.unwrap().unwrap();
    }
}

fn xid(code: u32) -> HealthEvent {
    HealthEvent {
        event_type: HealthEventType::Xid.into(),
        message: format!("XID {code}"),
        metrics: [("xid_code".to_owned(), code.to_string())].into(),
        ..HealthEvent::default()
    }
}

fn with(gpus: &Arc<FakeGpus>, state: Option<&Path>) -> AgentConfig {
    let gpus = Arc::clone(gpus);
    let state_dir = state.map(Path::to_owned);
    AgentConfig { gpus, state_dir, ..AgentConfig::new("n1") }
}

fn reported_events(state: &State) -> Vec<&HealthEvent> {
    state.reports.iter().flat_map(|report| &report.events).collect()
}

fn messages(state: &State) -> BTreeSet<&str> {
    reported_events(state).into_iter().map(|event| event.message.as_str()).collect()
}

/// Waits until the agent's event queue file is not empty.
async fn until_persisted(state_dir: &Path) {
    let queue = state_dir.join("events.queue");
    let kept = async {
        while fs::metadata(&queue).map_or(0, |queue| queue.len()) == 0 {
            Clock::system().sleep(Duration::from_millis(5)).await;
        }
    };
    Clock::system().timeout(Duration::from_secs(20), kept).await.expect("written");
}

#[tokio::test]
async fn gpu_events_are_reported_before_the_next_check_interval() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&gpus, None));
    script.until("the checks", |state| state.reports.len() == 1).await;
    [79, 31, 31].into_iter().for_each(|code| gpus.inject(xid(code)));
    script.until("the events", |state| reported_events(state).len() == 3).await;
    agent.end().await;
    let state = script.lock();
    assert_eq!(state.reports.len(), 2, "the events must be sent in one batch");
    assert!(state.reports[1].results.is_empty());
    let ids: BTreeSet<_> =
        reported_events(&state).into_iter().map(|event| event.event_id.clone()).collect();
    assert_eq!(ids.len(), 3);
}

#[tokio::test]
async fn retried_health_report_keeps_its_events_and_request_id() {
    let script = Script::new();
    script.lock().heartbeat_interval = 1;
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&gpus, None));
    script.until("the checks", |state| state.reports.len() == 1).await;
    let before = script.count("", "ReportHealth");
    // Reports are refused until the node has registered again.
    script.lock().nodes.clear();
    gpus.inject(xid(79));
    let tries =
        |state: &State| state.calls.iter().filter(|call| call.method == "ReportHealth").count();
    script.until("a report attempt", |state| tries(state) > before).await;
    gpus.inject(xid(31));
    script.until("all events", |state| reported_events(state).len() == 2).await;
    agent.end().await;
    let state = script.lock();
    let reports = state.calls.iter().filter(|call| call.method == "ReportHealth").skip(before);
    // Keep only event reports. Reports of check results have another request ID prefix.
    let ids = reports.map(|call| call.text("navarch-request-id"));
    let ids: Vec<_> = ids.filter(|id| id.starts_with("health-")).collect();
    assert!(ids.len() > 2, "{ids:?}");
    let distinct: BTreeSet<_> = ids.iter().collect();
    // The first batch is retried until it is acknowledged, and only then is the second event sent.
    assert_eq!(distinct.len(), 2, "{ids:?}");
    assert!(ids.is_sorted_by_key(|id| **id != *ids[0]), "{ids:?}");
}

#[tokio::test]
async fn events_survive_control_plane_outage_and_agent_restart() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().join("state");
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&gpus, Some(&state_dir)));
    script.until("the checks", |state| state.reports.len() == 1).await;
    let address = mock.kill();
    gpus.inject(xid(79));
    gpus.inject(xid(48));
    until_persisted(&state_dir).await;
    agent.end().await;
    let mock = MockReplica::start_at(address, &script, None);
    let agent = Running::start(&mock, with(&gpus, Some(&state_dir)));
    script.until("the events", |state| messages(state).len() == 2).await;
    agent.end().await;
    assert_eq!(reported_events(&script.lock()).len(), 2);
}

#[tokio::test]
async fn new_xids_in_the_kernel_log_are_reported() {
    let directory = tempfile::tempdir().unwrap();
    let log = directory.path().join("kmsg");
    fs::write(&log, "3,1,1,-;NVRM: Xid (PCI:0000:04:00): 79, an old story\n").unwrap();
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let config = AgentConfig { kernel_log: Some(log.clone()), ..with(&gpus, None) };
    let agent = Running::start(&mock, config);
    let watched = |state: &State| {
        let results = state.reports.iter().flat_map(|report| &report.results);
        results.filter(|check| check.check_name == "xid").count() > 0
    };
    script.until("the checks", watched).await;
    script.until("the earlier XID", |state| !reported_events(state).is_empty()).await;
    let line = "3,2,2,-;NVRM: Xid (PCI:0000:04:00): 94, pid=7, name=job, Contained: SM (0x1)\n";
    fs::OpenOptions::new().append(true).open(&log).unwrap().write_all(line.as_bytes()).unwrap();
    script.until("the XID", |state| reported_events(state).len() > 1).await;
    agent.end().await;
    let state = script.lock();
    let [earlier, event] = reported_events(&state)[..] else { panic!("too many events") };
    assert_eq!([&earlier.metrics["xid_code"], &earlier.metrics["earlier"]], ["79", "true"]);
    assert!(!event.metrics.contains_key("earlier"));
    assert_eq!((event.gpu_index, &*event.gpu_uuid), (3, "GPU-fake-n1-3"));
    assert_eq!(event.metrics["xid_code"], "94");
    let checks = state.reports.iter().flat_map(|report| &report.results);
    let statuses: BTreeSet<_> = checks.map(|check| check.status).collect();
    assert_eq!(statuses, [i32::from(HealthStatus::Healthy)].into());
}

/// The control plane deduplicates a retried batch by its request ID, so check results sent with it
/// would be dropped.
#[tokio::test]
async fn health_check_results_are_not_attached_to_an_event_batch_that_is_being_retried() {
    let script = Script::new();
    script.lock().check_interval = 1;
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&gpus, None));
    script.until("the checks", |state| !state.reports.is_empty()).await;
    // The next six reports take effect but their responses are lost, so the agent retries the batch
    // across several check intervals.
    script.lock().lose_reports = 6;
    gpus.inject(xid(79));
    let checks = |state: &State| {
        let results = state.reports.iter().map(|report| report.results.len());
        results.filter(|results| *results > 0).count()
    };
    script.until("the event", |state| !reported_events(state).is_empty()).await;
    let before = checks(&script.lock());
    script.until("fresh checks", |state| state.lose_reports == 0 && checks(state) > before).await;
    agent.end().await;
    let state = script.lock();
    assert_eq!(reported_events(&state).len(), 1);
    let repeated: Vec<_> =
        state.duplicate_reports.iter().filter(|one| !one.events.is_empty()).collect();
    assert!(!repeated.is_empty(), "the batch was repeated");
    assert!(repeated.iter().all(|report| report.results.is_empty()), "{repeated:?}");
}

/// A GPU source that reports only ECC error counters.
struct Counting(Mutex<(u64, u64)>);

impl GpuSource for Counting {
    fn name(&self) -> &'static str {
        "counting"
    }

    fn may_block(&self) -> bool {
        false
    }

    fn describe(&self) -> Result<Vec<GpuInfo>, GpuError> {
        Ok(vec![GpuInfo { uuid: "GPU-0".to_owned(), ..GpuInfo::default() }])
    }

    fn sample(&self) -> Result<Vec<GpuMetrics>, GpuError> {
        Ok(vec![GpuMetrics::default()])
    }

    fn take_news(&self) -> GpuEvents {
        let (corrected, uncorrected) = *self.0.lock().unwrap();
        let reading = GpuReading {
            gpu_uuid: "GPU-0".to_owned(),
            corrected: Some(corrected),
            uncorrected: Some(uncorrected),
            ..GpuReading::default()
        };
        GpuEvents { readings: vec![reading], ..GpuEvents::default() }
    }

    fn xid_watch(&self) -> XidWatch {
        XidWatch::Watching
    }
}

#[tokio::test]
async fn ecc_errors_while_agent_was_stopped_are_reported_once() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().join("state");
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(Counting(Mutex::new((700, 2))));
    let config = || {
        let (gpus, state_dir) = (Arc::clone(&gpus) as Arc<dyn GpuSource>, Some(state_dir.clone()));
        AgentConfig { gpus, state_dir, ..AgentConfig::new("n1") }
    };
    let metric_count =
        |state: &State| reported_events(state).iter().map(|one| one.metrics.len()).sum::<usize>();
    // The agent sends any ECC events within about a second of its first health reports, so a short
    // wait is enough to detect unexpected events.
    for (errors, expected) in [
        ((700, 2), &[("earlier", "true"), ("ecc_dbe_count", "2")][..]),
        ((712, 3), &[("ecc_dbe_count", "1"), ("ecc_sbe_count", "12")][..]),
        ((712, 3), &[][..]),
        // Lower counters simulate a driver reload.
        ((5, 0), &[("ecc_sbe_count", "5")][..]),
    ] {
        script.lock().reports.clear();
        *gpus.0.lock().unwrap() = errors;
        let agent = Running::start(&mock, config());
        script
            .until("the checks", |state| state.reports.iter().any(|one| !one.results.is_empty()))
            .await;
        script.until("the events", |state| metric_count(state) >= expected.len()).await;
        agent.end().await;
        let state = script.lock();
        let metrics = reported_events(&state).into_iter().flat_map(|event| &event.metrics);
        let mut metrics: Vec<_> = metrics.map(|(name, value)| (&**name, &**value)).collect();
        metrics.sort_unstable();
        assert_eq!(metrics, expected, "{errors:?}");
    }
}

#[tokio::test]
async fn events_are_persisted_before_the_node_is_registered() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().join("state");
    let script = Script::new();
    let address = MockReplica::start(&script).kill();
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let config = with(&gpus, Some(&state_dir));
    let agent = Running::start_towards(&address.to_string(), SystemSpawner::current(), config);
    gpus.inject(xid(79));
    until_persisted(&state_dir).await;
    agent.end().await;
    let mock = MockReplica::start_at(address, &script, None);
    let fresh = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&fresh, Some(&state_dir)));
    script.until("the event", |state| messages(state).len() == 1).await;
    agent.end().await;
}

#[tokio::test]
async fn events_observed_during_agent_shutdown_are_persisted() {
    let directory = tempfile::tempdir().unwrap();
    let state_dir = directory.path().join("state");
    let script = Script::new();
    let mock = MockReplica::start(&script);
    for code in 1..=5 {
        let gpus = Arc::new(FakeGpus::new("n1", 8));
        let agent = Running::start(&mock, with(&gpus, Some(&state_dir)));
        let seen = usize::try_from(code).unwrap();
        script.until("an agent", |state| state.registrations.len() == seen).await;
        gpus.inject(xid(code));
        agent.end().await;
    }
    let none = Arc::new(FakeGpus::new("n1", 8));
    let agent = Running::start(&mock, with(&none, Some(&state_dir)));
    script.until("all events", |state| messages(state).len() == 5).await;
    agent.end().await;
}

/// A spawner that never starts the thread that persists health events.
struct NoEventThread(Arc<dyn Spawner>);

impl Spawner for NoEventThread {
    fn spawn_boxed(&self, name: &'static str, task: BoxFuture<'static, ()>) -> TaskHandle {
        self.0.spawn_boxed(name, task)
    }

    fn thread(&self, name: &str, body: Box<dyn FnOnce() + Send>) -> io::Result<()> {
        match name {
            "health events" => Ok(()),
            _ => self.0.thread(name, body),
        }
    }

    fn runtime(&self, name: &str) -> io::Result<Arc<dyn Spawner>> {
        self.0.runtime(name)
    }
}

#[tokio::test]
async fn agent_exits_with_error_when_it_cannot_persist_events() {
    let directory = tempfile::tempdir().unwrap();
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    let spawner = Arc::new(NoEventThread(SystemSpawner::current()));
    let agent =
        Running::start_on(spawner, &mock, with(&gpus, Some(&directory.path().join("state"))));
    let ended = Clock::system().timeout(Duration::from_secs(20), agent.task).await;
    let error = ended.expect("the agent must exit").unwrap().unwrap_err();
    assert!(matches!(error, AgentError::EventsNotKept), "{error}");
}

#[tokio::test]
async fn xid_that_occurred_after_a_reboot_is_resent_once_the_reboot_command_is_acknowledged() {
    let proc_dir = tempfile::tempdir().unwrap();
    let random = proc_dir.path().join("sys/kernel/random");
    fs::create_dir_all(&random).unwrap();
    fs::write(random.join("boot_id"), "boot-2").unwrap();
    fs::write(proc_dir.path().join("uptime"), "600.00 0.00").unwrap();
    let (script, gpus) = (Script::new(), Arc::new(FakeGpus::new("n1", 1)));
    let mock = MockReplica::start(&script);
    let config = AgentConfig { proc_dir: proc_dir.path().to_owned(), ..with(&gpus, None) };
    let agent = Running::start(&mock, config);
    for (code, age_ms) in [(48, 900_000), (79, 300_000)] {
        let timestamp = Some(from_unix_ms(Clock::system().wall_ms() - age_ms));
        gpus.inject(HealthEvent { timestamp, ..xid(code) });
    }
    script.until("the XIDs", |state| reported_events(state).len() == 2).await;
    let parameters = [("name", "reboot"), ("boot_id", "boot-1")];
    script.lock().commands.push(NodeCommand {
        command_id: "reboot".to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        ..NodeCommand::default()
    });
    script.queued.notify_waiters();
    script.until("the repeated XID", |state| reported_events(state).len() > 2).await;
    agent.end().await;
    let state = script.lock();
    let reported: Vec<_> = reported_events(&state).iter().map(|one| &*one.message).collect();
    assert_eq!((reported, state.acknowledged.len()), (vec!["XID 48", "XID 79", "XID 79"], 1));
}
