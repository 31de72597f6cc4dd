use std::{
    collections::BTreeSet,
    process::{Command, Output},
    sync::{Arc, Mutex},
};

use axum::{
    Json, Router,
    body::Bytes,
    extract::{Query, State},
    http::{HeaderMap, StatusCode},
    response::{IntoResponse as _, Response},
    routing::{get, post},
};
use navarch::client::{
    CallOptions, Client,
    rpc::{GetNode, RegisterNode, ReportHealth},
};
use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::api;
use serde::Deserialize;
use serde_json::{Value, json};

use crate::group::{LIMIT, Turn, group};

/// A mock workload system that records its notifications and tracks which nodes are drained.
#[derive(Clone, Default)]
pub(crate) struct Workloads {
    notifications: Arc<Mutex<Vec<Value>>>,
    pub(crate) emptied: Arc<Mutex<BTreeSet<String>>>,
}

#[derive(Deserialize)]
struct DrainQuery {
    node_id: String,
}

impl Workloads {
    /// Starts serving on a free port and returns the address.
    pub(crate) async fn serve(&self) -> String {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let router = Router::new()
            .route("/notify", post(Self::notify))
            .route("/drained", get(Self::drained))
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await.unwrap() });
        address
    }

    /// Records a notification. Rejects any drain of the node `busy`.
    async fn notify(State(system): State<Self>, headers: HeaderMap, body: Bytes) -> Response {
        assert_eq!(headers["x-home"], std::env::var("HOME").unwrap());
        let notifications: Value = serde_json::from_slice(&body).unwrap();
        let refused = notifications["event"] == "drain" && notifications["node_id"] == "busy";
        system.notifications.lock().unwrap().push(notifications);
        if refused {
            let words = Json(json!({"message": "job 7 must not move"}));
            return (StatusCode::FORBIDDEN, words).into_response();
        }
        StatusCode::OK.into_response()
    }

    async fn drained(State(system): State<Self>, Query(query): Query<DrainQuery>) -> Json<Value> {
        let drained = system.emptied.lock().unwrap().contains(&query.node_id);
        Json(json!({"drained": drained, "message": "no job is left"}))
    }

    /// Returns the nodes for which a notification of the given type was received.
    pub(crate) fn notified(&self, event: &str) -> BTreeSet<String> {
        let notifications = self.notifications.lock().unwrap();
        let of_kind = notifications.iter().filter(|one| one["event"] == event);
        of_kind.map(|one| one["node_id"].as_str().unwrap().to_owned()).collect()
    }

    /// Returns the event index and node of each health notification, deduplicated because a new
    /// leader may resend one.
    fn health(&self) -> BTreeSet<(u64, String)> {
        let notifications = self.notifications.lock().unwrap();
        let of_kind = notifications.iter().filter(|one| one["event"] == "health");
        let indexed = of_kind.map(|one| {
            let node_id = one["node_id"].as_str().unwrap().to_owned();
            (one["event_index"].as_u64().unwrap(), node_id)
        });
        indexed.collect()
    }
}

fn options(address: &str) -> GroupOptions {
    let mut fleet = FleetFile::quiet();
    fleet.server.push(notifier(address));
    GroupOptions { fleet, ..group() }
}

/// Returns the `notifier` configuration line that points to the mock workload system.
pub(crate) fn notifier(address: &str) -> String {
    let url = |key: &str, path: &str| format!("{key}: \"http://{address}{path}\"");
    let urls = [
        url("cordon_url", "/notify"),
        url("uncordon_url", "/notify"),
        url("drain_url", "/notify"),
        url("drain_status_url", "/drained"),
        url("health_url", "/notify"),
    ];
    let headers = "headers: {X-Home: \"${HOME}\"}";
    format!("notifier: {{type: webhook, webhook: {{{}, {headers}}}}}", urls.join(", "))
}

/// Runs the CLI against the given server address.
pub(crate) async fn navarch(address: &str, line: &str) -> Output {
    let mut command = Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(line.split_whitespace()).env("NAVARCH_SERVER", address);
    command.env("XDG_CONFIG_HOME", "/nonexistent").env_remove("RUST_LOG");
    tokio::task::spawn_blocking(move || command.output().unwrap()).await.unwrap()
}

/// Runs the CLI and returns the exit code followed by the output.
pub(crate) async fn cli_output(address: &str, line: &str) -> String {
    let output = navarch(address, line).await;
    let cli_output = [output.stdout, output.stderr].concat();
    format!("{} {}", output.status.code().unwrap(), String::from_utf8_lossy(&cli_output))
}

async fn succeed(address: &str, line: &str) {
    let output = navarch(address, line).await;
    assert_eq!(output.status.code(), Some(0), "{line}: {}", errors(&output));
}

fn errors(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

async fn register(client: &Client, node_id: &str) {
    let request = api::RegisterNodeRequest { node_id: node_id.to_owned(), ..Default::default() };
    client.call::<RegisterNode>(request, &CallOptions::default()).await.unwrap();
}

/// Reports one health check result with the given status.
pub(crate) async fn report(client: &Client, node_id: &str, status: api::HealthStatus) {
    let result = api::HealthCheckResult {
        check_name: "boot".to_owned(),
        status: status.into(),
        message: "as it is".to_owned(),
        ..Default::default()
    };
    let results = vec![result];
    let request =
        api::ReportHealthRequest { node_id: node_id.to_owned(), results, ..Default::default() };
    client.call::<ReportHealth>(request, &CallOptions::default()).await.unwrap();
}

async fn status(client: &Client, node_id: &str) -> api::NodeStatus {
    let request = api::GetNodeRequest { node_id: node_id.to_owned() };
    let answer = client.call::<GetNode>(request, &CallOptions::default()).await.unwrap();
    answer.message.node.unwrap().status()
}

#[tokio::test]
async fn workload_webhook_can_reject_a_drain_and_is_still_notified_after_leader_failover() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let workloads = Workloads::default();
    let address = workloads.serve().await;
    let mut group = Group::start(host, options(&address)).await.unwrap();
    let client = group.client().unwrap();
    for node_id in ["busy", "idle", "ill"] {
        register(&client, node_id).await;
    }
    let leader = group.leader(LIMIT).await.unwrap();
    let follower = group.address((leader + 1) % 3).to_owned();

    let refused = navarch(&follower, "drain busy --reason upgrade").await;
    assert_ne!(refused.status.code(), Some(0));
    let cli_output = errors(&refused);
    assert!(cli_output.contains("403 Forbidden: job 7 must not move"), "{cli_output}");
    assert_eq!(status(&client, "busy").await, api::NodeStatus::Active);

    succeed(&follower, "cordon ill").await;
    succeed(&follower, "drain idle").await;
    assert!(
        workloads.notified("drain").contains("idle"),
        "the command must wait until the notification is delivered"
    );
    assert_eq!(status(&client, "idle").await, api::NodeStatus::Draining);
    report(&client, "ill", api::HealthStatus::Unhealthy).await;
    until(host, "the first notifications", LIMIT, || async {
        let notifications = (workloads.notified("cordon"), workloads.health());
        let done = notifications.0.contains("ill") && notifications.1.len() == 1;
        if done { Ok(()) } else { Err(format!("{notifications:?}")) }
    })
    .await
    .unwrap();

    group.kill(leader).await.unwrap();
    let client = group.client().unwrap();
    report(&client, "busy", api::HealthStatus::Healthy).await;
    workloads.emptied.lock().unwrap().insert("idle".to_owned());
    succeed(&follower, "drain idle --wait --timeout 60s").await;
    until(host, "the notification after the failover", LIMIT, || async {
        let health = workloads.health();
        if health.len() == 2 { Ok(()) } else { Err(format!("{health:?}")) }
    })
    .await
    .unwrap();
    let nodes: Vec<String> = workloads.health().into_iter().map(|(_, node)| node).collect();
    assert_eq!(nodes, ["ill", "busy"], "notifications must arrive in order");
}

#[tokio::test]
async fn command_that_waits_for_a_drain_reports_a_second_drain() {
    let turn = Turn::take().await;
    let address = Workloads::default().serve().await;
    let group = Group::start(&turn.host, options(&address)).await.unwrap();
    register(&group.client().unwrap(), "idle").await;
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_navarch"));
    command.args(["drain", "idle", "--wait"]).env("NAVARCH_SERVER", group.address(0));
    command.env("XDG_CONFIG_HOME", "/nonexistent").stderr(log.reopen().unwrap());
    let _waiting = command.kill_on_drop(true).spawn().unwrap();
    until(&turn.host, "the note about the deadline", LIMIT, || async {
        succeed(group.address(0), "drain idle --deadline 9h").await;
        let text = std::fs::read_to_string(log.path()).unwrap();
        if text.contains("has renewed the drain") { Ok(()) } else { Err(text) }
    })
    .await
    .unwrap();
}
