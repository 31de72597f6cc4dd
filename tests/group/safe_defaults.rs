//! Tests that the default settings admit no stranger and expose no secret.

use std::{fs, path::Path, process::Command};

use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions, Process, http},
    until,
};
use navarch_testing::free_port;

use crate::group::{
    LIMIT, Turn, group,
    join_tokens::refused_while_silent,
    nodes::{AGENTS, OPERATORS, agent, client, healthy, variables},
    roles::cli_output_as,
};

const SLURM: &str = "scheduler: {type: slurm, slurm: {url: 'http://slurm.invalid', token_env: T}}";

async fn start(turn: &Turn, more_variables: &[(&str, &str)]) -> Group {
    let mut environment =
        variables(&[("NAVARCH_AUTH_TOKEN", OPERATORS), ("NAVARCH_AGENT_TOKEN", AGENTS)]);
    environment.extend(variables(more_variables));
    let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 5s"].map(str::to_owned).into();
    let fleet = FleetFile { server, sections: String::new() };
    Group::start(&turn.host, GroupOptions { environment, fleet, ..group() }).await.unwrap()
}

/// Runs the CLI with the shared operator token.
fn as_admin(group: &Group, line: &str) -> String {
    let token = group.directory().join("admin");
    fs::write(&token, OPERATORS).unwrap();
    cli_output_as(&token, &group.addresses().join(","), line)
}

async fn shows(turn: &Turn, group: &Group, line: &str, expected: &str) {
    until(&turn.host, expected, LIMIT, || async {
        let output = as_admin(group, line);
        if output.contains(expected) { Ok(()) } else { Err(output) }
    })
    .await
    .unwrap();
}

/// Starts an agent for the node, stops it, and deletes its state directory.
async fn lose_state(turn: &Turn, group: &Group, node_id: &str) {
    let mut first = agent(group, node_id, AGENTS);
    healthy(turn, &client(turn, group, OPERATORS), &first, node_id).await;
    first.kill().await.unwrap();
    fs::remove_dir_all(group.directory().join(node_id)).unwrap();
}

async fn registers(turn: &Turn, agent: &Process) {
    until(&turn.host, "a registration", LIMIT, || async {
        let log = agent.log_tail();
        if log.contains("registered") { Ok(()) } else { Err(log) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn shared_token_replaces_a_nodes_secret_only_after_a_reset() {
    let turn = Turn::take().await;
    let group = start(&turn, &[]).await;
    lose_state(&turn, &group, "a").await;
    refused_while_silent(&turn, &client(&turn, &group, AGENTS), "a").await;
    let reinstalled = agent(&group, "a", AGENTS);
    shows(&turn, &group, "status -o json", "navarch node reset-secret a").await;
    assert!(as_admin(&group, "node reset-secret a").starts_with("0 "));
    registers(&turn, &reinstalled).await;
}

#[tokio::test]
async fn node_without_state_returns_by_itself_if_the_replicas_allow_it() {
    let turn = Turn::take().await;
    let group = start(&turn, &[("NAVARCH_ALLOW_STATELESS_NODES", "true")]).await;
    lose_state(&turn, &group, "a").await;
    registers(&turn, &agent(&group, "a", AGENTS)).await;
}

#[tokio::test]
async fn metrics_need_a_token_and_apply_exposes_no_secret() {
    let turn = Turn::take().await;
    let group = start(&turn, &[]).await;
    let metrics = http::get(&turn.host, group.address(0), "/metrics", LIMIT).await.unwrap();
    assert_eq!(metrics.status, 401);
    let apply = |server: &str| {
        let file = group.directory().join("wanted.yaml");
        fs::write(&file, format!("server: {{{server}}}")).unwrap();
        as_admin(&group, &format!("apply {}", file.display()))
    };
    assert!(apply(SLURM).contains("NAVARCH_ALLOW_PLAINTEXT_OUTBOUND"));
    let url = "url: 'http://127.0.0.1:9/s3cret'";
    let literal = apply(&format!("notifications: {{{url}, headers: {{authorization: x}}}}"));
    assert!(literal.contains("has a literal value"), "{literal}");
    let applied = apply(&format!("notifications: {{{url}}}"));
    assert!(applied.starts_with("0 ") && !applied.contains("s3cret"), "{applied}");
    let token = group.directory().join("operator");
    as_admin(&group, &format!("token create o --role operator --out {}", token.display()));
    for line in
        ["events --since 0 -o json", "audit -o json", "config history -o json", "config get"]
    {
        let output = cli_output_as(&token, group.address(0), line);
        assert!(output.contains("127.0.0.1:9") && !output.contains("s3cret"), "{line}: {output}");
    }
    assert!(as_admin(&group, "config get").contains("s3cret"));
}

#[tokio::test]
async fn json_request_of_an_operator_is_refused_for_an_unknown_field_but_an_agents_is_not() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    for (path, body, status) in [
        ("ControlPlaneService/RegisterNode", r#"{"nodeId":"n","newField":1}"#, 200),
        ("ControlPlaneService/IssueCommand", r#"{"nodeId":"n","commandType":1,"dry":true}"#, 400),
        ("ControlPlaneService/IssueCommand", r#"{"commandType":2,"parameters":{"dry":""}}"#, 400),
        ("OperatorService/PauseFleet?dry=true", "{}", 400),
    ] {
        let path = format!("/navarch.{path}");
        let answer = http::post(&turn.host, group.address(0), &path, body, LIMIT).await.unwrap();
        assert_eq!(answer.status, status, "{path}: {}", answer.body);
        assert!(status != 400 || answer.body.contains("dry"), "{}", answer.body);
    }
}

/// One replica that listens on all addresses of its machine, as by default.
struct Single {
    folder: tempfile::TempDir,
    ports: (u16, u16),
}

impl Single {
    fn new() -> Self {
        Self { folder: tempfile::tempdir().unwrap(), ports: (free_port(), free_port()) }
    }

    fn arguments(&self, server: &str, environment: &[&str]) -> Vec<String> {
        let (port, peer_port) = self.ports;
        let file = self.folder.path().join("replica.yaml");
        let text = format!(
            "cluster: {{replica: r1, data_dir: data, peer_address: '127.0.0.1:{peer_port}'}}\n\
             server: {{address: ':{port}', {server}}}"
        );
        fs::write(&file, text).unwrap();
        let program = [env!("CARGO_BIN_EXE_navarch"), "server", "--bootstrap", "--config"];
        let words = environment.iter().chain(&program).map(|word| (*word).to_owned());
        words.chain([file.display().to_string()]).collect()
    }

    /// Starts the replica, waits until it has a configuration or asks for a token, and stops it.
    async fn serves(&self, turn: &Turn, server: &str, environment: &[&str]) {
        let log = self.folder.path().join("log");
        let arguments = self.arguments(server, environment);
        let mut replica = Process::new("r1", Path::new("/usr/bin/env"), arguments, log);
        replica.start().unwrap();
        let address = format!("127.0.0.1:{}", self.ports.0);
        until(&turn.host, "a configured fleet", LIMIT, || async {
            let path = "/navarch.OperatorService/GetConfig";
            let answer = http::post(&turn.host, &address, path, "{}", LIMIT).await;
            let is_served = answer.is_ok_and(|answer| matches!(answer.status, 200 | 401));
            if is_served { Ok(()) } else { Err(replica.log_tail()) }
        })
        .await
        .unwrap();
        replica.terminate(&turn.host, LIMIT).await.unwrap();
    }

    fn refuses_to_start(&self, server: &str, environment: &[&str], remedy: &str) {
        let mut command = Command::new("timeout");
        command.args(["30", "env"]).args(self.arguments(server, environment));
        let output = command.output().unwrap();
        let log = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.code() == Some(2) && log.contains(remedy), "{log}");
    }
}

#[tokio::test]
async fn replica_for_local_use_needs_no_setting_but_one_that_served_others_does_not_drop_them() {
    let turn = Turn::take().await;
    let replica = Single::new();
    let open = "NAVARCH_REQUIRE_TOKEN=false";
    replica.refuses_to_start("external_address: 'navarch.invalid:1'", &[], open);
    replica.serves(&turn, "", &[]).await;
    replica.serves(&turn, "", &[]).await;
    let shared = ["NAVARCH_AUTH_TOKEN=t0k3n", "NAVARCH_ALLOW_PLAINTEXT_CLIENTS=true"];
    replica.serves(&turn, "", &shared).await;
    replica.refuses_to_start("", &[], open);
    replica.refuses_to_start("", &["NAVARCH_AUTH_TOKEN=t"], "NAVARCH_ALLOW_PLAINTEXT_CLIENTS");
    replica.refuses_to_start("", &["NAVARCH_REQUIRE_TOKEN=no"], "`true` or `false`");
}

#[tokio::test]
async fn replica_does_not_start_if_the_stored_fleet_would_send_a_token_unencrypted() {
    let turn = Turn::take().await;
    let replica = Single::new();
    let allowed = "NAVARCH_ALLOW_PLAINTEXT_OUTBOUND=true";
    // The variable `T` is unset, so the replica calls nothing.
    replica.serves(&turn, SLURM, &[allowed]).await;
    replica.refuses_to_start("", &[], allowed);
}
