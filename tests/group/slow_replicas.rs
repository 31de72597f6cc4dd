//! Tests of replicas with slow disks or high network latency.

use std::time::Duration;

use navarch::client::{CallOptions, rpc::RegisterNode};
use navarch_chaos::{
    proc::{
        Group, GroupOptions,
        links::{Effect, LinkEndpoint, Rule, between},
    },
    shim::{FaultSwitch, Shim},
    until,
};
use navarch_proto::api::RegisterNodeRequest;

use crate::group::{LIMIT, Turn, group, quiet_fleet::metric, skip, workloads::cli_output};

pub(super) async fn wait_for_status(turn: &Turn, address: &str, expected: &str) -> String {
    let shown = until(&turn.host, expected, LIMIT, || async {
        let status = cli_output(address, "status --timeout 1s").await;
        if status.contains(expected) { Ok(status) } else { Err(status) }
    });
    shown.await.unwrap()
}

#[tokio::test]
async fn slow_fsyncs_cause_no_failover_and_a_follower_with_a_hung_disk_is_reported_unhealthy() {
    let turn = Turn::take().await;
    let shim = match Shim::build().await.unwrap() {
        Ok(shim) => Some(shim),
        Err(why) => return skip(&why),
    };
    let election_timeout = Some(Duration::from_millis(600));
    let options = GroupOptions { shim, election_timeout, ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let leader = group.leader(LIMIT).await.unwrap();
    let write = async |id: &str| {
        let request = RegisterNodeRequest { node_id: id.to_owned(), ..Default::default() };
        group
            .client_of(leader)
            .call::<RegisterNode>(request, &CallOptions::default())
            .await
            .unwrap();
    };
    let delay = |index: usize, ms: i64| {
        group.controls(index % 3).unwrap().set(FaultSwitch::SyncDelayUs, ms * 1_000).unwrap();
    };
    write("a").await;
    let session = metric(&group, leader, "session").await;
    (0..3).for_each(|index| delay(index, 1_200));
    write("b").await;
    (0..3).for_each(|index| delay(index, 0));
    write("c").await;
    assert_eq!(metric(&group, leader, "session").await, session);

    delay(leader + 1, 100_000);
    write("d").await;
    wait_for_status(&turn, group.address(leader), "is unhealthy; no further replica may fail")
        .await;
}

#[tokio::test]
async fn status_command_recommends_new_raft_timings_when_latency_between_replicas_is_high() {
    let turn = Turn::take().await;
    let mut group =
        Group::start(&turn.host, GroupOptions { linked: true, ..group() }).await.unwrap();
    assert!(!wait_for_status(&turn, group.address(0), "Leader").await.contains("Timings"));
    let all = [0, 1, 2].map(LinkEndpoint::Replica);
    let effect = Effect::Delay(Duration::from_millis(60));
    group.links().unwrap().add(Rule { routes: between(&all, &all), effect });
    let status = wait_for_status(&turn, group.address(0), "Timings").await;
    assert!(status.contains("set cluster.timings to {heartbeat: "), "{status}");
    assert!(metric(&group, 0, "peer_round_trip_seconds{peer=\"r2\"}").await >= 0.12);
}
