//! Tests the CLI commands that work without a running control plane.

use std::fs;

use navarch_chaos::proc::free_base_port;
use serde_json::json;

use super::cli::{Cli, text};

const POLICY: &str =
    "version: v1\nrules:\n  - {name: every-event, condition: 'true', result: degraded}\n";

pub(super) async fn run(cli: &Cli<'_>) {
    files(cli).await;
    scenarios(cli).await;
    dev(cli).await;
}

async fn files(cli: &Cli<'_>) {
    let read = |name: &str| fs::read_to_string(cli.folder().join(name)).unwrap();
    cli.shows("version", json!({"version": env!("CARGO_PKG_VERSION")})).await;
    cli.shows("completion bash", json!("complete -F _navarch")).await;
    cli.shows("man-pages man", json!({"directory": "man"})).await;
    assert!(read("man/navarch-instance-adopt.1").contains("pool"));
    cli.shows("tls init tls --hosts 127.0.0.1", json!([{"host": "127.0.0.1"}])).await;
    assert!(read("tls/ca.pem").contains("BEGIN CERTIFICATE"));
    cli.shows("init group --hosts a.example,b.example,[fd00::1]:7000", json!({"replicas": 3}))
        .await;
    cli.shows("config validate group/r3/replica.yaml", json!({"valid": true, "warnings": []}))
        .await;
    cli.shows("config schema", json!({"$defs": {"pool": {"else": {"required": ["max_nodes"]}}}}))
        .await;
    cli.shows(
        "openapi",
        json!({"paths": {"/navarch.OperatorService/GetPool": {"post": {"x-role": "viewer"}}}}),
    )
    .await;
    cli.shows("context list", json!([{"name": "home", "current": false}])).await;
    cli.causes("context use home", "context list", json!([{"current": true}])).await;

    let example = cli.shows("config example two-pools", json!("pools:")).await;
    fs::write(cli.folder().join("example.yaml"), text(&example, "")).unwrap();
    cli.shows("config validate example.yaml", json!({"valid": true, "pools": 2})).await;
    fs::write(cli.folder().join("policy.yaml"), POLICY).unwrap();
    cli.shows("policy show", json!({"metadata": {"name": "built-in"}})).await;
    cli.shows("policy validate -f policy.yaml", json!({"rules": ["every-event"]})).await;
    let degraded = json!([{"rule": "every-event", "result": "HEALTH_STATUS_DEGRADED"}]);
    cli.shows("policy test -f policy.yaml", degraded).await;
}

async fn scenarios(cli: &Cli<'_>) {
    cli.shows("sim list", json!([{"name": "cordon-and-drain"}])).await;
    let scenario = cli.shows("sim show cordon-and-drain", json!("name: cordon-and-drain")).await;
    fs::write(cli.folder().join("scenario.yaml"), text(&scenario, "")).unwrap();
    cli.shows("sim validate scenario.yaml", json!({"valid": true})).await;
    let passed = json!({"scenario": "cordon-and-drain", "assertions": [{"passed": true}]});
    cli.shows("sim run scenario.yaml", passed).await;
    cli.shows("sim swarm --seeds 1", json!({"runs": 1, "passed": true})).await;
}

async fn dev(cli: &Cli<'_>) {
    // `navarch dev` also uses the replica's port plus 50 for the fake cloud and plus 100 for the
    // peer port.
    let port = free_base_port(&[0, 50, 100]).unwrap().to_string();
    let data = cli.folder().join("dev").display().to_string();
    let dev = ["dev", "--replicas", "1", "--nodes", "2", "--port", &port, "--data-dir", &data];
    let dev = cli.start(&dev);
    let own = Cli::new(cli.turn, cli.verbs, &format!("127.0.0.1:{port}"));
    own.serves("dev", "pool list", json!([{"running": 2}])).await;
    own.causes(
        &format!("dev inject xid --data-dir {data}"),
        "operation list --all",
        json!([{"cause": "fault"}]),
    )
    .await;
    cli.stop(dev).await;
}
