//! Tests of join tokens, with which launched machines authenticate.

use std::{fs, path::Path};

use navarch::client::{
    CallOptions, Client,
    rpc::{GetLevel, ListInstances, RegisterNode, ResetNodeSecret},
};
use navarch_chaos::{
    proc::{CloudApi, FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::api;
use tonic::Code;

use crate::group::{
    LIMIT, Turn, group,
    nodes::{
        AGENTS, OPERATORS, agent, client, healthy, report_fatal_xid, start_with_tokens, variables,
    },
    roles::cli_output_as,
};

/// Starts a group that launches one machine, whose simulated agent never boots.
async fn start(turn: &Turn, folder: &Path) -> Group {
    let sections = format!(
        "{}
providers:
  cloud: {{{}}}
pools:
  a: {{provider: cloud, instance_type: small, min_nodes: 1, max_nodes: 1, user_data: agent}}
",
        CloudApi::sections(folder).unwrap(),
        CloudApi::Http.provider()
    );
    let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 5s", "autoscale_interval: 1s"];
    let server = server.map(str::to_owned).to_vec();
    let options = GroupOptions {
        environment: variables(&[
            ("NAVARCH_AUTH_TOKEN", OPERATORS),
            ("NAVARCH_AGENT_TOKEN", AGENTS),
        ]),
        fleet: FleetFile { server, sections },
        cloud: Some(["--boot-delay", "1h", "--gpu-count", "1"].map(str::to_owned).to_vec()),
        ..group()
    };
    Group::start(&turn.host, options).await.unwrap()
}

async fn launched(turn: &Turn, operator: &Client) -> api::InstanceInfo {
    until(&turn.host, "a machine", LIMIT, || async {
        let request = api::ListInstancesRequest::default();
        let answer = operator.call::<ListInstances>(request, &CallOptions::default()).await;
        let instances = answer.map_err(|error| error.to_string())?.message.instances;
        let known = instances.iter().find(|one| !one.provider_ref.is_empty());
        known.cloned().ok_or_else(|| format!("{instances:?}"))
    })
    .await
    .unwrap()
}

/// Registers `node_id` with a secret hash filled with the byte `secret`. Returns the error code, if
/// any.
async fn register(client: &Client, node_id: &str, secret: u8) -> Option<Code> {
    let request = api::RegisterNodeRequest {
        node_id: node_id.to_owned(),
        secret_hash: vec![secret; 32],
        ..api::RegisterNodeRequest::default()
    };
    let answer = client.call::<RegisterNode>(request, &CallOptions::default()).await;
    answer.err().map(|error| error.code())
}

/// Tries to replace the secret of a node until its heartbeats have timed out. No attempt may succeed.
pub(crate) async fn refused_while_silent(turn: &Turn, client: &Client, node_id: &str) {
    until(&turn.host, "a refusal after the heartbeat timeout", LIMIT, || async {
        let request = api::RegisterNodeRequest {
            node_id: node_id.to_owned(),
            secret_hash: vec![1; 32],
            ..api::RegisterNodeRequest::default()
        };
        let answer = client.call::<RegisterNode>(request, &CallOptions::default()).await;
        let refusal = answer.expect_err("the node was taken over").to_string();
        if refusal.contains("NAVARCH_ALLOW_STATELESS_NODES") { Ok(()) } else { Err(refusal) }
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn join_credential_cannot_register_another_machine_or_displace_a_connected_or_silent_agent() {
    let turn = Turn::take().await;
    let folder = tempfile::tempdir().unwrap();
    let group = start(&turn, folder.path()).await;
    let operator = client(&turn, &group, OPERATORS);
    let machine = launched(&turn, &operator).await;
    let text = fs::read_to_string(folder.path().join("join.key")).unwrap();
    let key = *blake3::Hash::from_hex(text.trim()).unwrap().as_bytes();
    let order = &machine.instance_id;
    let join_token =
        |key: &[u8; 32]| format!("nvj_{}_{order}", blake3::keyed_hash(key, order.as_bytes()));
    let joining = client(&turn, &group, &join_token(&key));
    let node = machine.provider_ref.as_str();

    let forged = client(&turn, &group, &join_token(&[1; 32]));
    assert_eq!(register(&forged, node, 1).await, Some(Code::Unauthenticated));
    assert_eq!(register(&joining, "another", 1).await, Some(Code::PermissionDenied));
    let shared = client(&turn, &group, AGENTS);
    assert_eq!(register(&shared, node, 1).await, Some(Code::PermissionDenied));
    let mut agent = agent(&group, node, &join_token(&key));
    healthy(&turn, &operator, &agent, node).await;
    assert_eq!(report_fatal_xid(&joining, node).await, Some(Code::PermissionDenied));
    assert_eq!(
        register(&joining, node, 1).await,
        Some(Code::AlreadyExists),
        "registration must fail while the agent is connected"
    );
    agent.kill().await.unwrap();
    refused_while_silent(&turn, &joining, node).await;
}

#[tokio::test]
async fn join_token_readmits_a_node_only_after_a_reset_and_only_within_its_pools() {
    let turn = Turn::take().await;
    let group = start_with_tokens(&turn).await;
    let (operator, options) = (client(&turn, &group, OPERATORS), CallOptions::default());
    until(&turn.host, "the highest feature level", LIMIT, || async {
        let level = operator.call::<GetLevel>(api::GetLevelRequest::default(), &options).await;
        let level = level.map_err(|error| error.to_string())?.message.level;
        (level == navarch_fleet::HIGHEST_LEVEL).then_some(()).ok_or(level.to_string())
    })
    .await
    .unwrap();
    let admin = group.directory().join("admin");
    fs::write(&admin, OPERATORS).unwrap();
    let joiner = |name: &str, options: &str| {
        let file = group.directory().join(name);
        let create = format!("token create {name} --role join --out {}{options}", file.display());
        assert!(cli_output_as(&admin, &group.addresses()[0], &create).starts_with("0 "));
        client(&turn, &group, fs::read_to_string(file).unwrap().trim())
    };
    let (plain, scoped) = (joiner("plain", ""), joiner("scoped", " --pool other"));
    assert_eq!(register(&plain, "host", 1).await, None);
    assert_eq!(register(&operator, "secretless", 1).await, None);
    for node in ["host", "secretless"] {
        assert_eq!(register(&plain, node, 2).await, Some(Code::AlreadyExists), "{node}");
        let reset = api::ResetNodeSecretRequest { node_id: node.to_owned(), ..Default::default() };
        operator.call::<ResetNodeSecret>(reset, &options).await.unwrap();
        assert_eq!(register(&scoped, node, 2).await, Some(Code::AlreadyExists), "{node}");
        assert_eq!(register(&plain, node, 2).await, None, "{node}");
        assert_eq!(register(&plain, node, 3).await, Some(Code::AlreadyExists), "{node}");
    }
}
