//! Runs the agent against a scripted `dcgmi` and mock replicas.

use std::{fs, os::unix::fs::PermissionsExt as _, path::PathBuf, sync::Arc, time::Duration};

use navarch_agent::{Agent, AgentConfig, Diagnostic, client_options, gpu::FakeGpus};
use navarch_client::Client;
use navarch_host::{Clock, SystemSpawner};
use navarch_proto::api::{NodeCommand, NodeCommandType};
use serde_json::json;
use tokio_util::sync::CancellationToken;

use crate::fake_replica::{MockReplica, Script, State};

const XID_94: &str = "Detected XID 94 for GPU 0";
const LINK_0: &str = "GPU 0's NvLink link 0 is currently down";
const LINK_1: &str = "GPU 0's NvLink link 1 is currently down";
const LOST: &str = "DCGM: NVLINK system: NVLinks that were up earlier are down: 1";

struct Machine {
    directory: tempfile::TempDir,
}

impl Machine {
    fn new() -> Self {
        let machine = Self { directory: tempfile::tempdir().unwrap() };
        let dcgmi = machine.path("dcgmi");
        fs::write(&dcgmi, "#!/bin/sh\ncat \"$(dirname \"$0\")/$1\"\n").unwrap();
        fs::set_permissions(dcgmi, fs::Permissions::from_mode(0o755)).unwrap();
        machine
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    /// Sets the NVLink states of GPU 0, and two error messages that DCGM reports for it.
    fn set(&self, states: &str, links: &[&str], xid: &str) {
        fs::write(self.path("nvlink"), format!("GPUs:\n    gpuId 0:\n        {states}\n")).unwrap();
        let systems = json!({
            "Internal error": {"value": "Failure", "overflow": [xid]},
            "NVLINK system": {"value": "Failure", "overflow": [links.join(", ")]},
        });
        let gpu = json!({"value": "Failure", "children": {"Errors": {"children": systems}}});
        // DCGM also reports an idle IMEX daemon, which the agent must not treat as a fault.
        let imex = json!({"NVLINK system": {"value": "Failure", "overflow": ["IMEX daemon status is -3"]}});
        let none = json!({"value": "Failure", "children": {"Errors": {"children": imex}}});
        let report =
            json!({"body": {"GPU": {"children": {"0": gpu}}, "None": {"children": {"0": none}}}});
        fs::write(self.path("health"), report.to_string()).unwrap();
    }

    /// Runs an agent until `scenario` ends.
    async fn run(&self, mock: &MockReplica, scenario: impl Future<Output = ()>) {
        let (clock, spawner) = (Clock::system(), SystemSpawner::current());
        let options = client_options(clock.clone(), Arc::clone(&spawner));
        let client = Client::new(std::slice::from_ref(&mock.address), options).unwrap();
        let config = AgentConfig {
            gpus: Arc::new(FakeGpus::new("n1", 1)),
            state_dir: Some(self.path("state")),
            diagnostics: [Diagnostic::parse("reset-gpu=/bin/true").unwrap()].into(),
            ..AgentConfig::new("n1")
        };
        let agent = Agent::new(config, client, clock, spawner).with_dcgm(self.path("dcgmi"));
        let stop = CancellationToken::new();
        let task = tokio::spawn(agent.run(stop.clone()));
        scenario.await;
        stop.cancel();
        task.await.unwrap().unwrap();
    }
}

fn messages(state: &State) -> Vec<&str> {
    let events = state.reports.iter().flat_map(|report| &report.events);
    events.map(|event| event.message.as_str()).collect()
}

#[tokio::test]
async fn ongoing_nvlink_failure_is_reported_again_after_a_repair_but_an_old_xid_is_not() {
    let (script, machine) = (Script::new(), Machine::new());
    let mock = MockReplica::start(&script);
    let events = |count| script.until("the events", move |state| messages(state).len() >= count);
    machine.set("D U", &[LINK_0], XID_94);
    machine.run(&mock, events(1)).await;
    // Periodic checks must not be reported between the repair and the next poll of DCGM.
    script.lock().check_interval = 1;
    machine.set("D D", &[LINK_0, LINK_1], XID_94);
    let repair = async {
        events(2).await;
        script.lock().commands.push(NodeCommand {
            command_id: "repair".to_owned(),
            r#type: NodeCommandType::RunDiagnostic.into(),
            parameters: [("name".to_owned(), "reset-gpu".to_owned())].into(),
            ..NodeCommand::default()
        });
        script.queued.notify_waiters();
        script.until("the repair", |state| !state.acknowledged.is_empty()).await;
        let before = script.lock().reports.len();
        // The agent polls again 30 s after the repair.
        Clock::system().sleep(Duration::from_secs(28)).await;
        script.until("the checks", |state| state.reports.len() >= before + 2).await;
        let state = script.lock();
        let (events, checks) = (&state.reports[before], &state.reports[before + 1]);
        assert_eq!((events.events.len(), checks.results.len()), (1, 3), "events must come first");
    };
    machine.run(&mock, repair).await;
    let state = script.lock();
    assert_eq!(messages(&state), [&format!("XID 94: reported by DCGM: {XID_94}"), LOST, LOST]);
    let events: Vec<_> = state.reports.iter().flat_map(|report| &report.events).collect();
    assert_eq!((&*events[0].metrics["xid_code"], &*events[0].gpu_uuid), ("94", "GPU-fake-n1-0"));
    assert_eq!(events[1].metrics["dcgm_health"], "failure");
}
