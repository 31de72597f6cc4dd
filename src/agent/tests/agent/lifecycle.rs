//! Tests of the node agent against mock replicas.

use std::{sync::Arc, time::Duration};

use navarch_agent::{Agent, AgentConfig, AgentError, Diagnostic, client_options, gpu::FakeGpus};
use navarch_client::Client;
use navarch_host::{Clock, FakeClock, SystemSpawner};
use navarch_proto::api::{
    CommandResult, HealthEvent, HealthEventType, HealthStatus, NodeCommand, NodeCommandType,
};
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt as _};

use crate::fake_replica::{MockReplica, Script};

pub(crate) struct Running {
    stop: CancellationToken,
    task: JoinHandle<Result<(), AgentError>>,
}

impl Running {
    pub(crate) async fn end(self) {
        self.stop.cancel();
        let ended = Clock::system().timeout(Duration::from_secs(2), self.task).await;
        ended.expect("the agent did not stop within 2 s").unwrap().unwrap();
    }
}

pub(crate) fn start(mocks: &[&MockReplica], config: AgentConfig, clock: Clock) -> Running {
    start_with(mocks, config, clock, |agent| agent)
}

pub(crate) fn start_with(
    mocks: &[&MockReplica],
    config: AgentConfig,
    clock: Clock,
    configure: impl FnOnce(Agent) -> Agent,
) -> Running {
    let endpoints: Vec<_> = mocks.iter().map(|mock| mock.address.clone()).collect();
    let spawner = SystemSpawner::current();
    // The client uses the system clock, so that advancing the fake clock does not time out real
    // socket calls.
    let options = client_options(Clock::system(), Arc::clone(&spawner));
    let client = Client::new(&endpoints, options).unwrap();
    let stop = CancellationToken::new();
    let agent = configure(Agent::new(config, client, clock, spawner));
    let task = tokio::spawn(agent.run(stop.clone()));
    Running { stop, task }
}

fn command(id: &str, kind: NodeCommandType) -> NodeCommand {
    NodeCommand {
        command_id: id.to_owned(),
        r#type: kind.into(),
        parameters: [("name".to_owned(), "count".to_owned())].into(),
        issued_at: None,
    }
}

/// Returns a diagnostic that appends a line to a file on each run.
fn counting(directory: &tempfile::TempDir) -> (String, Diagnostic) {
    let script = directory.path().join("count.sh");
    let log = directory.path().join("count.log");
    let text = format!("echo ran >> {}\necho counted\n", log.display());
    std::fs::write(&script, text).unwrap();
    Diagnostic::parse(&format!("count=/bin/sh {}", script.display())).unwrap()
}

fn runs(directory: &tempfile::TempDir) -> usize {
    let log = std::fs::read_to_string(directory.path().join("count.log"));
    log.unwrap_or_default().lines().count()
}

#[tokio::test]
async fn agent_registers_and_sends_heartbeats_and_health_reports() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let gpus = Arc::new(FakeGpus::new("n1", 8));
    gpus.inject(HealthEvent {
        event_type: HealthEventType::Xid.into(),
        message: "XID 79".to_owned(),
        ..HealthEvent::default()
    });
    let config = AgentConfig {
        provider: "fake".to_owned(),
        pool: Some("training".to_owned()),
        labels: [("rack".to_owned(), "r7".to_owned())].into(),
        gpus,
        ..AgentConfig::new("n1")
    };
    let agent = start(&[&mock], config, Clock::system());
    script
        .until("a heartbeat and both reports", |state| {
            !state.heartbeats.is_empty() && state.reports.len() == 2
        })
        .await;
    agent.end().await;
    let state = script.lock();
    let registration = &state.registrations[0];
    assert_eq!(registration.gpus.len(), 8);
    let metadata = registration.metadata.as_ref().unwrap();
    assert_eq!(metadata.labels["pool"], "training");
    assert_eq!(metadata.labels["rack"], "r7");
    assert_eq!(metadata.internal_ip, "127.0.0.1");
    assert!(!metadata.hostname.is_empty() && !metadata.kernel_version.is_empty());
    let metrics = state.heartbeats[0].metrics.as_ref().unwrap();
    assert_eq!(metrics.gpu_metrics.len(), 8);
    assert!(metrics.memory_usage_percent > 0.0);
    let [events, report] = &*state.reports else { panic!("{:?}", state.reports) };
    let checks: Vec<_> = report.results.iter().map(|check| &*check.check_name).collect();
    assert_eq!(checks, ["boot", "nvml", "xid"]);
    assert!(report.results.iter().all(|check| check.status() == HealthStatus::Healthy));
    assert_eq!(events.events[0].message, "XID 79", "GPU events must be reported before the checks");
}

#[tokio::test(flavor = "current_thread")]
async fn agent_uses_heartbeat_interval_from_control_plane() {
    let script = Script::new();
    script.lock().heartbeat_interval = 10;
    let mock = MockReplica::start(&script);
    let fake = FakeClock::new(1_700_000_000_000);
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::fake(Arc::clone(&fake)));
    let heartbeats_seen = |count: usize| {
        let script = Arc::clone(&script);
        async move {
            script.until("the next heartbeat", |state| state.heartbeats.len() >= count).await;
            // Wait long enough for an unexpected extra heartbeat to arrive.
            Clock::system().sleep(Duration::from_millis(100)).await;
            assert_eq!(script.lock().heartbeats.len(), count);
        }
    };
    let seconds = Duration::from_secs;
    heartbeats_seen(1).await;
    // The second heartbeat follows after 50 to 100% of the interval. After that, there is one per
    // interval.
    fake.advance(seconds(10)).await;
    heartbeats_seen(2).await;
    for count in 3..6 {
        fake.advance(seconds(10)).await;
        heartbeats_seen(count).await;
    }
    script.lock().next_interval_ms = 60_000;
    fake.advance(seconds(10)).await;
    heartbeats_seen(6).await;
    fake.advance(seconds(49)).await;
    heartbeats_seen(6).await;
    fake.advance(seconds(11)).await;
    heartbeats_seen(7).await;
    agent.end().await;
}

#[tokio::test]
async fn agent_registers_again_exactly_once_when_control_plane_no_longer_knows_its_node() {
    let script = Script::new();
    script.lock().heartbeat_interval = 1;
    let mock = MockReplica::start(&script);
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    script.until("a heartbeat", |state| !state.heartbeats.is_empty()).await;
    script.until("the checks", |state| !state.reports.is_empty()).await;
    script.lock().nodes.clear();
    let heartbeats_seen = script.lock().heartbeats.len();
    script
        .until("a heartbeat after registering again", |state| {
            state.heartbeats.len() > heartbeats_seen
        })
        .await;
    script.until("checks after each registration", |state| state.reports.len() == 2).await;
    Clock::system().sleep(Duration::from_millis(1_200)).await;
    agent.end().await;
    assert_eq!(script.lock().registrations.len(), 2);
}

#[tokio::test]
async fn agent_exits_on_auth_error_and_retries_other_registration_errors() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let refused = Status::unauthenticated("wrong token");
    script.lock().errors.push_back((mock.address.clone(), refused));
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    let error = agent.task.await.unwrap().unwrap_err();
    assert!(error.to_string().contains("wrong token"), "{error}");
    let busy = Status::failed_precondition("the instance is terminating");
    script.lock().errors.push_back((mock.address.clone(), busy));
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    script.until("a registration", |state| !state.registrations.is_empty()).await;
    agent.end().await;
    let nameless = start(&[&mock], AgentConfig::new(""), Clock::system());
    assert!(matches!(nameless.task.await.unwrap(), Err(AgentError::NoNodeId)));
}

#[tokio::test(flavor = "current_thread")]
async fn agent_retries_a_rejected_registration_after_the_delay_that_the_server_specifies() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let details = ErrorDetails::with_retry_info(Some(Duration::ZERO));
    let refused = Status::with_error_details(Code::AlreadyExists, "unknown secret", details);
    script.lock().errors.push_back((mock.address.clone(), refused));
    // The fake clock never advances, so the agent registers only if it retries without a backoff.
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::fake(FakeClock::new(0)));
    script.until("a registration", |state| !state.registrations.is_empty()).await;
    agent.end().await;
}

#[tokio::test]
async fn redelivered_command_runs_once() {
    let directory = tempfile::tempdir().unwrap();
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().lose_acknowledgements = 1;
    script.lock().commands =
        vec![command("c1", NodeCommandType::RunDiagnostic), command("c2", NodeCommandType::Cordon)];
    let config =
        AgentConfig { diagnostics: [counting(&directory)].into(), ..AgentConfig::new("n1") };
    let agent = start(&[&mock], config, Clock::system());
    script.until("both acknowledged", |state| state.acknowledged.len() == 2).await;
    agent.end().await;
    assert_eq!(runs(&directory), 1);
    assert!(script.count("", "PollCommands") >= 2);
    let state = script.lock();
    let (id, result, output, _) = &state.acknowledged[0];
    assert_eq!((&**id, &**output), ("c1", "counted\n"));
    assert_eq!(*result, i32::from(CommandResult::Succeeded));
    let (id, result, _, error) = &state.acknowledged[1];
    assert_eq!((&**id, *result), ("c2", i32::from(CommandResult::Failed)));
    assert!(error.contains("control plane"), "{error}");
}

#[tokio::test]
async fn restarted_agent_sends_the_saved_command_result_without_rerunning_the_command() {
    let directory = tempfile::tempdir().unwrap();
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().commands = vec![command("c1", NodeCommandType::RunDiagnostic)];
    script.lock().lose_acknowledgements = usize::MAX;
    let config = AgentConfig {
        diagnostics: [counting(&directory)].into(),
        state_dir: Some(directory.path().join("state")),
        ..AgentConfig::new("n1")
    };
    let agent = start(&[&mock], config.clone(), Clock::system());
    script.until("an acknowledgement lost", |state| state.lose_acknowledgements < usize::MAX).await;
    agent.end().await;
    script.lock().lose_acknowledgements = 0;
    let agent = start(&[&mock], config, Clock::system());
    script.until("acknowledged", |state| state.acknowledged.len() == 1).await;
    agent.end().await;
    assert_eq!(runs(&directory), 1);
    assert_eq!(script.lock().acknowledged[0].2, "counted\n");
}

/// Permission to issue commands must not allow running arbitrary programs on nodes.
#[tokio::test]
async fn agent_rejects_diagnostics_that_are_not_configured() {
    let directory = tempfile::tempdir().unwrap();
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().commands = vec![command("c1", NodeCommandType::RunDiagnostic)];
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    script.until("refused", |state| state.acknowledged.len() == 1).await;
    agent.end().await;
    let (_, other) = counting(&directory);
    script.lock().commands = vec![command("c2", NodeCommandType::RunDiagnostic)];
    let config =
        AgentConfig { diagnostics: [("other".to_owned(), other)].into(), ..AgentConfig::new("n1") };
    let agent = start(&[&mock], config, Clock::system());
    script.until("refused", |state| state.acknowledged.len() == 2).await;
    agent.end().await;
    assert_eq!(runs(&directory), 0);
    let state = script.lock();
    assert!(state.acknowledged[0].3.contains("--diagnostic"));
    assert!(state.acknowledged[1].3.contains("other"));
    assert_eq!(state.could_not_run, ["c1", "c2"]);
}

#[tokio::test]
async fn terminate_command_is_acknowledged_and_stops_the_agent() {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    script.until("a heartbeat", |state| !state.heartbeats.is_empty()).await;
    script.lock().commands = vec![command("c1", NodeCommandType::Terminate)];
    script.queued.notify_waiters();
    let ended = Clock::system().timeout(Duration::from_secs(10), agent.task).await;
    ended.unwrap().unwrap().unwrap();
    assert!(!agent.stop.is_cancelled());
    assert_eq!(script.lock().acknowledged[0].1, i32::from(CommandResult::Succeeded));
}

#[tokio::test]
async fn heartbeats_fail_over_to_another_replica() {
    let script = Script::new();
    script.lock().heartbeat_interval = 1;
    let mut mocks: Vec<_> = (0..3).map(|_| MockReplica::start(&script)).collect();
    let agent = start(&mocks.iter().collect::<Vec<_>>(), AgentConfig::new("n1"), Clock::system());
    script.until("a heartbeat", |state| !state.heartbeats.is_empty()).await;
    let home = script.lock().calls[0].replica.clone();
    let index = mocks.iter().position(|mock| mock.address == home).unwrap();
    mocks.remove(index).kill();
    let heartbeats_seen = script.lock().heartbeats.len();
    script
        .until("heartbeats at another replica", |state| {
            state.heartbeats.len() >= heartbeats_seen + 2
        })
        .await;
    agent.end().await;
    assert_eq!(script.lock().registrations.len(), 1);
}

#[tokio::test]
async fn agent_restarts_its_long_poll_when_a_heartbeat_response_shows_a_pending_command() {
    let script = Script::new();
    script.lock().heartbeat_interval = 1;
    let mock = MockReplica::start(&script);
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::system());
    script.until("the second heartbeat", |state| state.heartbeats.len() >= 2).await;
    // Queue the command without waking the pending long poll, so that only a heartbeat reveals it.
    script.lock().commands.push(command("c1", NodeCommandType::RunDiagnostic));
    script.until("the acknowledgment", |state| !state.acknowledged.is_empty()).await;
    assert!(script.lock().heartbeats.len() < 15, "the poll ran until its timeout");
    agent.end().await;
}

#[tokio::test]
async fn agent_applies_a_new_health_check_interval_without_registering_again() {
    let script = Script::new();
    script.lock().check_interval = 3_600;
    let (mock, fake) = (MockReplica::start(&script), FakeClock::new(1_700_000_000_000));
    let agent = start(&[&mock], AgentConfig::new("n1"), Clock::fake(Arc::clone(&fake)));
    script.until("the first report", |state| !state.reports.is_empty()).await;
    script.lock().check_interval = 1;
    // An agent that kept the one-hour check interval would send at most six reports in this loop.
    for _ in 0..300 {
        if script.lock().reports.len() < 8 {
            fake.advance(Duration::from_secs(50)).await;
            Clock::system().sleep(Duration::from_millis(20)).await;
        }
    }
    script.until("eight reports", |state| state.reports.len() >= 8).await;
    agent.end().await;
    assert_eq!(script.lock().registrations.len(), 1);
}
