//! Tests that a healthy fleet causes no log writes or quorum reads, yet no change goes unnoticed.

use std::sync::Arc;

use navarch::client::{CallOptions, Client, Rpc, rpc};
use navarch_agent::{Agent, AgentConfig, client_options};
use navarch_chaos::{
    proc::{Group, GroupOptions},
    until,
};
use navarch_proto::api::{self, HealthStatus};
use tokio_util::sync::CancellationToken;
use tonic::Code;

use crate::group::{LIMIT, Turn, group, workloads::cli_output};

async fn call<R: Rpc>(client: &Client, request: R::Request) -> R::Response {
    client.call::<R>(request, &CallOptions::default()).await.unwrap().message
}

pub(super) async fn metric(group: &Group, index: usize, name: &str) -> f64 {
    let text = group.get(index, "/metrics", LIMIT).await.unwrap().body;
    let value = text.lines().find_map(|line| line.strip_prefix(&format!("navarch_{name} ")));
    value.unwrap_or_else(|| panic!("no {name} in {text}")).parse().unwrap()
}

/// Starts a group with node `n`, whose secret is `s`.
async fn start(turn: &Turn, options: GroupOptions) -> (Group, Client) {
    let group = Group::start(&turn.host, options).await.unwrap();
    let client = group.client().unwrap();
    let secret_hash = blake3::hash(b"s").as_bytes().to_vec();
    let node = api::RegisterNodeRequest { node_id: "n".into(), secret_hash, ..Default::default() };
    let created = cli_output(group.address(0), "token create joiner --role join").await;
    let token = created.split_whitespace().find(|word| word.starts_with("nvr_") && word.len() > 30);
    let joiner = group
        .client_of(group.leader(LIMIT).await.unwrap())
        .with_token(&token.expect(&created).into())
        .unwrap();
    assert!(call::<rpc::RegisterNode>(&joiner, node).await.secret_accepted);
    (group, client)
}

#[tokio::test]
async fn repeated_reports_from_a_healthy_node_are_not_written_to_the_raft_log() {
    let turn = Turn::take().await;
    let (group, client) = start(&turn, GroupOptions { replicas: 1, ..group() }).await;
    let report = async |status: HealthStatus| {
        let result = api::HealthCheckResult {
            check_name: "boot".into(),
            status: status.into(),
            ..Default::default()
        };
        let request = api::ReportHealthRequest {
            node_id: "n".into(),
            results: vec![result],
            ..Default::default()
        };
        let answer =
            client.call::<rpc::ReportHealth>(request, &CallOptions::default()).await.unwrap();
        assert!(answer.message.health_check_interval_seconds > 0);
        (answer.applied_index.unwrap(), answer.message.health_version)
    };
    let version = async || {
        let request = api::HeartbeatRequest { node_id: "n".into(), ..Default::default() };
        call::<rpc::Heartbeat>(&client, request).await.health_version
    };
    assert_eq!(version().await, 0, "a node of unknown health must report");
    let (_, healthy) = report(HealthStatus::Healthy).await;
    assert_ne!(healthy, 0);
    for _ in 0..50 {
        assert_eq!((report(HealthStatus::Healthy).await.1, version().await), (healthy, healthy));
    }
    assert_eq!(metric(&group, 0, "health_reports_logged_total").await, 1.0);

    cli_output(group.address(0), "cordon n").await;
    assert_eq!(version().await, 0, "a node that is not active must report");
    cli_output(group.address(0), "uncordon n").await;
    assert!(![0, healthy].contains(&version().await));

    let (first, _) = report(HealthStatus::Unhealthy).await;
    let (second, version) = report(HealthStatus::Unhealthy).await;
    assert!(second > first && version == 0, "a repeated failure counts");

    let events = vec![api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
        ..Default::default()
    }];
    let xid = api::ReportHealthRequest { node_id: "n".into(), events, ..Default::default() };
    call::<rpc::ReportHealth>(&client, xid).await;
    assert_eq!(report(HealthStatus::Healthy).await.1, 0);
    let events = cli_output(group.address(0), "events --since 0 --kind node-health-changed").await;
    assert!(events.lines().last().unwrap().contains("still unhealthy"), "{events}");
}

/// Starts a long poll with the node's secret, runs `meanwhile`, and returns the poll's error.
async fn failed_poll(group: &Group, index: usize, meanwhile: impl Future) -> (Code, String) {
    let (client, node_id) = (group.client_of(index), "n".to_owned());
    let read = || call::<rpc::GetNode>(&client, api::GetNodeRequest { node_id: node_id.clone() });
    read().await;
    let node = client.with_token(&"nvn_s_n".into()).unwrap();
    let options = CallOptions { tries: 1, ..CallOptions::within(2 * LIMIT) };
    let request = api::PollCommandsRequest { node_id: node_id.clone() };
    let then = async {
        // This read shares the long poll's connection, so its response shows that the replica has
        // received the poll.
        read().await;
        meanwhile.await;
    };
    let (polled, ()) = tokio::join!(node.call::<rpc::PollCommands>(request, &options), then);
    let error = polled.unwrap_err();
    (error.code(), error.to_string())
}

#[tokio::test]
async fn command_long_poll_fails_when_the_leader_is_lost_or_the_node_secret_is_revoked() {
    let turn = Turn::take().await;
    let (mut group, client) = start(&turn, group()).await;
    let follower = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    let others = [(follower + 1) % 3, (follower + 2) % 3];
    let isolate = async { others.map(|index| group.pause(index).unwrap()) };
    let (_, message) = failed_poll(&group, follower, isolate).await;
    assert!(message.contains("no contact with a leader"), "{message}");
    others.into_iter().for_each(|index| group.resume(index).unwrap());
    group.wait_all_ready(LIMIT).await.unwrap();

    let revoke = async {
        let reset = api::ResetNodeSecretRequest { node_id: "n".into(), ..Default::default() };
        call::<rpc::ResetNodeSecret>(&client, reset).await;
        let command_type = api::NodeCommandType::RunDiagnostic.into();
        let command =
            api::IssueCommandRequest { node_id: "n".into(), command_type, ..Default::default() };
        call::<rpc::IssueCommand>(&client, command).await;
    };
    assert_eq!(failed_poll(&group, follower, revoke).await.0, Code::Aborted);
}

#[tokio::test]
async fn agents_behind_a_load_balancer_rebalance_from_one_replica_to_the_others() {
    const AGENTS: usize = 24;
    let (turn, mut options) = (Turn::take().await, group());
    options.fleet.server = vec!["heartbeat_interval: 2s".to_owned()];
    let (group, _) = start(&turn, options).await;
    let (host, stop) = (&turn.host, CancellationToken::new());
    let balancer = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = balancer.local_addr().unwrap().to_string();
    for number in 0..AGENTS {
        let options = client_options(host.clock.clone(), Arc::clone(&host.spawner));
        let client = Client::new(std::slice::from_ref(&address), options).unwrap();
        let config = AgentConfig::new(format!("a{number}"));
        let agent = Agent::new(config, client, host.clock.clone(), Arc::clone(&host.spawner));
        tokio::spawn(agent.run(stop.clone()));
    }
    let (replicas, at_first) = (group.addresses(), Arc::new(()));
    let open = Arc::downgrade(&at_first);
    let (all_connected, connected) = tokio::sync::oneshot::channel();
    tokio::spawn(async move {
        let forward = async |index: usize, counted: Option<Arc<()>>| {
            let (mut agent, _) = balancer.accept().await.unwrap();
            let mut replica = tokio::net::TcpStream::connect(&replicas[index]).await.unwrap();
            tokio::spawn(async move {
                let _ = tokio::io::copy_bidirectional(&mut agent, &mut replica).await;
                drop(counted);
            });
        };
        for _ in 0..AGENTS {
            forward(0, Some(Arc::clone(&at_first))).await;
        }
        drop(at_first);
        all_connected.send(()).unwrap();
        for index in [1, 2].into_iter().cycle() {
            forward(index, None).await;
        }
    });
    host.clock.timeout(LIMIT, connected).await.unwrap().unwrap();
    let spread = until(host, "closed connections to the first replica", LIMIT, || async {
        let open = open.strong_count();
        if open <= AGENTS * 2 / 3 { Ok(()) } else { Err(format!("{open} are open")) }
    });
    spread.await.unwrap();
    stop.cancel();
}

#[tokio::test]
async fn client_skips_a_frozen_replica_and_finds_no_ready_replica_without_a_quorum() {
    let turn = Turn::take().await;
    let mut group = Group::start(&turn.host, group()).await.unwrap();
    let leader = group.leader(LIMIT).await.unwrap();
    let (frozen, timeout) = ((leader + 1) % 3, std::time::Duration::from_secs(2));
    let options = client_options(turn.host.clock.clone(), Arc::clone(&turn.host.spawner));
    let addresses = group.addresses();
    let client = || Client::new(&addresses, options.clone()).unwrap();
    group.pause(frozen).unwrap();
    // Each client starts at a random replica.
    let searches = (0..20).map(async |_| {
        let client = client();
        assert!(client.find_ready_replica(timeout).await);
        let once = CallOptions { tries: 1, ..CallOptions::default() };
        client.call::<rpc::ListNodes>(Default::default(), &once).await.unwrap();
    });
    futures::future::join_all(searches).await;
    group.kill(leader).await.unwrap();
    assert!(!client().find_ready_replica(timeout).await);
}
