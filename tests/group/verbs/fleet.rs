//! Covers the CLI commands for pools, instances, GPUs, breakers and tokens, against the fake cloud.

use std::fs;

use navarch::client::{Client, ClientOptions};
use navarch_chaos::proc::{Group, http};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt as _, AsyncWriteExt as _},
    net::TcpStream,
};

use super::cli::{Cli, text};
use crate::group::{LIMIT, nodes::report_fatal_xid, pools::launches_and_terminations};

pub(super) async fn run(cli: &Cli<'_>, group: &Group) {
    let adopted = adopt(cli, group).await;
    terminate(cli, group, &adopted).await;
    replace(cli).await;
    quarantine(cli, group).await;
    pools(cli, group).await;
    reports(cli).await;
    breakers_and_tokens(cli).await;
}

/// Launches a machine directly at the fake cloud, bypassing Navarch, and returns its ID.
async fn launch_elsewhere(group: &Group) -> String {
    let body = json!({"name": "own", "instance_type": "p5.48xlarge", "zone": "us-east-1a"});
    let body = body.to_string();
    let request = format!(
        "POST /v1/instances HTTP/1.0\r\nidempotency-key: own\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(group.cloud_address()).await.unwrap();
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await.unwrap();
    text(&serde_json::from_str(answer.split_once("\r\n\r\n").unwrap().1).unwrap(), "/id")
}

async fn machine(cli: &Cli<'_>, group: &Group, id: &str) -> Value {
    let path = format!("/v1/instances/{id}");
    let answer = http::get(cli.host(), &group.cloud_address(), &path, LIMIT).await.unwrap();
    serde_json::from_str(&answer.body).unwrap()
}

async fn adopt(cli: &Cli<'_>, group: &Group) -> String {
    let id = launch_elsewhere(group).await;
    cli.wait(&format!("get {id}"), json!({"status": "NODE_STATUS_ACTIVE"})).await;
    let line = format!("instance adopt cloud {id} --pool a");
    let adopted = cli.causes(&line, "pool get a", json!({"target": 2, "running": 2})).await;
    let record = json!({"node_id": id, "pool_name": "a", "state": "INSTANCE_STATE_RUNNING"});
    cli.shows(&format!("instance get {id}"), record.clone()).await;
    cli.shows("instance list --pool a", json!([record])).await;
    let tags = machine(cli, group, &id).await["labels"].clone();
    assert_eq!(tags["navarch.instance"], adopted["instance_id"]);
    assert_eq!(tags["navarch.cluster"], cli.output("status").await["cluster_id"]);
    // Listing the cloud's machines by the cluster's tag must return both machines.
    let listed = json!([{"topic": "list machines", "text": "2 in this group", "passed": true}]);
    cli.shows("provider check cloud", listed).await;
    let [launched, terminated] = launches_and_terminations(cli.host(), group).await;
    assert_eq!((launched.len(), terminated.len()), (2, 0));
    id
}

async fn terminate(cli: &Cli<'_>, group: &Group, id: &str) {
    let (line, probe) = (format!("instance terminate {id}"), format!("instance get {id}"));
    cli.causes(&line, &probe, json!({"state": "INSTANCE_STATE_TERMINATED"})).await;
    assert!(launches_and_terminations(cli.host(), group).await[1].contains("own"));
    cli.wait("pool get a", json!({"running": 2, "occupancy": 2})).await;
    for line in ["instance terminate --orphans --dry-run", "instance terminate --orphans"] {
        assert_eq!(cli.output(line).await, json!([]), "machines with a record are not orphans");
    }
}

async fn replace(cli: &Cli<'_>) {
    let id = text(&cli.output("list --pool a --status active").await, "/0/node_id");
    let (line, probe) = (format!("node repair {id} --replace"), format!("instance get {id}"));
    cli.causes(&line, &probe, json!({"state": "INSTANCE_STATE_TERMINATED"})).await;
    cli.wait("pool get a", json!({"running": 2, "occupancy": 2})).await;
    cli.shows("gpu list", json!([])).await;
}

async fn quarantine(cli: &Cli<'_>, group: &Group) {
    // The oldest node is chosen, because a fault on the newest would count as a failed launch and
    // delay the replacement.
    let nodes = cli.output("list --pool a --status active").await;
    let nodes = nodes.as_array().unwrap().iter();
    let node = nodes.min_by_key(|node| text(node, "/registered_at")).unwrap();
    let (id, gpu) = (text(node, "/node_id"), text(node, "/gpus/0/uuid"));
    let options = ClientOptions::new(cli.host().clock.clone(), cli.host().spawner.clone());
    let client = Client::new(&group.addresses(), options).unwrap();
    // A GPU fault counts as confirmed only after a second health report.
    for _ in 0..2 {
        assert_eq!(report_fatal_xid(&client, &id).await, None);
    }
    cli.wait(&format!("instance get {id}"), json!({"state": "INSTANCE_STATE_TERMINATED"})).await;
    cli.wait("pool get a", json!({"running": 2, "occupancy": 2})).await;
    cli.shows("gpu list", json!([{"uuid": gpu, "instance_id": node["instance_id"]}])).await;
    let quarantined = json!([{"kind": "GPU_INCIDENT_KIND_QUARANTINED", "node_id": id}]);
    cli.shows(&format!("gpu history {gpu}"), quarantined).await;
    let line = format!("gpu forgive {gpu} --reason reseated");
    cli.removes(&line, "gpu list", json!([{"uuid": gpu}])).await;
    let nodes = cli.output("list --pool a --status active").await;
    let id = text(&nodes, "/0/node_id");
    let (line, probe) = (format!("node reset-secret {id}"), format!("events --subject node/{id}"));
    let output = cli.causes(&line, &probe, json!([{"kind": "node-secret-reset"}])).await;
    assert_eq!(output, json!({"node_id": id}));
}

async fn pools(cli: &Cli<'_>, group: &Group) {
    let config = fs::read_to_string(group.directory().join("r1.yaml")).unwrap();
    let config = config.replace("max_nodes: 6", "max_nodes: 7");
    fs::write(cli.folder().join("fleet.yaml"), config).unwrap();
    cli.causes("apply fleet.yaml", "pool get a", json!({"max_nodes": 7})).await;
    cli.causes("pool pause a", "pool get a", json!({"paused": true})).await;
    cli.causes("pause --reason storm", "status", json!({"pause": {"reason": "storm"}})).await;
    cli.causes("resume", "pool get jobs", json!({"paused": false})).await;
    cli.causes("pool resume a", "pool get a", json!({"paused": false})).await;
    cli.causes("pool scale a --nodes 3", "pool get a", json!({"running": 3})).await;
    cli.causes("pool report jobs --queue-depth 1", "pool get jobs", json!({"running": 1})).await;
    cli.shows("pool get a", json!({"name": "a", "target": 3})).await;
    cli.shows("pool list", json!([{"name": "a", "size": 3}, {"name": "jobs", "size": 1}])).await;
    // A capacity error pauses launches, which `pool retry` then resumes.
    http::put(
        cli.host(),
        &group.cloud_address(),
        "/v1/faults",
        r#"{"faults": [{"kind": "no_capacity"}]}"#,
        LIMIT,
    )
    .await
    .unwrap();
    cli.output("pool scale a --nodes 4").await;
    cli.wait("events --kind capacity-backoff", json!([{"subject": "provider/cloud"}])).await;
    cli.wait("status", json!({"problems": [{"key": "pool-short/a"}]})).await;
    let known = json!({"problems": [{"acknowledgment": {"reason": "quota"}}]});
    cli.causes("acknowledge pool-short/a --reason quota --for 7d", "status", known).await;
    cli.causes("pool retry a", "events --subject pool/a", json!([{"kind": "pool-retried"}])).await;
}

async fn reports(cli: &Cli<'_>) {
    let types = json!([{"name": "p5.48xlarge", "gpu_count": 8}]);
    cli.shows("provider types cloud --gpu h100", types).await;
    cli.shows("status", json!({"pools": [{"name": "a", "running": 3}]})).await;
    cli.shows("top --once", json!("jobs")).await;
    cli.shows("cost", json!({"costs": [{"name": "jobs", "machines": 1}]})).await;
    let drivers = json!([{"component": "driver", "share": "all"}]);
    cli.shows("versions --pool jobs", drivers).await;
    cli.shows("agent check --fake-gpus 2 --expect driver=*", json!({"status": "ok"})).await;
    let paused = json!([{"kind": "pool-paused", "subject": "pool/a"}]);
    cli.shows("events --kind pool-paused", paused.clone()).await;
    cli.shows("audit", paused).await;
    let retried = json!({"subject": "pool/a", "events": [{"kind": "pool-retried"}]});
    cli.shows("explain pool a", retried).await;
}

async fn breakers_and_tokens(cli: &Cli<'_>) {
    let open = json!([{"scope": "fleet", "open": true}]);
    let line = "breaker override fleet --open --for 1h --reason drill";
    cli.causes(line, "breaker list", open.clone()).await;
    cli.shows("breaker list", json!([{"override_reason": "drill"}])).await;
    cli.removes("breaker reset fleet --reason over", "breaker list", open).await;

    let token = json!([{"name": "vic", "role": "TOKEN_ROLE_VIEWER"}]);
    cli.causes("token create vic --role viewer --out old", "token list", token.clone()).await;
    cli.shows("token list", token.clone()).await;
    cli.shows("token whoami --token-file old", json!({"actor": "token:vic"})).await;
    let rotated = json!([{"kind": "token-rotated"}]);
    cli.causes("token rotate vic --keep-old 0s --out new", "audit", rotated).await;
    cli.shows("token whoami --token-file new", json!({"actor": "token:vic"})).await;
    cli.try_output("token whoami --token-file old").await.unwrap_err();
    cli.removes("token revoke vic", "token list", token).await;
    cli.try_output("token whoami --token-file new").await.unwrap_err();
}
