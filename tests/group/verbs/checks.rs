//! Tests the `navarch check` commands, with a real agent whose health check prints a fixed result.

use std::fs;

use serde_json::json;

use super::cli::Cli;

pub(super) async fn run(cli: &Cli<'_>) {
    let result = cli.folder().join("result.json");
    fs::write(&result, r#"{"busbw": 2.5, "wrong": 0}"#).unwrap();
    let diagnostic = format!("bandwidth=/bin/cat {}", result.display());
    let agent = ["agent", "--node-id", "idle", "--pool", "checked", "--fake-gpus", "0"];
    let agent =
        cli.start(&[&agent[..], &["--diagnostic", &diagnostic, "--server", &cli.servers]].concat());
    cli.wait("get idle", json!({"status": "NODE_STATUS_ACTIVE"})).await;

    let measurement = json!({"bytes_per_second": 2_500_000_000_u64});
    let passed = json!({"state": "SWEEP_STATE_FINISHED", "nodes": [
        {"node_id": "idle", "verdict": "CHECK_VERDICT_PASSED", "measurement": measurement}
    ]});
    cli.shows("check run --pool checked", passed.clone()).await;
    cli.shows("check list --pool checked", json!([passed])).await;
    cli.shows("check status --report report.html", passed).await;
    let report = fs::read_to_string(cli.folder().join("report.html")).unwrap();
    assert!(report.contains("<td>2.50 GB/s</td>"), "{report}");

    cli.output("check run --pool checked --node idle --for 1h --no-wait").await;
    let canceled = json!({"state": "SWEEP_STATE_CANCELED"});
    cli.causes("check cancel check-2", "check status check-2", canceled).await;
    cli.shows("node suspects --pool checked", json!([])).await;

    cli.stop(agent).await;
    cli.output("node forget idle").await;
}
