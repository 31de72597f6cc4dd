//! Tests of repairs, rollouts and preflight checks against mock replicas.

use std::{
    fs,
    io::Write as _,
    path::PathBuf,
    process::Stdio,
    sync::{Arc, Mutex},
};

use navarch_agent::{
    AgentConfig, Diagnostic,
    gpu::{GpuError, GpuEvents, GpuSource, XidWatch},
};
use navarch_host::Clock;
use navarch_proto::api::{CommandResult, GpuInfo, GpuMetrics, NodeCommand, NodeCommandType};
use tempfile::TempDir;

use crate::{
    fake_replica::{MockReplica, Script},
    lifecycle::start,
};

/// Returns the configuration of an agent whose diagnostics only append their name to `ran`.
fn config(directory: &TempDir) -> AgentConfig {
    let path = |name: &str| directory.path().join(name);
    fs::create_dir_all(path("state")).unwrap();
    fs::write(path("log.sh"), format!("echo $1 >> {}", path("ran").display())).unwrap();
    let diagnostic = |name| {
        Diagnostic::parse(&format!("{name}=/bin/sh {} {name}", path("log.sh").display())).unwrap()
    };
    AgentConfig {
        diagnostics: ["reset-gpu", "reboot", "burn"].map(diagnostic).into(),
        state_dir: Some(path("state")),
        proc_dir: path("proc"),
        ..AgentConfig::new("n1")
    }
}

fn command(id: &str, parameters: &[(&str, &str)]) -> NodeCommand {
    NodeCommand {
        command_id: id.to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: parameters
            .iter()
            .map(|(key, value)| ((*key).into(), (*value).into()))
            .collect(),
        issued_at: None,
    }
}

/// Runs the commands. Returns the diagnostics that ran and the IDs of commands that could not run.
async fn execute(directory: &TempDir, commands: Vec<NodeCommand>) -> (String, Vec<String>) {
    let script = Script::new();
    let mock = MockReplica::start(&script);
    script.lock().commands = commands;
    let agent = start(&[&mock], config(directory), Clock::system());
    script.until("the acknowledgments", |state| state.commands.is_empty()).await;
    agent.end().await;
    let state = script.lock();
    for (id, result, _, error) in &state.acknowledged {
        let has_failed = *result == i32::from(CommandResult::Failed);
        assert_eq!(has_failed, state.could_not_run.contains(id), "{id}: {error}");
    }
    let ran = fs::read_to_string(directory.path().join("ran")).unwrap_or_default();
    (ran, state.could_not_run.clone())
}

#[tokio::test]
async fn agent_that_cannot_write_its_command_history_runs_a_repair_but_no_plain_diagnostic() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("state/commands.json.new")).unwrap();
    let commands =
        vec![command("c1", &[("name", "burn")]), command("c2", &[("name", "reset-gpu")])];
    assert_eq!(execute(&directory, commands).await, ("reset-gpu\n".into(), vec!["c1".into()]));
}

#[tokio::test]
async fn agent_that_cannot_save_commands_to_disk_skips_reboot_if_boot_id_is_unknown_or_new() {
    let directory = tempfile::tempdir().unwrap();
    fs::create_dir_all(directory.path().join("state/commands.json.new")).unwrap();
    let reboot = || vec![command("c1", &[("name", "reboot"), ("boot_id", "boot-1")])];
    assert_eq!(execute(&directory, reboot()).await, (String::new(), vec!["c1".into()]));
    let random = directory.path().join("proc/sys/kernel/random");
    fs::create_dir_all(&random).unwrap();
    fs::write(random.join("boot_id"), "boot-2").unwrap();
    assert_eq!(execute(&directory, reboot()).await, (String::new(), Vec::new()));
}

#[tokio::test]
async fn restarted_agent_reruns_an_interrupted_preflight_check_but_no_plain_diagnostic() {
    let directory = tempfile::tempdir().unwrap();
    let history = r#"[{"command_id":"c1","outcome":null},{"command_id":"c2","outcome":null}]"#;
    fs::write(config(&directory).state_dir.unwrap().join("commands.json"), history).unwrap();
    let preflight = command("c2", &[("name", "burn"), ("for", "preflight")]);
    let commands = vec![command("c1", &[("name", "burn")]), preflight];
    assert_eq!(execute(&directory, commands).await, ("burn\n".into(), vec!["c1".into()]));
}

#[tokio::test]
async fn agent_reports_health_checks_immediately_after_acknowledging_a_repair_command() {
    let (directory, script) = (tempfile::tempdir().unwrap(), Script::new());
    script.lock().check_interval = 3_600;
    let mock = MockReplica::start(&script);
    let agent = start(&[&mock], config(&directory), Clock::system());
    script.until("the first checks", |state| state.reports.len() == 1).await;
    script.lock().commands = vec![command("c1", &[("name", "reset-gpu")])];
    script.queued.notify_waiters();
    script.until("the next checks", |state| state.reports.len() == 2).await;
    agent.end().await;
    let state = script.lock();
    let last = |method| state.calls.iter().rposition(|call| call.method == method).unwrap();
    assert!(last("AckCommand") < last("ReportHealth"));
    assert_eq!(state.begun, ["c1"]);
}

#[tokio::test]
async fn agent_delays_a_repair_until_it_can_confirm_that_the_command_was_not_canceled() {
    let (directory, script) = (tempfile::tempdir().unwrap(), Script::new());
    script.lock().commands = vec![command("c1", &[("name", "reset-gpu")])];
    script.lock().polls_until_failure = Some(1);
    let mock = MockReplica::start(&script);
    let agent = start(&[&mock], config(&directory), Clock::system());
    script
        .until("a repeated check", |state| {
            state.calls.iter().filter(|call| call.method == "PollCommands").count() >= 3
        })
        .await;
    assert!(!directory.path().join("ran").exists());
    script.lock().polls_until_failure = None;
    script.until("the acknowledgment", |state| state.commands.is_empty()).await;
    assert!(directory.path().join("ran").exists());
    agent.end().await;
}

#[test]
fn repair_script_stops_nvidia_fabric_manager_during_a_gpu_reset() {
    // Shell functions mock `systemctl` and `nvidia-smi`. The invalid PATH ensures that the real
    // programs cannot run.
    let stubs = "PATH=/nonexistent; systemctl() { [ $1 = --quiet ] || echo \"$@\"; }; \
                 nvidia-smi() { echo reset; }; . \"$0\"";
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/systemd/navarch-repair");
    let mut shell = std::process::Command::new("bash");
    shell.args(["-c", stubs, script]).stdin(Stdio::piped()).stdout(Stdio::piped());
    let mut shell = shell.spawn().unwrap();
    shell.stdin.take().unwrap().write_all(b"reset-gpu\n").unwrap();
    let output = String::from_utf8(shell.wait_with_output().unwrap().stdout).unwrap();
    let expected = "stop dcgm-exporter, stop nvidia-dcgm, stop nvidia-fabricmanager, \
                    stop nvidia-persistenced, reset, start nvidia-persistenced, \
                    start nvidia-fabricmanager, start nvidia-dcgm, start dcgm-exporter, exit 0";
    assert_eq!(output.lines().collect::<Vec<_>>().join(", "), expected);
}

#[tokio::test]
async fn agent_with_corrupt_state_files_starts_but_skips_a_command_that_may_have_already_run() {
    for byte in [0, 0xff] {
        let directory = tempfile::tempdir().unwrap();
        let state = config(&directory).state_dir.unwrap();
        for name in ["commands.json", "events.queue", "owner.json", "secret", "secret.new"] {
            fs::write(state.join(name), [byte; 64]).unwrap();
        }
        let commands = ["c1", "c2"].map(|id| command(id, &[("name", "burn")])).to_vec();
        assert_eq!(execute(&directory, commands).await, ("burn\n".into(), vec!["c1".into()]));
    }
}

/// A GPU source that returns these process counts in turn. With `None`, the listing fails.
struct Processes {
    listings: Mutex<Vec<Option<u32>>>,
    /// The file that the program writes. Once it exists, no further listing is consumed.
    ran: PathBuf,
}

impl GpuSource for Processes {
    fn name(&self) -> &'static str {
        "processes"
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
        GpuEvents::default()
    }

    fn xid_watch(&self) -> XidWatch {
        XidWatch::Watching
    }

    fn processes(&self) -> Result<u32, GpuError> {
        if self.ran.exists() {
            return Ok(0);
        }
        let listing = self.listings.lock().unwrap().remove(0);
        listing.ok_or_else(|| GpuError("permission denied".to_owned()))
    }
}

/// Sends a rollout's program to a drained node whose process listings give these results in turn.
/// Asserts that the program runs only with the last one.
async fn assert_program_starts_with_last(listings: &[Option<u32>]) {
    let (directory, script) = (tempfile::tempdir().unwrap(), Script::new());
    let parameters =
        [("name", "burn"), ("for", "rollout"), ("drained", "true"), ("idle_seconds", "3600")];
    script.lock().commands = vec![command("c1", &parameters)];
    let mock = MockReplica::start(&script);
    let ran = directory.path().join("ran");
    let processes = Arc::new(Processes { listings: Mutex::new(listings.to_vec()), ran });
    let gpus = Arc::clone(&processes) as Arc<dyn GpuSource>;
    let agent = start(&[&mock], AgentConfig { gpus, ..config(&directory) }, Clock::system());
    script.until("the acknowledgment", |state| state.commands.is_empty()).await;
    assert_eq!(fs::read_to_string(&processes.ran).unwrap(), "burn\n");
    assert_eq!(*processes.listings.lock().unwrap(), [], "the program ran before these listings");
    agent.end().await;
}

#[tokio::test]
async fn rollout_program_starts_on_a_drained_node_whose_gpu_processes_cannot_be_listed() {
    assert_program_starts_with_last(&[None]).await;
}

#[tokio::test]
async fn rollout_program_keeps_waiting_if_a_listing_fails_after_a_gpu_process_was_seen() {
    assert_program_starts_with_last(&[Some(1), None, Some(0)]).await;
}
