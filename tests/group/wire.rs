use std::time::Duration;

use navarch::client::{CallOptions, rpc::RegisterNode};
use navarch_chaos::proc::Group;
use navarch_host::Clock;
use navarch_proto::api;
use reqwest::{Client, Method, Response};
use serde_json::{Value, json};

use crate::group::{LIMIT, Turn, group};

const SERVICE: &str = "navarch.ControlPlaneService";

/// A request and its expected error response.
struct Case {
    what: &'static str,
    method: Method,
    call: &'static str,
    content_type: &'static str,
    body: Value,
    status: u16,
    /// The expected Connect error code, or `None` if the request is rejected at the HTTP level.
    code: Option<&'static str>,
}

fn case(call: &'static str, body: Value, status: u16, code: &'static str) -> Case {
    let (what, method, content_type) = (code, Method::POST, "application/json");
    Case { what, method, call, content_type, body, status, code: Some(code) }
}

fn cases() -> Vec<Case> {
    let command = |kind: u32| json!({"nodeId": "wire", "commandType": kind});
    let bare = |what, method, call, content_type, status| Case {
        what,
        method,
        call,
        content_type,
        body: json!({}),
        status,
        code: None,
    };
    vec![
        case("GetNode", json!({"nodeId": "missing-node"}), 404, "not_found"),
        case("Heartbeat", json!({"node_id": "missing-node"}), 404, "not_found"),
        case("ReportHealth", json!({"nodeId": "missing-node"}), 404, "not_found"),
        case("GetInstance", json!({"instanceId": "none"}), 404, "not_found"),
        case("RegisterNode", json!({}), 400, "invalid_argument"),
        case("RegisterNode", json!({"nodeId": "x".repeat(10_000)}), 400, "invalid_argument"),
        case("RegisterNode", json!({"nodeId": "bell\u{7}"}), 400, "invalid_argument"),
        case("RegisterNode", json!({"nodeId": 7}), 400, "invalid_argument"),
        case("IssueCommand", command(0), 400, "invalid_argument"),
        // Uncordon fails because the node is neither cordoned nor unhealthy.
        case("IssueCommand", command(5), 400, "failed_precondition"),
        case("ListNodes", json!({"status": 99}), 400, "invalid_argument"),
        bare("an unknown method", Method::POST, "NoSuchCall", "application/json", 404),
        bare("a write by GET", Method::GET, "RegisterNode", "application/json", 405),
        bare("an unknown content type", Method::POST, "GetNode", "text/plain", 415),
    ]
}

async fn send(http: &Client, address: &str, case: &Case) -> Response {
    let url = format!("http://{address}/{SERVICE}/{}", case.call);
    let request = http.request(case.method.clone(), url).header("content-type", case.content_type);
    request.body(case.body.to_string()).timeout(LIMIT).send().await.unwrap()
}

/// Posts JSON with a Connect deadline, and returns the HTTP status, the body and the elapsed time.
async fn within(
    (http, clock): (&Client, &Clock),
    address: &str,
    (call, body): (&str, Value),
    timeout: Duration,
) -> (u16, Value, Duration) {
    let begun = clock.now();
    let request = http
        .post(format!("http://{address}/{SERVICE}/{call}"))
        .header("connect-timeout-ms", timeout.as_millis().to_string())
        .timeout(LIMIT);
    let answer = request.json(&body).send().await.unwrap();
    let status = answer.status().as_u16();
    let body = answer.json().await.unwrap();
    (status, body, clock.now().since(begun))
}

#[tokio::test]
async fn every_replica_returns_documented_errors_and_honors_deadlines() {
    let turn = Turn::take().await;
    let mut group = Group::start(&turn.host, group()).await.unwrap();
    let register = api::RegisterNodeRequest { node_id: "wire".to_owned(), ..Default::default() };
    let client = group.client().unwrap();
    client.call::<RegisterNode>(register, &CallOptions::default()).await.unwrap();
    navarch_host::install_crypto_provider();
    let http = Client::new();
    for address in group.addresses() {
        for case in cases() {
            let answer = send(&http, &address, &case).await;
            let context = format!("{address}: {} ({}): {answer:?}", case.call, case.what);
            assert_eq!(answer.status().as_u16(), case.status, "{context}");
            if let Some(code) = case.code {
                let applied = answer.headers().contains_key("navarch-applied-index");
                let error: Value = answer.json().await.unwrap();
                assert_eq!(error["code"], code, "{context}: {error}");
                let message = error["message"].as_str().unwrap_or_default();
                assert_ne!(message, "", "{context}: {error}");
                // Clients of the Go implementation match on this exact message.
                let words = "node not found: missing-node";
                let names_node = case.body.to_string().contains("missing-node");
                assert_eq!(message.starts_with(words), names_node, "{error}");
                assert!(applied || code == "invalid_argument", "{context}: no index");
            }
        }
        // A poll with no commands returns shortly before the caller's deadline.
        let timeout = Duration::from_secs(2);
        let poll = ("PollCommands", json!({"nodeId": "wire"}));
        let (status, body, took) = within((&http, &turn.host.clock), &address, poll, timeout).await;
        assert_eq!((status, body), (200, json!({})), "{address} after {took:?}");
        assert!(took >= timeout / 2, "{address} answered after {took:?}");
    }

    // With only one replica left, a call waits until its deadline and then gets an explanatory
    // error.
    let leader = group.leader(LIMIT).await.unwrap();
    let alone = (leader + 1) % group.len();
    // The follower is killed before the leader, so that the remaining replica cannot be elected. As
    // a leader without a quorum, it would fail calls before their deadline.
    for other in [(leader + 2) % group.len(), leader] {
        group.kill(other).await.unwrap();
    }
    let address = group.address(alone);
    let timeout = Duration::from_secs(3);
    loop {
        let register = ("RegisterNode", json!({"nodeId": "late"}));
        let (status, error, took) =
            within((&http, &turn.host.clock), address, register, timeout).await;
        if error["code"] == "deadline_exceeded" {
            // The replica still assumed that the old leader was alive, so the call may have been
            // forwarded to that leader.
            assert_eq!(status, 504, "{error}");
            continue;
        }
        assert_eq!((status, &error["code"]), (503, &json!("unavailable")), "{error}");
        assert!(took >= timeout / 2, "failed too early, after {took:?}: {error}");
        let message = error["message"].as_str().unwrap();
        assert!(message.contains("the request had no effect: retry"), "{error}");
        break;
    }
}
