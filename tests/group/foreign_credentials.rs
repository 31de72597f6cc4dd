//! Tests that credentials from another group and unknown tokens are rejected.

use std::{fs, time::Duration};

use futures::future::join_all;
use navarch::client::{CallOptions, Client, ClientOptions, rpc::RegisterNode};
use navarch_chaos::{
    proc::{Group, GroupOptions, http},
    until,
};
use navarch_proto::api;
use tonic::Code;

use crate::group::{
    Turn, group,
    nodes::{
        AGENTS, OPERATORS, agent, client, healthy, report_fatal_xid, start_with_tokens, variables,
    },
    roles::cli_output_as,
};

/// A marker in the other group's data that must never appear in a response.
const MARKER: &str = "okapi";

#[tokio::test]
async fn credentials_from_another_cluster_are_rejected_with_a_reason() {
    let turn = Turn::take().await;
    let home = start_with_tokens(&turn).await;
    let running = agent(&home, "node-a", AGENTS);
    healthy(&turn, &client(&turn, &home, OPERATORS), &running, "node-a").await;
    let folder = tempfile::tempdir().unwrap();
    let file = |name: &str| folder.path().join(name);
    fs::write(file("shared"), OPERATORS).unwrap();
    fs::write(file("agents"), AGENTS).unwrap();
    for (name, role) in [("ada", "admin"), ("rack", "join")] {
        let make = format!("token create {name} --role {role} --out {}", file(name).display());
        let made = cli_output_as(&file("shared"), &home.addresses()[0], &make);
        assert!(made.starts_with("0 "), "{made}");
    }
    fs::copy(home.data_dir(0).join("admin.token"), file("local")).unwrap();
    let secret = fs::read_to_string(home.directory().join("node-a/state/secret")).unwrap();
    let secret = format!("nvn_{}_node%2Da", secret.trim());
    fs::write(file("node"), &secret).unwrap();

    let tokens = [("NAVARCH_AUTH_TOKEN", "of-others"), ("NAVARCH_AGENT_TOKEN", "of-their-agents")];
    let options = GroupOptions { environment: variables(&tokens), ..group() };
    let other = Group::start(&turn.host, options).await.unwrap();
    for node_id in ["node-a", MARKER] {
        let node = api::RegisterNodeRequest {
            node_id: node_id.to_owned(),
            zone: MARKER.to_owned(),
            secret_hash: vec![7; 32],
            ..api::RegisterNodeRequest::default()
        };
        let theirs = client(&turn, &other, "of-others");
        theirs.call::<RegisterNode>(node, &CallOptions::default()).await.unwrap();
    }
    let strange = "belongs to another cluster";
    for server in other.addresses() {
        for (name, why) in [
            ("ada", strange),
            ("rack", strange),
            ("local", "admin.token belongs to another replica"),
            ("node", "does not know this node secret"),
            ("shared", "token"),
            ("agents", "token"),
        ] {
            for line in ["list -o wide", "status", "events --since 0"] {
                let cli_output = cli_output_as(&file(name), &server, line);
                let is_refused = cli_output.starts_with("6 ") && cli_output.contains(why);
                assert!(is_refused && !cli_output.contains(MARKER), "{name}: {line}: {cli_output}");
            }
        }
    }
    let posing = client(&turn, &other, &secret);
    assert_eq!(report_fatal_xid(&posing, "node-a").await, Some(Code::Unauthenticated));
}

/// The delay after failed authentication slows down token guessing. It also applies on plain HTTP
/// routes and on a replica without a quorum.
#[tokio::test]
async fn repeated_authentication_failures_are_delayed() {
    const SHORTEST_DELAY: Duration = Duration::from_millis(500);
    const LIMIT: Duration = Duration::from_secs(60);
    let turn = Turn::take().await;
    let (host, mut group) = (&turn.host, start_with_tokens(&turn).await);
    let address = group.addresses().remove(0);

    let begun = host.clock.now();
    let answers = join_all((0..30).map(|_| http::get(host, &address, "/v1/program", LIMIT))).await;
    assert!(answers.into_iter().all(|answer| answer.unwrap().status == 401));
    assert!(host.clock.now().since(begun) >= SHORTEST_DELAY);

    group.kill(1).await.unwrap();
    group.kill(2).await.unwrap();
    let options = ClientOptions {
        token: Some(format!("nvn_{}_a", "0".repeat(64)).into()),
        ..ClientOptions::new(host.clock.clone(), host.spawner.clone())
    };
    let stranger = Client::new(&[address], options).unwrap();
    let once = CallOptions { tries: 1, attempt_timeout: LIMIT, ..CallOptions::within(LIMIT) };
    let is_rejected = || async {
        let answer =
            stranger.call::<RegisterNode>(api::RegisterNodeRequest::default(), &once).await;
        let cli_output = answer.map(drop).unwrap_err().to_string();
        if cli_output.contains("call another replica") { Ok(()) } else { Err(cli_output) }
    };
    until(host, "a replica that is cut off", LIMIT, is_rejected).await.unwrap();
    let begun = host.clock.now();
    for answer in join_all((0..30).map(|_| is_rejected())).await {
        answer.unwrap();
    }
    assert!(host.clock.now().since(begun) >= SHORTEST_DELAY);
}
