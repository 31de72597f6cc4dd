use std::sync::Arc;

use futures::{TryStreamExt as _, stream::FuturesUnordered};
use navarch::client::{
    Balance, CallError, CallOptions, Client, ClientOptions,
    rpc::{GetFleetStatus, RegisterNode},
};
use navarch_chaos::{
    Host,
    proc::{Group, GroupOptions, Security},
    shim::{FaultSwitch, Shim},
    until,
};
use navarch_proto::api;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;
use tonic::Code;

use crate::group::{LIMIT, Turn, group};

const OPEN_FILES: u64 = 400;
/// Number of log entries between snapshots.
const SNAPSHOT_EVERY: u64 = 20;

/// A replica that runs out of file descriptors cannot write its next snapshot and stops.
#[tokio::test]
async fn connection_limit_reserves_file_descriptors_for_snapshots() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let options = GroupOptions { replicas: 1, ..group() };
    let mut group = Group::prepare(host, options).unwrap();
    group.set_snapshot_every(0, Some(SNAPSHOT_EVERY)).unwrap();
    group.start_replica(0).unwrap();
    group.wait_all_ready(LIMIT).await.unwrap();
    let client = group.client_of(0);
    let register = async |number: u64| {
        let node = api::RegisterNodeRequest { node_id: format!("n{number}"), ..Default::default() };
        client.call::<RegisterNode>(node, &CallOptions::default()).await.unwrap();
    };
    // This client connects first, before other connections reach the replica's connection limit.
    register(0).await;
    let replica = Pid::from_raw(group.process_id(0).unwrap().try_into().unwrap());
    let files = Rlimit { current: Some(OPEN_FILES), maximum: Some(OPEN_FILES) };
    prlimit(Some(replica.unwrap()), Resource::Nofile, files).unwrap();

    let mut others = Vec::new();
    for _ in 0..OPEN_FILES {
        others.push(TcpStream::connect(group.address(0)).await.unwrap());
    }
    let log = || std::fs::read_to_string(group.log(0)).unwrap();
    let waiting = until(host, "a refusal in the log", LIMIT, || async {
        if log().contains("too many connections") { Ok(()) } else { Err(log()) }
    });
    waiting.await.unwrap();
    let status = client.call::<GetFleetStatus>(Default::default(), &CallOptions::default()).await;
    let reasons = status.unwrap().message.breakers;
    assert!(reasons.iter().any(|reason| reason.contains("refused connections")), "{reasons:?}");
    for number in 1..=5 * SNAPSHOT_EVERY {
        register(number).await;
    }
    let log = log();
    assert!(log.contains("limit=300"), "{log}");
    assert!(!log.contains("Too many open files"), "{log}");
    group.check_running().unwrap();
}

fn agent_options(host: &Host) -> ClientOptions {
    let options = ClientOptions::new(host.clock.clone(), Arc::clone(&host.spawner));
    ClientOptions { balance: Balance::Sticky, keepalive: LIMIT, ..options }
}

/// Sends many registrations to replica 0 at once, and returns the first error.
async fn first_error_of_a_burst(host: &Host, group: &Group) -> CallError {
    let agent = Client::new(&group.addresses()[..1], agent_options(host)).unwrap();
    let options = CallOptions { tries: 1, ..CallOptions::within(LIMIT) };
    let register = |number: u32| {
        let node = api::RegisterNodeRequest { node_id: format!("n{number}"), ..Default::default() };
        agent.call::<RegisterNode>(node, &options)
    };
    let calls: FuturesUnordered<_> = (0..50).map(register).collect();
    calls.try_collect::<Vec<_>>().await.unwrap_err()
}

#[tokio::test]
async fn agents_are_asked_to_retry_later_while_earlier_registrations_are_slow() {
    let turn = Turn::take().await;
    let shim = match Shim::build().await.unwrap() {
        Ok(shim) => Some(shim),
        Err(why) => return navarch_testing::skip(&why),
    };
    let group =
        Group::start(&turn.host, GroupOptions { replicas: 1, shim, ..group() }).await.unwrap();
    group.controls(0).unwrap().set(FaultSwitch::SyncDelayUs, 700_000).unwrap();
    let deferred = first_error_of_a_burst(&turn.host, &group).await;
    assert_eq!(deferred.code(), Code::ResourceExhausted, "{deferred}");
    assert!(deferred.retry_after().is_some());
}

#[tokio::test]
async fn missing_leader_is_not_reported_to_agents_as_overload() {
    let turn = Turn::take().await;
    let mut group = Group::start(&turn.host, group()).await.unwrap();
    for index in 0..3 {
        group.kill(index).await.unwrap();
    }
    group.start_replica(0).unwrap();
    let alone = until(&turn.host, "a replica without a leader", LIMIT, || async {
        (group.view(0).await?.leader_id == 0).then_some(()).ok_or(String::new())
    });
    alone.await.unwrap();
    let error = first_error_of_a_burst(&turn.host, &group).await;
    assert!(error.to_string().contains("no leader is known"), "{error}");
}

#[tokio::test]
async fn full_follower_defers_new_agents_serves_operators_and_pauses_lost_node_detection() {
    let (turn, directory) = (Turn::take().await, tempfile::tempdir().unwrap());
    let security = Security::create(&group().program, directory.path().join("tls")).await.unwrap();
    let options = GroupOptions { security: Some(security), ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let follower = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    let process = Pid::from_raw(group.process_id(follower).unwrap().try_into().unwrap());
    let files = Rlimit { current: Some(OPEN_FILES), maximum: Some(OPEN_FILES) };
    prlimit(Some(process.unwrap()), Resource::Nofile, files).unwrap();
    let client = |balance| {
        let ca_file = Some(directory.path().join("tls/ca.pem"));
        let options = ClientOptions { ca_file, balance, ..agent_options(&turn.host) };
        Client::new(&group.addresses()[follower..=follower], options).unwrap()
    };

    // These clients have no token, but each keeps its connection.
    let (mut agents, options) = (Vec::new(), CallOptions::within(LIMIT));
    let refused = loop {
        let agent = client(Balance::Sticky);
        let error = agent.call::<RegisterNode>(Default::default(), &options).await.unwrap_err();
        if error.code() == Code::ResourceExhausted || agents.len() > 300 {
            break error;
        }
        agents.push(agent);
    };
    assert!(
        refused.to_string().contains("overloaded") && refused.retry_after().is_some(),
        "{refused}"
    );
    assert!(client(Balance::EachCall).find_ready_replica(LIMIT).await);
    let operator = group.client_of((follower + 1) % 3);
    let paused = until(&turn.host, "the pause in the leader's status", LIMIT, || async {
        let status = operator.call::<GetFleetStatus>(Default::default(), &options).await;
        let reasons = status.unwrap().message.breakers.concat();
        reasons.contains("lost-node detection is paused").then_some(()).ok_or(reasons)
    });
    paused.await.unwrap();
}
