//! Runs the `bench` commands at their smallest sizes, without checking performance.

use navarch_chaos::proc::{Group, GroupOptions};
use serde_json::json;

use super::{cli::Cli, verb_tree::VerbTree};
use crate::group::{Turn, group};

pub(super) async fn run(turn: &Turn, verbs: &VerbTree) {
    let group = Group::start(&turn.host, GroupOptions { replicas: 1, ..group() }).await.unwrap();
    let cli = Cli::new(turn, verbs, group.address(0));
    for (operation, sizes) in [
        ("writes", "--clients 1 --duration 100ms"),
        ("reads", "--clients 1 --duration 100ms"),
        ("heartbeats", "--nodes 2 --interval 100ms --duration 200ms"),
        ("reports", "--nodes 2 --rate 10 --duration 200ms"),
        ("commands", "--nodes 2 --rate 10 --duration 200ms"),
        ("faults", "--agents 1 --rate 1 --duration 1s"),
    ] {
        let line = format!("bench {operation} {sizes}");
        let report = cli.shows(&line, json!({"operation": operation, "failed": 0})).await;
        assert!(report["ok"].as_u64().unwrap() > 0, "{report}");
    }
    let failed = json!({"node_id": "bench-fault-0", "status": "NODE_STATUS_UNHEALTHY"});
    cli.wait("list", json!([{"provider": "bench"}, failed])).await;
    cli.wait("events --kind command-finished", json!([{"kind": "command-finished"}])).await;

    let agent = ["agent", "--node-id", "real", "--fake-gpus", "1", "--server", &cli.servers];
    let agent = cli.start(&agent);
    cli.wait("get real", json!({"node_id": "real"})).await;
    for operation in ["writes", "reads", "heartbeats", "reports", "commands", "faults"] {
        let line = format!("bench {operation} --duration 100ms --server {}", cli.servers);
        let error = cli.try_output(&line).await.unwrap_err();
        assert!(error.contains("such as real") && error.contains("--force"), "{error}");
    }
    cli.shows("bench writes --clients 1 --duration 100ms --force", json!({"failed": 0})).await;
    cli.stop(agent).await;

    let line = "bench controllers --nodes 4 --pools 2 --passes 1";
    cli.shows(line, json!({"nodes": 4, "passes": [{"controller": "autoscaler"}]})).await;
    cli.shows("bench incidents --nodes 2 --incidents 5", json!({"incidents": 5})).await;
    cli.shows("bench gangs --gangs 3 --passes 1", json!({"gangs": 3})).await;
    let line = "bench credentials --nodes 2 --duration 10ms";
    cli.shows(line, json!({"operation": "credentials", "nodes": 2})).await;
    cli.shows(
        "bench policy --duration 1ms --no-worst-cases",
        json!({"policies": [{"policy": "the built-in policy"}]}),
    )
    .await;
}
