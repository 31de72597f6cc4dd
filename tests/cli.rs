//! End-to-end tests of the binary that need no running group: exit codes, output streams and
//! process cleanup.

use std::{
    fs,
    io::{BufRead as _, BufReader, Read as _},
    net::TcpListener,
    path::Path,
    process::{Child, Command, Output, Stdio},
    time::Duration,
};

use navarch_host::Clock;
use rustix::process::{Pid, Signal, kill_process};

/// Builds a command for the `navarch` binary, isolated from the user's environment and context
/// file.
fn navarch(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command
        .args(arguments)
        .env_remove("NAVARCH_SERVER")
        .env_remove("NAVARCH_AUTH_TOKEN")
        .env_remove("NAVARCH_CONTEXT")
        .env_remove("NAVARCH_AGENT_TOKEN")
        .env_remove("RUST_LOG")
        .env("XDG_CONFIG_HOME", "/nonexistent");
    command
}

fn run(arguments: &[&str]) -> Output {
    navarch(arguments).output().unwrap()
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.to_vec()).unwrap()
}

#[test]
fn exit_codes_and_output_streams_match_cli_contract() {
    let directory = tempfile::tempdir().unwrap();
    let wrong = directory.path().join("wrong.yaml");
    fs::write(&wrong, "server:\n  adress: \":1\"\n").unwrap();
    let wrong = wrong.to_str().unwrap();
    let unreachable_server = ["-s", "127.0.0.1:1", "--timeout", "1s"];
    let table: [(&[&str], i32, &str); 9] = [
        (&["version"], 0, ""),
        (
            &["-s", "r1:50051", "r2:50051", "list"],
            2,
            "several replicas, separate them with commas in one value",
        ),
        (&["lst"], 2, "lst"),
        (&["get"], 2, "NODE_ID"),
        (&["config", "validate", wrong], 2, "did you mean `address`"),
        (&["config", "validate", "/nonexistent.yaml"], 2, "/nonexistent.yaml"),
        (&["server", "--config", wrong], 2, "wrong.yaml:2:3"),
        (&["dev", "--data-dir", "/nonexistent/x", "--replicas", "0"], 2, "--replicas 0"),
        (
            &[
                "list",
                unreachable_server[0],
                unreachable_server[1],
                unreachable_server[2],
                unreachable_server[3],
            ],
            4,
            "127.0.0.1:1",
        ),
    ];
    for (arguments, code, expected) in table {
        let output = run(arguments);
        let errors = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {errors}");
        assert!(errors.contains(expected), "{arguments:?}: {errors}");
        assert_eq!(output.stdout.is_empty(), code != 0, "{arguments:?}");
        assert!(!errors.contains('\u{1b}'), "{arguments:?}: {errors}");
    }
}

#[test]
fn example_configs_and_built_in_scenarios_pass_validation() {
    let directory = tempfile::tempdir().unwrap();
    let keep = |name: &str, printed: Output| {
        assert!(printed.status.success(), "{name}: {}", text(&printed.stderr));
        let file = directory.path().join(name);
        fs::write(&file, printed.stdout).unwrap();
        file.to_str().unwrap().to_owned()
    };
    for name in ["two-pools", "replica", "reference"] {
        let file = keep(name, run(&["config", "example", name]));
        let checked = run(&["config", "validate", &file]);
        assert!(checked.status.success(), "{name}: {}", text(&checked.stderr));
    }
    let shipped = text(&run(&["sim", "list", "-o", "name"]).stdout);
    assert!(shipped.lines().count() > 5, "{shipped}");
    for name in shipped.lines() {
        let file = keep(name, run(&["sim", "show", name]));
        let checked = run(&["sim", "validate", &file]);
        assert!(checked.status.success(), "{name}: {}", text(&checked.stderr));
    }
}

#[test]
fn config_validate_warns_about_pools_that_cannot_launch_or_scale() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("fleet.yaml");
    let text = "
cluster: {replica: r1, tls: {ca: gone/ca.pem, cert: gone/r1.pem, key: gone/r1-key.pem}}
providers: {racks: {type: http, url: 'http://127.0.0.1:1'}, l: {type: lambda, api_key_env: KEY}}
pools:
  near: {provider: racks, instance_type: h100-8x, max_nodes: 2, autoscaling: {type: reactive, scale_up_at: 0.8, scale_down_at: 0.2}}
  far: {provider: l, instance_type: h200-8x, max_nodes: 2}
";
    fs::write(&file, text).unwrap();
    let checked = run(&["config", "validate", "--online", file.to_str().unwrap()]);
    let printed = text_of(&checked);
    assert!(checked.status.success(), "{printed}");
    for part in [
        "pools.near.autoscaling.scale_up_at: 0.8 is less than 1 %: utilization is in percent; did you mean 80?",
        "pools.far: no instances can be launched: lambda has no equivalent of instance type \"h200-8x\"",
        "providers.racks: cannot reach the provider",
        "gone/ca.pem does not exist on this machine",
    ] {
        assert!(printed.contains(part), "{part} is missing in\n{printed}");
    }
}

#[test]
fn config_validate_refuses_a_cost_budget_that_holds_without_a_price() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("fleet.yaml");
    let text = "
providers: {c: {type: aws, region: us-east-1}}
pools: {p: {provider: c, instance_type: l4-1x, max_nodes: 2, budget: {dollars_a_month: 9, then: hold}}}
";
    fs::write(&file, text).unwrap();
    let checked = run(&["config", "validate", file.to_str().unwrap()]);
    let printed = text_of(&checked);
    assert!(checked.status.code() == Some(2) && printed.contains("needs a price"), "{printed}");
}

fn text_of(output: &Output) -> String {
    text(&[output.stdout.clone(), output.stderr.clone()].concat())
}

#[test]
fn unknown_cli_context_fails_only_commands_that_contact_the_server() {
    let run = |arguments: &[&str]| {
        let output = navarch(arguments).env("NAVARCH_CONTEXT", "home").output().unwrap();
        (output.status.code(), text(&output.stderr))
    };
    assert_eq!(run(&["version"]).0, Some(0));
    assert_eq!(run(&["context", "list"]).0, Some(0));
    assert!(run(&["server", "--config", "/nonexistent.yaml"]).1.contains("/nonexistent.yaml"));
    let (code, stderr_text) = run(&["list"]);
    assert!(code == Some(2) && stderr_text.contains("no context home"), "{code:?}: {stderr_text}");
}

#[test]
fn cli_context_file_is_read_only_when_a_command_contacts_the_server() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("navarch").join("context.yaml");
    fs::create_dir(file.parent().unwrap()).unwrap();
    fs::write(&file, "server: 127.0.0.1:2\ntimeout: 1s\n").unwrap();
    let run = |arguments: &[&str]| {
        let output = navarch(arguments).env("XDG_CONFIG_HOME", directory.path()).output().unwrap();
        (output.status.code(), text(&output.stderr))
    };
    let (code, errors) = run(&["list"]);
    assert!(code == Some(4) && errors.contains("127.0.0.1:2"), "{errors}");
    let (code, errors) = run(&["list", "-s", "127.0.0.1:1"]);
    assert!(code == Some(4) && !errors.contains("127.0.0.1:2"), "{errors}");
    fs::write(&file, "servers: 127.0.0.1:2\n").unwrap();
    let (code, errors) = run(&["list"]);
    assert!(code == Some(2) && errors.contains("servers"), "{errors}");
    assert_eq!(run(&["version"]).0, Some(0));
}

/// `navarch completion bash | head -1` must not panic or report an error.
#[test]
fn closed_stdout_exits_with_code_0_and_no_error() {
    let mut child = navarch(&["completion", "bash"])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    drop(child.stdout.take());
    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(0));
    assert_eq!(text(&output.stderr), "");
}

#[test]
fn version_and_config_validate_support_json_output() {
    let output = run(&["version", "-o", "json"]);
    let value: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(value["version"], env!("CARGO_PKG_VERSION"));
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("fleet.yaml");
    fs::write(&file, navarch_config::dev_file(3)).unwrap();
    let output = run(&["config", "validate", file.to_str().unwrap(), "-o", "json"]);
    let value: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!((&value["valid"], &value["pools"]), (&true.into(), &1.into()));
}

#[test]
fn man_pages_command_writes_manual_pages_and_fails_on_an_invalid_directory() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("share/man1");
    let output = run(&["man-pages", pages.to_str().unwrap(), "-o", "name"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert_eq!(text(&output.stdout).trim_end(), pages.to_str().unwrap());
    for (page, expected) in [("navarch", "man\\-pages"), ("navarch-pool-scale", "\\-\\-nodes")] {
        let written = fs::read_to_string(pages.join(format!("{page}.1"))).unwrap();
        assert!(written.contains(expected), "{page}: {written}");
    }
    let output = run(&["man-pages", "/dev/null/x"]);
    assert_eq!(output.status.code(), Some(1));
    assert!(text(&output.stderr).contains("/dev/null/x"));
}

#[test]
fn help_groups_commands_by_task_with_developer_tools_last_at_any_terminal_width() {
    for columns in ["20", "80", "200"] {
        for arguments in [&["--help"][..], &["-h"], &["help"], &[]] {
            let output = navarch(arguments).env_clear().env("COLUMNS", columns).output().unwrap();
            let (code, help) =
                if arguments.is_empty() { (2, output.stderr) } else { (0, output.stdout) };
            assert_eq!(output.status.code(), Some(code));
            let help = text(&help);
            let (heading, last) = help.rsplit_once(" commands:\n").unwrap();
            assert!(heading.ends_with("\nDeveloper"), "{help}");
            let (last, options) = last.split_once("\nOptions:\n").unwrap();
            let entries = last.lines().filter(|line| !line.starts_with("   "));
            let names: Vec<_> = entries.filter_map(|line| line.split_whitespace().next()).collect();
            assert_eq!(names, ["sim", "bench", "fake-cloud", "openapi"], "{help}");
            assert!(options.contains("--server") && !help.contains('\u{1b}'), "{help}");
        }
    }
}

/// Returns whether the process exists and is not a zombie.
fn is_running(pid: u32) -> bool {
    let status = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    let state = status.rsplit(')').next().unwrap_or_default().trim_start().chars().next();
    state.is_some_and(|state| state != 'Z' && state != 'X')
}

async fn within(limit: Duration, what: &str, condition: impl Fn() -> bool) {
    let clock = Clock::system();
    let end = clock.now() + limit;
    while !condition() {
        assert!(clock.now() < end, "{what} did not happen within {limit:?}");
        clock.sleep(Duration::from_millis(20)).await;
    }
}

#[tokio::test]
async fn exit_with_parent_flag_stops_the_process_when_stdin_closes() {
    let directory = tempfile::tempdir().unwrap();
    let ledger = directory.path().join("ledger");
    let arguments = ["fake-cloud", "--listen", "127.0.0.1:0", "--exit-with-parent", "--ledger"];
    let mut child = navarch(&arguments)
        .arg(&ledger)
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    within(Duration::from_secs(10), "the ledger's creation", || ledger.exists()).await;
    assert!(child.try_wait().unwrap().is_none());
    drop(child.stdin.take());
    let pid = child.id();
    within(Duration::from_secs(10), "the process's exit", || !is_running(pid)).await;
    assert_eq!(child.wait().unwrap().code(), Some(0));
}

#[tokio::test]
async fn replica_whose_start_hangs_exits_on_sigterm() {
    let (directory, port) = (tempfile::tempdir().unwrap(), free_port());
    let path = |name: &str| directory.path().join(name);
    // A read of a pipe with an idle writer never ends, like one from a hung mount.
    assert!(Command::new("mkfifo").arg(path("pipe")).status().unwrap().success());
    let _writer = fs::File::options().read(true).write(true).open(path("pipe")).unwrap();
    let pipe = path("pipe").display().to_string();
    let config = format!(
        "server: {{address: '127.0.0.1:{port}', tls: {{cert: {pipe}, key: {pipe}}}}}\n\
         cluster: {{replica: r1, peer_address: '127.0.0.1:{}', data_dir: {}}}",
        port + 1,
        path("data").display()
    );
    fs::write(path("replica.yaml"), config).unwrap();
    let mut command = navarch(&["server", "--bootstrap", "--config"]);
    let mut child = command.arg(path("replica.yaml")).stderr(Stdio::null()).spawn().unwrap();
    let pid = child.id();
    let is_reading = || {
        let files = fs::read_dir(format!("/proc/{pid}/fd")).unwrap().flatten();
        files.filter_map(|file| fs::read_link(file.path()).ok()).any(|file| file == path("pipe"))
    };
    within(Duration::from_secs(60), "the read of the certificate", is_reading).await;
    kill_process(Pid::from_child(&child), Signal::TERM).unwrap();
    within(Duration::from_secs(60), "the process's exit", || !is_running(pid)).await;
    assert_eq!(child.wait().unwrap().code(), Some(1));
}

/// Reserves the ports of a three-replica dev group, and returns the first.
fn free_port() -> u16 {
    navarch_chaos::proc::free_base_port(&[0, 1, 2, 50, 100, 101, 102]).unwrap()
}

/// Starts `navarch dev` in `directory` with piped stdout and stderr.
fn dev(directory: &Path, port: u16, more: &[&str]) -> Child {
    navarch(&["dev", "--port", &port.to_string(), "--data-dir"])
        .arg(directory)
        .args(more)
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap()
}

/// Extracts the process ID from a line such as `r2 started (pid 123)`.
fn started(line: &str) -> Option<u32> {
    let (_, rest) = line.split_once(" started (pid ")?;
    rest.strip_suffix(')')?.parse().ok()
}

/// Reads stdout until `count` processes have started, and returns their IDs.
fn processes(child: &mut Child, count: usize) -> Vec<u32> {
    let mut lines = BufReader::new(child.stdout.as_mut().unwrap()).lines();
    let mut found = Vec::new();
    while found.len() < count {
        let line = lines.next().expect("dev exited early").unwrap();
        found.extend(started(&line));
    }
    found
}

#[test]
fn dev_command_reports_a_port_in_use_before_starting_any_process() {
    let directory = tempfile::tempdir().unwrap();
    let port = free_port();
    let _taken = TcpListener::bind(("127.0.0.1", port + 101)).unwrap();
    let output = dev(&directory.path().join("group"), port, &[]).wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    let errors = text(&output.stderr);
    assert!(
        errors.contains(&format!("port {}", port + 101)) && errors.contains("--port"),
        "{errors}"
    );
    assert!(!directory.path().join("group").exists());
}

#[tokio::test]
async fn dev_command_stops_all_child_processes_when_its_time_limit_expires() {
    let directory = tempfile::tempdir().unwrap();
    let mut child = dev(directory.path(), free_port(), &["--exit-after", "2s"]);
    let pids = processes(&mut child, 4);
    assert!(directory.path().join("r2.yaml").exists());
    let mut rest = String::new();
    child.stdout.as_mut().unwrap().read_to_string(&mut rest).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(0), "{rest}");
    assert!(rest.ends_with("stopped; nothing is left running\n"), "{rest}");
    assert!(pids.into_iter().all(|pid| !is_running(pid)));
}

#[tokio::test]
async fn killing_the_dev_command_stops_all_its_child_processes() {
    let directory = tempfile::tempdir().unwrap();
    let mut child = dev(directory.path(), free_port(), &[]);
    let pids = processes(&mut child, 4);
    child.kill().unwrap();
    child.wait().unwrap();
    within(Duration::from_secs(20), "the exit of all child processes", || {
        pids.iter().all(|pid| !is_running(*pid))
    })
    .await;
}

#[test]
fn controller_benchmark_reports_timings_without_running_replicas() {
    let arguments = ["bench", "controllers", "--nodes", "60", "--pools", "10", "--passes", "2"];
    let result = run(&[&arguments[..], &["-o", "json"]].concat());
    assert!(result.status.success(), "{}", text(&result.stderr));
    let result: serde_json::Value = serde_json::from_slice(&result.stdout).unwrap();
    assert_eq!((result["nodes"].as_u64(), result["pools"].as_u64()), (Some(60), Some(10)));
    let passes = result["passes"].as_array().unwrap();
    assert_eq!(passes[0]["controller"], "all");
    let names: Vec<_> = passes.iter().filter_map(|pass| pass["controller"].as_str()).collect();
    for name in ["autoscaler", "provisioner", "lost-nodes", "operations", "orphans", "digest"] {
        assert!(names.contains(&name), "{names:?}");
    }
    assert!(passes.iter().all(|pass| pass["cpu_ms"].as_f64() > Some(0.0)), "{passes:?}");
}

#[test]
fn policy_validate_and_policy_test_commands_work_without_a_server() {
    let directory = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        let path = directory.path().join(name);
        fs::write(&path, text).unwrap();
        path.to_str().unwrap().to_owned()
    };
    let rule = "version: v1\nrules:\n  - name: second\n    condition: history.count(\"xid\", \"10m\") > 1\n    result: unhealthy\n";
    let good = write("good.yaml", rule);
    let wrong = write("wrong.yaml", &rule.replace("\"xid\"", "\"xidd\""));
    let event = r#"{"eventType": "HEALTH_EVENT_TYPE_XID", "metrics": {"xid_code": "8"}}"#;
    let events = format!("@{}", write("events.json", &format!("[{event}, {event}]")));
    let table: [(&[&str], i32, &str); 7] = [
        (&["policy", "validate"], 0, "the built-in policy is valid"),
        (&["policy", "validate", "-f", &good], 0, "1 rules"),
        (
            &["policy", "validate", "-f", &wrong],
            2,
            "unknown kind of event `xidd`; did you mean \"xid\"?",
        ),
        (&["policy", "test", "-f", "/nonexistent.yaml"], 2, "/nonexistent.yaml"),
        (&["policy", "test", "--event", "{}}"], 2, "not a health event"),
        (&["policy", "test", "-f", &good, "--event", &events], 0, "unhealthy"),
        (&["policy", "test"], 0, "critical-temperature"),
    ];
    for (arguments, code, expected) in table {
        let output = run(arguments);
        let all = text(&output.stdout) + &text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{arguments:?}: {all}");
        assert!(all.contains(expected), "{arguments:?}: {all}");
    }
    let result = run(&["policy", "test", "-f", &good, "--event", &events, "-o", "json"]);
    let result: serde_json::Value = serde_json::from_slice(&result.stdout).unwrap();
    let results: Vec<_> = result.as_array().unwrap().iter().map(|one| &one["result"]).collect();
    assert_eq!(results, ["HEALTH_STATUS_DEGRADED", "HEALTH_STATUS_UNHEALTHY"]);
    assert_eq!(result[1]["rule"], "second");
    assert!(result[1]["time_us"].as_f64() > Some(0.0), "{result}");
}
