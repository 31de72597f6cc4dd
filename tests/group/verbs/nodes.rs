//! Covers the CLI commands for a single node, with a real agent.

use std::fs;

use serde_json::{Value, json};

use super::cli::{Cli, text};

fn status(name: &str) -> Value {
    json!({"node_id": "own", "status": format!("NODE_STATUS_{name}")})
}

pub(super) async fn run(cli: &Cli<'_>) {
    let marker = cli.folder().join("marker");
    let touch = format!("touch=/bin/touch {}", marker.display());
    let agent = ["agent", "--node-id", "own", "--fake-gpus", "2", "--diagnostic", &touch];
    let missing = format!("reset-gpu={}", cli.folder().join("missing").display());
    let agent =
        cli.start(&[&agent[..], &["--diagnostic", &missing, "--server", &cli.servers]].concat());
    cli.serves("agent", "get own", status("ACTIVE")).await;
    // These commands exist both at the top level and as subcommands of `node`.
    for prefix in ["", "node "] {
        let line = |rest: &str| format!("{prefix}{rest}");
        cli.shows(&line("get own"), status("ACTIVE")).await;
        cli.causes(&line("cordon own"), "get own", status("CORDONED")).await;
        let listed = cli.shows(&line("list --status cordoned"), json!([status("CORDONED")])).await;
        assert_eq!(listed.as_array().unwrap().len(), 1, "{listed:#}");
        cli.causes(&line("drain own --wait"), "get own", json!({"drained": true})).await;
        cli.causes(&line("uncordon own"), "get own", status("ACTIVE")).await;
    }
    let succeeded = json!({"state": "COMMAND_STATE_SUCCEEDED"});
    let sent = cli.shows("command send own run-diagnostic name=touch --wait", succeeded).await;
    fs::remove_file(&marker).expect("the agent ran the diagnostic");
    cli.shows("command list own", json!([{"command_id": text(&sent, "/command_id")}])).await;
    expiring_cordon(cli).await;
    rollouts(cli).await;
    fs::remove_file(marker).expect("the rollout ran the program");
    operations(cli).await;
    let report = "node report own --gpu 1 --reason slow";
    cli.causes(report, "get own", status("UNHEALTHY")).await;
    cli.causes("uncordon own --clear-faults", "get own", status("ACTIVE")).await;
    cli.stop(agent).await;
    cli.removes("node forget own", "list", json!([{"node_id": "own"}])).await;
}

async fn expiring_cordon(cli: &Cli<'_>) {
    cli.output("cordon own --for 1s --reason brief").await;
    cli.wait("events --subject node/own", json!([{"kind": "node-cordoned", "reason": "brief"}]))
        .await;
    cli.wait("get own", status("ACTIVE")).await;
}

async fn rollouts(cli: &Cli<'_>) {
    let state = |state: &str| json!({"state": state});
    // The agent's program for a GPU reset does not exist, so this rollout cannot end by itself.
    let start = "rollout start own --action reset-gpu --yes";
    cli.causes(start, "rollout list", json!([{"id": "ro-1", "in_progress": 1}])).await;
    cli.causes("rollout pause ro-1", "rollout status", state("paused")).await;
    cli.causes("rollout resume ro-1", "rollout status", state("running")).await;
    cli.causes("rollout cancel ro-1", "rollout status", state("canceled")).await;
    cli.wait("rollout list", json!([])).await;
    cli.shows("rollout list --all", json!([{"id": "ro-1", "action": "reset-gpu"}])).await;
    let start = "rollout start own --action run:touch";
    cli.shows(&format!("{start} --dry-run"), json!({"nodes": [{"node_id": "own"}]})).await;
    let unconfirmed = cli.try_output(start).await.unwrap_err();
    assert!(unconfirmed.contains("confirm with --yes"), "{unconfirmed}");
    cli.output(&format!("{start} --yes")).await;
    cli.shows("rollout status ro-2 --watch", json!({"state": "succeeded", "succeeded": 1})).await;
}

/// Covers `navarch operation`, using a GPU reset that cannot run because its program is missing.
async fn operations(cli: &Cli<'_>) {
    let id = text(&cli.output("node repair own --action reset-gpu").await, "/operation_id");
    let get = format!("operation get {id}");
    let own = json!({"id": id, "node_id": "own", "cause": "operator"});
    cli.shows("operation list --node own", json!([own])).await;
    cli.shows("get own", json!({"operation": own, "holds": [{"owner": "operation"}]})).await;
    // After its second failed attempt, the GPU reset is not retried automatically for 15 seconds,
    // which leaves time to test `operation retry`.
    cli.wait(&get, json!({"step": "reset-gpu", "attempts": 2})).await;
    let retried = json!([{"kind": "operation-retried"}]);
    cli.causes(&format!("operation retry {id}"), "events --subject node/own", retried).await;
    cli.wait(&get, json!({"attempts": 3})).await;
    cli.shows(&get, json!({"steps": [{"name": "drain", "state": "succeeded"}]})).await;
    let line = format!("operation cancel {id} --reason enough");
    cli.removes(&line, "operation list", json!([own])).await;
    cli.shows("operation list --all", json!([{"id": id, "state": "canceled"}])).await;
    cli.wait("get own", status("ACTIVE")).await;
}
