use navarch::client::{
    CallOptions,
    rpc::{GetFleetStatus, RegisterNode},
};
use navarch_chaos::{proc::Group, until};
use navarch_proto::api;
use rustix::process::{Pid, Resource, Rlimit, prlimit};
use tokio::net::TcpStream;

use crate::group::{LIMIT, Turn, group};

const OPEN_FILES: u64 = 400;
/// Number of log entries between snapshots.
const SNAPSHOT_EVERY: u64 = 20;

/// A replica that runs out of file descriptors cannot write its next snapshot and stops.
#[tokio::test]
async fn connection_limit_reserves_file_descriptors_for_snapshots() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let options = navarch_chaos::proc::GroupOptions { replicas: 1, ..group() };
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
