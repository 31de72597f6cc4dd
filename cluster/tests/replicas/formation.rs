//! Tests group formation, including kills during formation and replicas that must not join.

use std::{collections::BTreeSet, time::Duration};

use crate::common::{ReplicaSetup, TestReplica, leader, setups, start_all, wipe, within};
use navarch_cluster::{InitialReplica, MemoryDisk, StartError, StorageKind};

/// The number of times that the test forms a group while killing replicas.
const ROUNDS: u64 = 15;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn exactly_one_raft_group_forms_when_replicas_are_killed_during_bootstrap() {
    for round in 0..ROUNDS {
        let setups = setups(&["a", "b", "c"]);
        let mut live: Vec<Option<TestReplica>> = Vec::new();
        for setup in &setups {
            live.push(Some(setup.start().await));
        }
        // Formation takes up to one 200 ms probe interval, so the kills land before, during and
        // after it.
        let clock = live[0].as_ref().unwrap().clock.clone();
        for kill in 0..2 {
            let random = round * 7 + kill * 13;
            clock.sleep(Duration::from_millis(random * 31 % 230)).await;
            let victim = usize::try_from(random % 3).unwrap();
            live[victim].take().unwrap().kill();
            live[victim] = Some(setups[victim].start().await);
        }
        let replicas: Vec<TestReplica> = live.into_iter().flatten().collect();
        // The leader's lease may rest on the replica that was just killed, and end before the write.
        // A client then sends it to the next leader, because `NotLeader` means that nothing was done.
        within(Duration::from_secs(10), "no leader accepted the write", async || {
            let live = &replicas[leader(&replicas).await];
            match live.replica.propose("one".into(), live.default_deadline()).await {
                Err(navarch_cluster::ProposeError::NotLeader { .. }) => None,
                written => Some(written.unwrap()),
            }
        })
        .await;
        for replica in &replicas {
            within(Duration::from_secs(5), "a replica did not join the group", async || {
                replica.replica.status().cluster_id
            })
            .await;
            assert_eq!(replica.read().await, ["one"], "round {round}");
        }
        let ids: BTreeSet<_> = replicas.iter().map(|it| it.replica.status().cluster_id).collect();
        assert_eq!(ids.len(), 1, "round {round}: more than one group");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_killed_right_after_bootstrap_on_a_slow_disk_becomes_leader_after_restart() {
    let (setup, disk) = (ReplicaSetup::new("solo"), MemoryDisk::default());
    let mut config = setup.config();
    (config.bootstrap, config.storage) = (true, StorageKind::Memory(disk.clone()));
    disk.set_sync_time(Duration::from_millis(500));
    setup.restart_with(config.clone()).await.kill();
    disk.set_sync_time(Duration::ZERO);
    leader(&[setup.restart_with(config).await]).await;
}

/// A replica that lost its disk has forgotten its votes and could vote twice under its old ID.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wiped_replica_cannot_rejoin_until_removed_and_added_again() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    let victim = if first == 0 { 1 } else { 0 };
    replicas.remove(victim).kill();
    wipe(setups[victim].dir.path());
    let wiped = setups[victim].start().await;
    wiped.clock.sleep(Duration::from_millis(1_500)).await;
    assert_eq!(wiped.replica.status().local, None);

    let first = leader(&replicas).await;
    let live = &replicas[first];
    let name = &setups[victim].name;
    let refused =
        live.replica.add_learner(name, &setups[victim].address, live.default_deadline()).await;
    let refused = refused.unwrap_err().to_string();
    assert!(refused.contains("navarch replica remove"), "{refused}");

    // After it is removed and added again, the replica rejoins under a new ID.
    let old_id = navarch_cluster::ReplicaId(victim as u64 + 1);
    live.replica.remove(old_id, live.default_deadline()).await.unwrap();
    let new_id = live
        .replica
        .add_learner(name, &setups[victim].address, live.default_deadline())
        .await
        .unwrap();
    assert!(new_id.0 > 9, "{new_id}");
    live.replica.promote(new_id, live.default_deadline()).await.unwrap();
    assert_eq!(wiped.read().await, ["one"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_group_does_not_form_until_all_initial_replicas_respond() {
    let setups = setups(&["a", "b", "c"]);
    let (a, b) = (setups[0].start().await, setups[1].start().await);
    a.clock.sleep(Duration::from_millis(700)).await;
    assert_eq!(a.replica.status().cluster_id, None);
    assert_eq!(b.replica.status().cluster_id, None);
    let c = setups[2].start().await;
    leader(&[a, b, c]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bootstrap_forms_a_single_replica_raft_group_but_never_a_second_raft_group() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    let solo = setup.start_with(config.clone()).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    solo.write("one").await;
    assert_eq!(solo.read().await, ["one"]);

    let mut other = ReplicaSetup::new("other");
    other.initial_replicas = vec![
        InitialReplica { name: "solo".to_owned(), address: setup.address.clone() },
        InitialReplica { name: "other".to_owned(), address: other.address.clone() },
    ];
    let mut beside = other.config();
    beside.bootstrap = true;
    beside.timings.bootstrap_wait = Duration::from_millis(500);
    let refused = other.start_with(beside.clone()).await;
    assert!(matches!(refused, Err(StartError::Bootstrap(_))));

    // Bootstrapping a second group is also refused while the first group's replica is down. That
    // replica itself can still restart.
    solo.kill();
    let refused = other.start_with(beside).await;
    assert!(
        matches!(refused, Err(StartError::Bootstrap(_))),
        "bootstrap succeeded although a peer was unreachable"
    );
    let solo = setup.restart_with(config).await;
    assert_eq!(solo.read().await, ["one"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn startup_errors_name_the_conflicting_port_directory_or_setting() {
    let setup = ReplicaSetup::new("a");
    let mut config = setup.config();
    config.bootstrap = true;
    let running = setup.start_with(config.clone()).await.unwrap();

    let message = |result: Result<TestReplica, StartError>| match result {
        Ok(_) => panic!("the replica started unexpectedly"),
        Err(error) => error.to_string(),
    };
    // The peer port is already in use.
    let second = ReplicaSetup::new("b");
    let mut taken = second.config();
    taken.listen = setup.address.clone();
    let text = message(second.start_with(taken).await);
    assert!(text.contains(&setup.address), "{text}");
    // The data directory is already in use.
    let mut shared = second.config();
    shared.data_dir = setup.dir.path().to_owned();
    let text = message(second.start_with(shared).await);
    assert!(text.contains("in use by another process"), "{text}");
    // A non-loopback address requires TLS.
    let mut exposed = second.config();
    exposed.listen = "0.0.0.0:7000".to_owned();
    let text = message(second.start_with(exposed).await);
    assert!(text.contains("navarch tls init"), "{text}");
    // The initial replicas must include this replica.
    let mut foreign = second.config();
    foreign.initial_replicas =
        vec![InitialReplica { name: "c".to_owned(), address: "127.0.0.1:1".to_owned() }];
    let text = message(second.start_with(foreign).await);
    assert!(text.contains("do not include this replica"), "{text}");
    // The data directory belongs to another replica.
    running.kill();
    let mut moved = second.config();
    moved.data_dir = setup.dir.path().to_owned();
    let limit = Duration::from_secs(5);
    let text = within(limit, "the data directory was not released", async || {
        let text = message(second.start_with(moved.clone()).await);
        (!text.contains("in use")).then_some(text)
    })
    .await;
    assert!(text.contains("belongs to replica \"a\""), "{text}");
}
