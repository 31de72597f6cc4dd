//! Tests of a real agent with a stub NVML library that simulates its GPUs.

mod unknown;

use std::{
    fs::{self, Permissions},
    os::{
        fd::OwnedFd,
        unix::{fs::PermissionsExt as _, net::UnixListener},
    },
    path::{Path, PathBuf},
    process::Command,
};

use navarch::client::{
    CallOptions, Client,
    rpc::{GetNode, ListInstances},
};
use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions, Process, http},
    until,
};
use navarch_host::SystemSpawner;
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group, workloads::cli_output};

const NODE: &str = "rack-7";

/// Compiles the stub library into `folder` as `libnvidia-ml.so.1`.
fn compile(folder: &Path) {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/group/nvml/library.c");
    let library = folder.join("libnvidia-ml.so.1");
    let compiled = Command::new("cc")
        .args(["-std=gnu11", "-Wall", "-Werror", "-shared", "-fPIC", "-o"])
        .arg(&library)
        .arg(source)
        .output()
        .expect("a C compiler must be installed");
    assert!(compiled.status.success(), "{}", String::from_utf8_lossy(&compiled.stderr));
}

/// Starts an agent with the stub library. Returns the file that controls the GPUs' state, and the
/// process.
fn agent(group: &Group, program: &Path, (node_id, more): (&str, &[&str])) -> (PathBuf, Process) {
    let folder = group.directory().join("nvml");
    fs::create_dir_all(&folder).unwrap();
    compile(&folder);
    let gpus = folder.join("gpus");
    if !gpus.exists() {
        fs::write(&gpus, "").unwrap();
    }
    let (servers, state) =
        (group.addresses().join(","), folder.join("state").display().to_string());
    let own = ["agent", "--server", &servers, "--node-id", node_id, "--state-dir", &state];
    let arguments = [
        format!("LD_LIBRARY_PATH={}", folder.display()),
        format!("NAVARCH_TEST_GPUS={}", gpus.display()),
        program.display().to_string(),
    ];
    let rest = own.iter().chain(&["--kmsg", "none"]).chain(more).map(|text| (*text).to_owned());
    let arguments = arguments.into_iter().chain(rest).collect();
    let log = folder.join("agent.log");
    let mut agent = Process::new(node_id, Path::new("/usr/bin/env"), arguments, log);
    agent.start().unwrap();
    (gpus, agent)
}

async fn node(client: &Client, node_id: &str) -> Result<api::NodeInfo, String> {
    let request = api::GetNodeRequest { node_id: node_id.to_owned() };
    let answer = client.call::<GetNode>(request, &CallOptions::default()).await;
    answer.map_err(|error| error.to_string())?.message.node.ok_or_else(|| "none".to_owned())
}

#[tokio::test]
async fn agent_still_reports_gpu_errors_when_another_gpu_is_lost_or_has_no_metrics() {
    let turn = Turn::take().await;
    let options = group();
    let program = options.program.clone();
    let group = Group::start(&turn.host, options).await.unwrap();
    let client = group.client().unwrap();
    let (gpus, agent) = agent(&group, &program, (NODE, &[]));
    // The test waits for the first health check, which could otherwise find the lost GPU before the
    // XID arrives.
    let registered = until(&turn.host, "a healthy node", LIMIT, || async {
        let node = node(&client, NODE).await?;
        let is_healthy = node.health_status() == api::HealthStatus::Healthy;
        if is_healthy { Ok(node) } else { Err(format!("{:?}", node.health_status())) }
    });
    let registered = registered.await.unwrap();
    let memory: Vec<_> = registered.gpus.iter().map(|gpu| gpu.memory_total >> 30).collect();
    assert_eq!(memory, [80, 0, 80], "{}", agent.log_tail());

    // The driver reports GPU 2 as lost and then an XID on GPU 1.
    fs::write(&gpus, "lost 2\nxid 1 48\n").unwrap();
    for (gpu, fault) in [("GPU-test-1", "XID 48"), (NODE, "reports the GPU as lost")] {
        until(&turn.host, fault, LIMIT, || async {
            let history =
                cli_output(&group.addresses().join(","), &format!("gpu history {gpu}")).await;
            if history.contains(fault) { Ok(()) } else { Err(history) }
        })
        .await
        .unwrap();
    }

    fs::write(&gpus, "hot 1\nrecovery 0 1\n").unwrap();
    until(&turn.host, "the thermal and recovery action findings", LIMIT, || async {
        let explained =
            cli_output(&group.addresses().join(","), &format!("explain node {NODE}")).await;
        let is_reported =
            ["critical-temperature", "gpu-wants-repair"].map(|rule| explained.contains(rule));
        if is_reported == [true; 2] { Ok(()) } else { Err(explained) }
    })
    .await
    .unwrap();
}

/// Starts a group whose pool `lab` has one machine without an agent. Also returns a client, the
/// binary's path and the machine's ID.
async fn one_machine(turn: &Turn) -> (Group, Client, PathBuf, String) {
    one_machine_with(turn, &[], "").await
}

/// Like `one_machine`, with additional server settings and pool keys. `keys` must start with a
/// comma.
async fn one_machine_with(
    turn: &Turn,
    server: &[&str],
    keys: &str,
) -> (Group, Client, PathBuf, String) {
    let server = [&["heartbeat_interval: 1s", "autoscale_interval: 1s"], server].concat();
    let sections = "
providers:
  cloud: {type: http, url: \"http://{cloud}\"}
pools:
  lab: {provider: cloud, instance_type: gpu-3x, min_nodes: 0, max_nodes: 2KEYS}
";
    let server = server.iter().map(|line| (*line).to_owned()).collect();
    let fleet = FleetFile { server, sections: sections.replace("KEYS", keys) };
    let options = GroupOptions {
        fleet,
        cloud: Some(vec!["--gpu-count".to_owned(), "3".to_owned()]),
        ..group()
    };
    let program = options.program.clone();
    let group = Group::start(&turn.host, options).await.unwrap();
    let client = group.client().unwrap();
    // The simulated agent must not boot, because the test starts a real agent for the machine.
    http::put(
        &turn.host,
        &group.cloud_address(),
        "/v1/admin/cloud-fault",
        r#"{"kind": "never-boots"}"#,
        LIMIT,
    )
    .await
    .unwrap();
    let scaled = until(&turn.host, "the pool", LIMIT, || async {
        let scaled = cli_output(&group.addresses().join(","), "pool scale lab --nodes 1").await;
        if scaled.starts_with("0 ") { Ok(()) } else { Err(scaled) }
    });
    scaled.await.unwrap();
    let launched = until(&turn.host, "a machine", LIMIT, || machines(&client)).await.unwrap();
    let id = launched[0].clone();
    (group, client, program, id)
}

async fn machines(client: &Client) -> Result<Vec<String>, String> {
    let request = api::ListInstancesRequest::default();
    let answer = client.call::<ListInstances>(request, &CallOptions::default()).await;
    let instances = answer.map_err(|error| error.to_string())?.message.instances;
    let launched: Vec<_> = instances.into_iter().map(|one| one.provider_ref).collect();
    if launched.iter().any(|id| !id.is_empty()) {
        Ok(launched)
    } else {
        Err(format!("{launched:?}"))
    }
}

/// Emulates `navarch-repair.socket` with the real repair script and stubs for the tools that it
/// calls. The `nvidia-smi` stub writes a marker file unless the GPUs are open.
fn repair_socket(folder: &Path, gpus: &Path) -> PathBuf {
    let programs = folder.join("programs");
    fs::create_dir_all(&programs).unwrap();
    let reset = format!(
        "#!/bin/sh\n[ ! -e {0}.open ] || {{ echo 'GPU 0 is in use'; exit 1; }}\necho reset >>{0}.reset\n",
        gpus.display()
    );
    for (name, script) in [("nvidia-smi", reset.as_str()), ("systemctl", "#!/bin/sh\nexit 3\n")] {
        fs::write(programs.join(name), script).unwrap();
        fs::set_permissions(programs.join(name), Permissions::from_mode(0o755)).unwrap();
    }
    let (path, search) =
        (folder.join("repair.socket"), format!("{}:/usr/bin:/bin", programs.display()));
    let listener = UnixListener::bind(&path).unwrap();
    let serve = move || {
        for stream in listener.incoming().flatten() {
            let output = OwnedFd::from(stream.try_clone().unwrap());
            let script = concat!(env!("CARGO_MANIFEST_DIR"), "/deploy/systemd/navarch-repair");
            let mut command = Command::new(script);
            command.env("PATH", &search).stdin(OwnedFd::from(stream)).stdout(output);
            command.status().unwrap();
        }
    };
    SystemSpawner::current().thread("repair socket", Box::new(serve)).unwrap();
    path
}

#[tokio::test]
async fn agent_resets_gpus_once_idle_and_machine_is_not_replaced() {
    let turn = Turn::take().await;
    let (group, client, program, id) = one_machine(&turn).await;
    let folder = group.directory().join("nvml");
    let socket = repair_socket(&folder, &folder.join("gpus"));
    let allowed = format!("reset-gpu={}", socket.display());
    let more = ["--provider", "cloud", "--diagnostic", allowed.as_str()];
    let (gpus, agent) = agent(&group, &program, (&id, &more));
    until(&turn.host, "the node", LIMIT, || node(&client, &id)).await.unwrap();

    fs::write(&gpus, "busy 0 1\nxid 2 95\n").unwrap();
    until(&turn.host, "the wait for idle GPUs", LIMIT, || async {
        let node = node(&client, &id).await?;
        let waits = node.waits_for.contains("process") && !node.drained;
        if waits { Ok(()) } else { Err(format!("{node:?}")) }
    })
    .await
    .unwrap();
    let trace = folder.join("gpus.reset");
    assert!(!trace.exists(), "the reset must wait while a process uses the GPUs");

    fs::write(&gpus, "xid 2 95\n").unwrap();
    until(&turn.host, "the reset", LIMIT, || async {
        let node = node(&client, &id).await?;
        let is_back = trace.exists() && node.status() == api::NodeStatus::Active;
        if is_back { Ok(()) } else { Err(format!("{:?}: {}", node.status(), agent.log_tail())) }
    })
    .await
    .unwrap();
    assert_eq!(machines(&client).await.unwrap(), [id.as_str()], "no replacement must be launched");
    let history = cli_output(&group.addresses().join(","), "gpu history GPU-test-2").await;
    for expected in ["xid 95", "unhealthy", "repaired", "reset-gpu", &id] {
        assert!(history.contains(expected), "{expected}: {history}");
    }
}

/// A file in the test directory replaces the kernel's boot ID.
#[tokio::test]
async fn reboot_repair_runs_once_and_is_confirmed_by_the_restarted_agent() {
    let turn = Turn::take().await;
    let (group, client, program, id) = one_machine(&turn).await;
    let folder = group.directory().join("nvml");
    let proc_dir = folder.join("proc");
    let boot = proc_dir.join("sys/kernel/random/boot_id");
    fs::create_dir_all(boot.parent().unwrap()).unwrap();
    fs::write(&boot, "first\n").unwrap();
    let restarts = folder.join("restarts");
    let script = folder.join("reboot");
    fs::write(&script, format!("#!/bin/sh\necho >>{}\n", restarts.display())).unwrap();
    fs::set_permissions(&script, Permissions::from_mode(0o755)).unwrap();
    let allowed = format!("reboot={}", script.display());
    let proc_option = proc_dir.display().to_string();
    let more =
        ["--provider", "cloud", "--diagnostic", allowed.as_str(), "--proc-dir", &proc_option];
    let (gpus, mut agent) = agent(&group, &program, (&id, &more));
    until(&turn.host, "the node", LIMIT, || node(&client, &id)).await.unwrap();

    fs::write(&gpus, "xid 2 79\n").unwrap();
    until(&turn.host, "the restart", LIMIT, || async {
        if restarts.exists() { Ok(()) } else { Err(agent.log_tail()) }
    })
    .await
    .unwrap();
    agent.kill().await.unwrap();
    fs::write(&gpus, "").unwrap();
    fs::write(&boot, "second\n").unwrap();
    agent.start().unwrap();
    until(&turn.host, "the node back in service", LIMIT, || async {
        let node = node(&client, &id).await?;
        let is_active = node.status() == api::NodeStatus::Active;
        if is_active { Ok(()) } else { Err(format!("{:?}: {}", node.status(), agent.log_tail())) }
    })
    .await
    .unwrap();
    assert_eq!(fs::read_to_string(&restarts).unwrap().lines().count(), 1);
    assert_eq!(machines(&client).await.unwrap(), [id.as_str()], "no replacement must be launched");
    let commands =
        cli_output(&group.addresses().join(","), &format!("command list {id} --output json")).await;
    assert!(commands.contains("the machine has restarted, and 3 GPUs respond"), "{commands}");
}

#[tokio::test]
async fn failed_custom_health_check_triggers_a_gpu_reset_and_runs_again_to_verify_the_repair() {
    let turn = Turn::take().await;
    let keys = ", health: {auto_replace: true, release_after: 0s, custom_checks: {burn: {action: reset-gpu, interval: 1h}}}";
    let (group, client, program, id) = one_machine_with(&turn, &[], keys).await;
    let folder = group.directory().join("nvml");
    let socket = repair_socket(&folder, &folder.join("gpus"));
    let (trace, script) = (folder.join("gpus.reset"), folder.join("burn"));
    fs::write(&script, format!("#!/bin/sh\n[ -e {} ] || exit 2\n", trace.display())).unwrap();
    fs::set_permissions(&script, Permissions::from_mode(0o755)).unwrap();
    let (allowed, check) =
        (format!("reset-gpu={}", socket.display()), format!("burn={}", script.display()));
    let more = ["--provider", "cloud", "--diagnostic", &allowed, "--check", &check];
    let (_, agent) = agent(&group, &program, (&id, &more));
    // The timeout is longer than usual, because confirming a failed health check takes 30 seconds.
    until(&turn.host, "the node back in service", 3 * LIMIT, || async {
        let node = node(&client, &id).await?;
        let is_back = trace.exists() && node.status() == api::NodeStatus::Active;
        if is_back { Ok(()) } else { Err(format!("{:?}: {}", node.status(), agent.log_tail())) }
    })
    .await
    .unwrap();
    assert_eq!(machines(&client).await.unwrap(), [id.as_str()], "no replacement must be launched");
}
