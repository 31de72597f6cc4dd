use std::time::Duration;

use navarch::client::{
    CallOptions, Client,
    rpc::{AddReplica, RemoveReplica},
};
use navarch_chaos::{
    Host,
    load::{Workload, WorkloadOptions, check},
    proc::{Group, GroupView},
    until,
};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group};

fn load() -> WorkloadOptions {
    WorkloadOptions { writers: 3, ..WorkloadOptions::default() }
}

async fn add(client: &Client, group: &Group, index: usize) -> u64 {
    let request = api::AddReplicaRequest {
        name: group.name(index).to_owned(),
        address: group.peer_address(index).to_owned(),
        voter: true,
    };
    let answer = client.call::<AddReplica>(request, &CallOptions::within(LIMIT)).await.unwrap();
    answer.message.replica.unwrap().id
}

async fn remove(client: &Client, id: u64) {
    let request = api::RemoveReplicaRequest { id };
    client.call::<RemoveReplica>(request, &CallOptions::within(LIMIT)).await.unwrap();
}

/// Waits until the leader's membership consists of exactly `voters` voters.
async fn wait_for_voters(host: &Host, group: &Group, voters: usize) -> GroupView {
    until(host, "the voters", LIMIT, || async {
        let leader = group.leader(LIMIT).await.map_err(|error| error.to_string())?;
        let standing = group.view(leader).await?;
        let all = standing.replicas.iter().filter(|(_, _, voter)| *voter).count();
        if all == voters && standing.replicas.len() == voters {
            Ok(standing)
        } else {
            Err(format!("{standing:?}"))
        }
    })
    .await
    .unwrap()
}

/// Waits until more than 20 additional writes have been acknowledged.
async fn wait_for_more_writes(host: &Host, workload: &Workload) {
    let history = workload.history();
    let before = history.counts().writes;
    until(host, "further writes", LIMIT, || {
        let writes = history.counts().writes;
        std::future::ready(if writes > before + 20 { Ok(()) } else { Err(writes.to_string()) })
    })
    .await
    .unwrap();
}

#[tokio::test]
async fn wiped_replica_rejoins_with_a_new_id() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let workload = Workload::start(host, &group, load()).unwrap();
    wait_for_more_writes(host, &workload).await;
    let victim = (group.leader(LIMIT).await.unwrap() + 1) % group.len();
    let old = group.view(victim).await.unwrap().id;
    group.kill(victim).await.unwrap();
    group.wipe(victim).unwrap();
    group.start_replica(victim).unwrap();
    // The wiped replica must not rejoin automatically, because it may already have voted under its
    // old ID.
    let waiting = until(host, "the wiped replica", LIMIT, || group.view(victim));
    assert_eq!(waiting.await.unwrap().id, 0);
    let refused = group.readiness(victim, Duration::from_secs(5)).await.unwrap();
    assert_eq!(refused.status, 503, "{refused:?}");
    wait_for_more_writes(host, &workload).await;
    let client = group.client().unwrap();
    remove(&client, old).await;
    let new = add(&client, &group, victim).await;
    group.wait_ready(victim, LIMIT).await.unwrap();
    assert_ne!(new, old);
    assert_eq!(group.view(victim).await.unwrap().id, new);
    wait_for_voters(host, &group, 3).await;
    wait_for_more_writes(host, &workload).await;
    let history = workload.stop().await;
    assert_eq!(history.counts().failed_writes, 0, "{:#?}", history.failures());
    check(host, &group, &history, Vec::new()).await.unwrap();
    assert!(history.violations().is_empty(), "{:#?}", history.violations());
}

#[tokio::test]
async fn growing_to_five_replicas_and_back_to_three_fails_no_writes() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let workload = Workload::start(host, &group, load()).unwrap();
    let client = group.client().unwrap();
    wait_for_more_writes(host, &workload).await;
    let mut added = Vec::new();
    for _ in 0..2 {
        let index = group.start_another().unwrap();
        let waiting = until(host, "the new replica", LIMIT, || group.view(index));
        waiting.await.unwrap();
        added.push(add(&client, &group, index).await);
        group.wait_ready(index, LIMIT).await.unwrap();
        wait_for_more_writes(host, &workload).await;
    }
    wait_for_voters(host, &group, 5).await;
    for id in added.into_iter().rev() {
        remove(&client, id).await;
        wait_for_more_writes(host, &workload).await;
    }
    let standing = wait_for_voters(host, &group, 3).await;
    assert!(standing.replicas.iter().all(|(_, name, _)| ["r1", "r2", "r3"].contains(&&**name)));
    for _ in 0..2 {
        group.retire_last();
    }
    let history = workload.stop().await;
    assert_eq!(history.counts().failed_writes, 0, "{:#?}", history.failures());
    check(host, &group, &history, Vec::new()).await.unwrap();
    assert!(history.violations().is_empty(), "{:#?}", history.violations());
}
