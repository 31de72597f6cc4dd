//! Tests of tokens that are scoped to one pool. Everything in the other pool has a distinctive
//! name, so that leaks are easy to detect.

use std::{
    fs,
    io::Read as _,
    path::Path,
    process::{Command, Stdio},
    time::Duration,
};

use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::DESCRIPTORS;
use prost_reflect::DescriptorPool;
use reqwest::Client;

use crate::group::{LIMIT, Turn, group, roles::cli_output_as, workloads::cli_output};

/// The marker that appears in every name in the other pool.
const MARKER: &str = "okapi";
/// A name that does not exist in the fleet.
const UNKNOWN: &str = "zorro";

/// Starts a group with the pools `lab` and `okapi`, each with one machine. Also returns a directory
/// for token files.
async fn fleet(turn: &Turn) -> (Group, tempfile::TempDir) {
    let pool = |name: &str| {
        format!(
            "  {name}: {{provider: cloud, instance_type: {name}-type, min_nodes: 1, max_nodes: 2, labels: {{for: {name}}}}}\n"
        )
    };
    let sections = format!(
        "\nproviders:\n  cloud: {{type: http, url: \"http://{{cloud}}\"}}\npools:\n{}{}",
        pool("lab"),
        pool(MARKER)
    );
    let server = ["heartbeat_interval: 1s", "autoscale_interval: 1s"].map(str::to_owned);
    let options = GroupOptions {
        fleet: FleetFile { server: server.into(), sections },
        cloud: Some(vec!["--gpu-count".to_owned(), "2".to_owned()]),
        ..group()
    };
    let group = Group::start(&turn.host, options).await.unwrap();
    let servers = group.addresses().join(",");
    until(&turn.host, "a node in each pool", LIMIT, || async {
        let list = cli_output(&servers, "pool list -o wide").await;
        let nodes = cli_output(&servers, "list").await;
        let ready = nodes.matches("active").count() >= 2;
        if ready { Ok(()) } else { Err(format!("{list}{nodes}")) }
    })
    .await
    .unwrap();
    (group, tempfile::tempdir().unwrap())
}

fn client() -> Client {
    // `reqwest` needs a crypto provider even without TLS. Only the first call installs it.
    navarch_host::install_crypto_provider();
    Client::new()
}

fn secret(file: &Path) -> String {
    fs::read_to_string(file).unwrap().trim().to_owned()
}

/// Makes a Connect call and returns the HTTP status and body.
async fn connect_call(
    http: &Client,
    server: &str,
    token: &str,
    path: &str,
    body: &str,
) -> (u16, String) {
    let request = http
        .post(format!("http://{server}{path}"))
        .bearer_auth(token)
        .header("content-type", "application/json")
        .body(body.to_owned());
    let answer = request.timeout(Duration::from_secs(30)).send().await.unwrap();
    (answer.status().as_u16(), answer.text().await.unwrap())
}

/// Returns request bodies that put `id` into each identifier field.
fn requests(id: &str) -> Vec<String> {
    let fields = ["nodeId", "instanceId", "name", "pool", "gpu", "uuid", "commandId"];
    let named = fields.map(|field| format!("{{\"{field}\": \"{id}\"}}"));
    let subjects = ["pool", "node", "instance", "gpu"].into_iter().flat_map(|kind| {
        [
            format!("{{\"subject\": \"{kind}/{id}\"}}"),
            format!("{{\"scope\": \"{kind}\", \"name\": \"{id}\"}}"),
        ]
    });
    named.into_iter().chain(subjects).collect()
}

#[tokio::test]
async fn pool_scoped_token_gets_the_same_errors_for_other_pools_as_for_nonexistent_pools() {
    let turn = Turn::take().await;
    let (group, folder) = fleet(&turn).await;
    let servers = group.addresses();
    let file = folder.path().join("bo");
    let made = format!("token create bo --role operator --pool lab --out {}", file.display());
    assert!(cli_output(&servers[0], &made).await.starts_with("0 "));
    let token = secret(&file);
    let list = cli_output_as(&file, &servers[0], "list -o name");
    assert_eq!(list.lines().count(), 1, "{list}");
    assert!(cli_output_as(&file, &servers[1], "pool scale lab --nodes 1").starts_with("0 "));

    let foreign = cli_output(&servers[0], &format!("instance list --pool {MARKER} -o json")).await;
    let foreign: serde_json::Value =
        serde_json::from_str(foreign.trim_start_matches("0 ")).unwrap();
    let foreign = &foreign[0];
    let ids = ["instance_id", "node_id", "provider_ref"];
    let ids = ids.map(|key| foreign[key].as_str().unwrap().to_owned());
    let methods = DescriptorPool::decode(DESCRIPTORS).unwrap();
    let methods = methods.services().filter(|service| service.package_name() == "navarch");
    let http = client();
    let names: Vec<&str> = ids.iter().map(String::as_str).chain([MARKER]).collect();
    let plain = |text: &str| {
        names.iter().chain(&[UNKNOWN]).fold(text.to_owned(), |text, name| text.replace(name, "X"))
    };
    let mut calls = 0;
    for method in methods.flat_map(|service| service.methods().collect::<Vec<_>>()) {
        let path = format!("/{}/{}", method.parent_service().full_name(), method.name());
        if method.is_server_streaming() {
            continue;
        }
        let server = &servers[calls % 3];
        let (_, response) = connect_call(&http, server, &token, &path, "{}").await;
        assert!(names.iter().all(|name| !response.contains(name)), "{path}: {response}");
        for name in &names {
            for (body, strange) in requests(name).iter().zip(requests(UNKNOWN)) {
                let (code, response) = connect_call(&http, server, &token, &path, body).await;
                let (same, unknown_response) =
                    connect_call(&http, server, &token, &path, &strange).await;
                // A successful response must not name anything outside the token's pools. Only
                // errors are compared in full, because the order of results may vary.
                match code {
                    200 => assert!(
                        names.iter().all(|name| !response.contains(name)),
                        "{path}: {response}"
                    ),
                    _ => assert_eq!(plain(&response), plain(&unknown_response), "{path} {body}"),
                }
                assert_eq!(code, same, "{path} {body}: {response}");
                calls += 1;
            }
        }
    }
    assert!(calls > 1_000, "{calls}");
}

#[tokio::test]
async fn pool_scoped_token_sees_and_changes_only_the_operations_of_its_pool() {
    let turn = Turn::take().await;
    let (group, folder) = fleet(&turn).await;
    let (server, file) = (group.address(0), folder.path().join("bo"));
    let made = format!("token create bo --role operator --pool lab --out {}", file.display());
    assert!(cli_output(server, &made).await.starts_with("0 "));
    for (pool, id) in [(MARKER, "op-1"), ("lab", "op-2")] {
        let repaired = cli_output(server, &format!("node repair --pool {pool} --replace")).await;
        assert!(repaired.starts_with("0 ") && repaired.contains(id), "{repaired}");
    }
    let listed = cli_output_as(&file, server, "operation list --all -o name");
    assert!(listed.contains("op-2") && !listed.contains("op-1"), "{listed}");
    let (http, token) = (client(), secret(&file));
    for method in ["GetOperation", "CancelOperation", "RetryOperation"] {
        let path = format!("/navarch.OperatorService/{method}");
        let mut responses = Vec::new();
        for id in ["op-1", "op-99", "op-2"] {
            let body = format!("{{\"operationId\": \"{id}\"}}");
            let (code, response) = connect_call(&http, server, &token, &path, &body).await;
            responses.push((code, response.replace(id, "X")));
        }
        assert_eq!((responses[0].0, &responses[0]), (404, &responses[1]), "{method}");
        assert_ne!(responses[2].0, 404, "{method}: {}", responses[2].1);
    }
}

#[tokio::test]
async fn pool_scoped_token_sees_the_fleet_pause_but_cannot_change_it() {
    let turn = Turn::take().await;
    let (group, folder) = fleet(&turn).await;
    let (server, file) = (group.address(0), folder.path().join("bo"));
    let made = format!("token create bo --role operator --pool lab --out {}", file.display());
    for line in [made, format!("pause --reason {MARKER}")] {
        assert!(cli_output(server, &line).await.starts_with("0 "), "{line}");
    }
    for (line, code, text) in [
        ("pause", "6 ", "affects the whole fleet"),
        ("resume", "6 ", "affects the whole fleet"),
        ("pool resume lab", "0 ", "`navarch resume`"),
        ("status", "0 ", "an operator paused the fleet"),
        ("explain pool lab", "0 ", "`navarch resume`"),
        ("node repair --pool lab --replace", "1 ", "`navarch resume`"),
        ("rollout start --pool lab --action replace --yes", "1 ", "`navarch resume`"),
    ] {
        let output = cli_output_as(&file, server, line);
        assert!(output.starts_with(code) && output.contains(text), "{line}: {output}");
        assert!(!output.contains(MARKER), "{line}: {output}");
    }
}

#[tokio::test]
async fn revoking_a_token_closes_its_event_stream_and_metrics_endpoint_can_require_a_token() {
    let turn = Turn::take().await;
    let mut options = group();
    options.fleet.server.extend(["metrics: token", "require_token: true"].map(str::to_owned));
    let group = Group::start(&turn.host, options).await.unwrap();
    let (servers, folder) = (group.addresses(), tempfile::tempdir().unwrap());
    let refused = cli_output(&servers[0], "status").await;
    assert!(refused.starts_with("6 ") && refused.contains("requires a token"), "{refused}");
    let admin = group.data_dir(0).join("admin.token");
    let file = folder.path().join("vic");
    let made = format!("token create vic --role viewer --out {}", file.display());
    let made = cli_output_as(&admin, &servers[0], &made);
    assert!(made.starts_with("0 "), "{made}");

    let metrics = |token: String| {
        let request = client().get(format!("http://{}/metrics", servers[1])).bearer_auth(token);
        async { request.send().await.unwrap().status().as_u16() }
    };
    assert_eq!((metrics(secret(&file)).await, metrics("none".to_owned()).await), (200, 401));

    let mut watch = Command::new(env!("CARGO_BIN_EXE_navarch"))
        .args(["--server", &servers[1], "events", "--follow"])
        .env("NAVARCH_TOKEN_FILE", &file)
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    turn.host.clock.sleep(Duration::from_secs(1)).await;
    assert!(watch.try_wait().unwrap().is_none(), "the watch must still be running");
    assert!(cli_output_as(&admin, &servers[0], "token revoke vic").starts_with("0 "));
    until(&turn.host, "the end of the watch", LIMIT, || {
        let ended =
            watch.try_wait().unwrap().ok_or_else(|| "the watch is still running".to_owned());
        async { ended }
    })
    .await
    .unwrap();
    let mut response = String::new();
    watch.stderr.take().unwrap().read_to_string(&mut response).unwrap();
    assert!(response.contains("revoked"), "{response}");
    let audit = cli_output_as(&admin, &servers[0], "audit -o wide");
    for expected in ["local:r1", "token-created", "token-revoked", "127.0.0.1"] {
        assert!(audit.contains(expected), "{expected}: {audit}");
    }
}

/// The `Host` check protects against DNS rebinding.
#[tokio::test]
async fn unauthenticated_browser_request_with_an_unknown_host_header_is_forbidden() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, group()).await.unwrap();
    let address = group.address(0);
    let call = |host: &str, agent: &str| {
        let path = "/navarch.OperatorService/ListPools";
        let request = client()
            .post(format!("http://{address}{path}"))
            .header("host", host)
            .header("user-agent", agent)
            .header("content-type", "application/json")
            .body("{}");
        async { request.send().await.unwrap().status().as_u16() }
    };
    let browser = "Mozilla/5.0 (X11; Linux x86_64)";
    assert_eq!(call("pictures.example:50051", browser).await, 403);
    assert_eq!(call(address, browser).await, 200);
    assert_eq!(call("localhost:50051", browser).await, 200);
    assert_eq!(
        call("navarch.example:50051", "connect-go/1.18").await,
        200,
        "the check must not apply to other clients"
    );
}
