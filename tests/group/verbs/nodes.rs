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
    let agent = cli.start(&[&agent[..], &["--server", &cli.servers]].concat());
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
    fs::remove_file(marker).expect("the agent ran the diagnostic");
    cli.shows("command list own", json!([{"command_id": text(&sent, "/command_id")}])).await;
    cli.stop(agent).await;
    cli.removes("node forget own", "list", json!([{"node_id": "own"}])).await;
}
