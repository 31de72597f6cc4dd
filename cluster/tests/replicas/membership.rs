//! Tests adding and removing replicas while writes continue.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use crate::common::{ReplicaSetup, TestReplica, leader, setups, start_all, within};
use bytes::Bytes;
use navarch_cluster::{MembershipError, ReplicaId, Role, StopReason};
use tokio::task::JoinHandle;

/// Writes entries until `done`, asserts that each write succeeds, and returns the count.
fn write_until(live: &TestReplica, done: Arc<AtomicBool>) -> JoinHandle<usize> {
    let (replica, clock) = (live.replica.clone(), live.clock.clone());
    tokio::spawn(async move {
        let mut written = 0;
        while !done.load(Ordering::Relaxed) {
            let deadline = clock.now() + Duration::from_secs(5);
            let payload = Bytes::from(format!("entry {written}"));
            let result = replica.propose(payload, deadline).await;
            assert!(result.is_ok(), "{result:?}");
            written += 1;
        }
        written
    })
}

async fn assert_removed(live: &TestReplica) {
    let reason = within(Duration::from_secs(5), "the removed replica did not stop", async || {
        live.replica.stopped().borrow().clone()
    })
    .await;
    assert!(matches!(reason, StopReason::Removed { .. }), "{reason:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn raft_group_grows_to_five_replicas_and_shrinks_to_three_without_failed_writes() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    let done = Arc::new(AtomicBool::new(false));
    let writer = write_until(&replicas[first], Arc::clone(&done));
    let late = [ReplicaSetup::new("d"), ReplicaSetup::new("e")];
    let mut added = Vec::new();
    for setup in &late {
        let live = setup.start().await;
        let leading = &replicas[first];
        let id = leading
            .replica
            .add_learner(&setup.name, &setup.address, leading.default_deadline())
            .await
            .unwrap();
        // Adding the same replica again, as a client does after a lost response, must return the
        // same ID.
        let again = leading
            .replica
            .add_learner(&setup.name, &setup.address, leading.default_deadline())
            .await;
        assert_eq!(again, Ok(id));
        leading.replica.promote(id, leading.default_deadline()).await.unwrap();
        assert_eq!(leading.replica.promote(id, leading.default_deadline()).await, Ok(()));
        added.push(id);
        replicas.push(live);
    }
    assert!(added[0].0 > 9 && added[1] > added[0], "{added:?}");
    let voters =
        |live: &TestReplica| live.replica.status().replicas.iter().filter(|it| it.voter).count();
    assert_eq!(voters(&replicas[first]), 5);
    for id in &added {
        let leading = &replicas[first];
        leading.replica.remove(*id, leading.default_deadline()).await.unwrap();
    }
    assert_eq!(voters(&replicas[first]), 3);
    done.store(true, Ordering::Relaxed);
    let written = writer.await.unwrap();
    for live in &replicas[..3] {
        assert_eq!(live.read().await.len(), written);
    }
    // The removed replicas detect their removal and stop.
    for live in &replicas[3..] {
        assert_removed(live).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn invalid_membership_changes_are_rejected() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let replica = &solo.replica;
    let only = ReplicaId(1);
    assert_eq!(
        replica.remove(only, solo.default_deadline()).await,
        Err(MembershipError::LastVoter { id: only })
    );
    let unknown = ReplicaId(77);
    let not_found = Err(MembershipError::NotFound { id: unknown });
    assert_eq!(replica.remove(unknown, solo.default_deadline()).await, not_found);
    assert_eq!(replica.promote(unknown, solo.default_deadline()).await, not_found);
    let unreachable =
        replica.add_learner("x", &crate::common::fresh_address(), solo.default_deadline()).await;
    assert!(matches!(unreachable, Err(MembershipError::Unreachable { .. })), "{unreachable:?}");
    let exposed = replica.add_learner("x", "10.1.2.3:7000", solo.default_deadline()).await;
    assert!(matches!(exposed, Err(MembershipError::Refused { .. })), "{exposed:?}");

    let waiting = ReplicaSetup::new("d");
    let live = waiting.start().await;
    let misnamed = replica.add_learner("x", &waiting.address, solo.default_deadline()).await;
    assert!(matches!(misnamed, Err(MembershipError::Refused { .. })), "{misnamed:?}");
    let id = replica.add_learner("d", &waiting.address, solo.default_deadline()).await.unwrap();
    let refused = replica.transfer_leader(Some(id), solo.default_deadline()).await;
    assert!(matches!(refused, Err(MembershipError::BadTarget { .. })), "{refused:?}");
    let status = replica.status();
    let learner = status.replicas.iter().find(|it| it.id == id).unwrap();
    assert_eq!((learner.role, learner.voter), (Role::Learner, false));
    assert_eq!(live.read().await, Vec::<String>::new());
    // A learner is not part of the quorum, so killing it does not block writes.
    live.kill();
    solo.write("one").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removing_the_leader_transfers_leadership_first() {
    let setups = setups(&["a", "b", "c"]);
    let replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    replicas[first].clock.sleep(Duration::from_millis(300)).await;
    let id = replicas[first].id();
    let refused = replicas[first].replica.remove(id, replicas[first].default_deadline()).await;
    assert!(matches!(refused, Err(MembershipError::NotLeader { leader: Some(_) })), "{refused:?}");
    let second = leader(&replicas).await;
    assert_ne!(first, second);
    replicas[second].replica.remove(id, replicas[second].default_deadline()).await.unwrap();
    assert_removed(&replicas[first]).await;
    replicas[second].write("two").await;
    assert_eq!(replicas[second].replica.status().replicas.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_replica_catches_up_by_snapshot_after_log_purge() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    config.limits.snapshot_every = 200;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let total = 12_000_usize;
    for start in (0..total).step_by(500) {
        let writes = (start..start + 500).map(|number| {
            solo.replica.propose(Bytes::from(format!("entry {number}")), solo.default_deadline())
        });
        for result in futures::future::join_all(writes).await {
            result.unwrap();
        }
    }
    // Snapshots are written in the background, so the last one completes a little later.
    let limit = solo.default_deadline();
    while solo.replica.status().snapshot <= 10_500 {
        assert!(solo.clock.now() < limit, "{:?}", solo.replica.status());
        solo.clock.sleep(Duration::from_millis(20)).await;
    }
    let late = ReplicaSetup::new("late");
    let live = late.start().await;
    let id =
        solo.replica.add_learner("late", &late.address, solo.default_deadline()).await.unwrap();
    solo.replica.promote(id, solo.clock.now() + Duration::from_secs(20)).await.unwrap();
    assert_eq!(live.read().await.len(), total);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn snapshot_is_triggered_by_total_log_size_even_if_the_log_has_few_entries() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let entry = "x".repeat(4 << 20);
    for _ in 0..32 {
        assert_eq!(solo.replica.status().snapshot, 0);
        solo.entries.lock().unwrap().clear();
        solo.write(&entry).await;
    }
    let has_snapshot = async || (solo.replica.status().snapshot > 0).then_some(());
    crate::common::within(Duration::from_secs(60), "a snapshot after 128 MiB", has_snapshot).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replica_added_again_at_a_new_address_keeps_its_id_and_remains_a_voter() {
    let mut setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let index = (leader(&replicas).await + 1) % 3;
    let (setup, old) = (&mut setups[index], replicas.remove(index));
    old.read().await;
    let id = old.id();
    old.kill();
    (setup.address, setup.initial_replicas) = (crate::common::fresh_address(), Vec::new());
    let moved = setup.restart_with(setup.config()).await;
    let leading = replicas.remove(leader(&replicas).await);
    let added =
        leading.replica.add_learner(&setup.name, &setup.address, leading.default_deadline());
    assert_eq!(added.await.unwrap(), id);
    moved.read().await;
    replicas.remove(0).kill();
    leading.write("with the moved replica").await;
    assert_eq!(moved.read().await, ["with the moved replica"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_refuses_to_add_a_replica_that_runs_on_a_stale_copy_of_a_members_data_directory() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let index = (leader(&replicas).await + 1) % 3;
    let (setup, original) = (&setups[index], replicas.remove(index));
    original.read().await;
    original.replica.clone().shutdown().await;
    original.kill();
    let copy = ReplicaSetup::new(&setup.name);
    let paths = [setup.dir.path().join("."), copy.dir.path().to_owned()];
    assert!(std::process::Command::new("cp").arg("-a").args(paths).status().unwrap().success());
    let (original, _copied) = (setup.restart_with(setup.config()).await, copy.start().await);
    let leading = &replicas[leader(&replicas).await];
    let written = Some(leading.write("after the copy").await);
    within(Duration::from_secs(10), "a replica did not acknowledge the write", async || {
        leading.replica.status().replicas.iter().all(|one| one.matched >= written).then_some(())
    })
    .await;
    let refusal = async || {
        let added =
            leading.replica.add_learner(&copy.name, &copy.address, leading.default_deadline());
        added.await.unwrap_err().to_string()
    };
    assert!(refusal().await.contains("still running"));
    original.replica.clone().shutdown().await;
    original.kill();
    assert!(refusal().await.contains("outdated copy"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_treats_a_follower_restarted_from_an_outdated_data_directory_as_unresponsive() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let index = (leader(&replicas).await + 1) % 3;
    let (setup, follower) = (&setups[index], replicas.remove(index));
    let stop = async |follower: TestReplica| {
        follower.read().await;
        follower.replica.clone().shutdown().await;
        follower.kill();
    };
    let id = follower.id();
    stop(follower).await;
    let mut copy = ReplicaSetup::new(&setup.name);
    copy.address.clone_from(&setup.address);
    let paths = [setup.dir.path().join("."), copy.dir.path().to_owned()];
    assert!(std::process::Command::new("cp").arg("-a").args(paths).status().unwrap().success());
    let follower = setup.restart_with(setup.config()).await;
    let leading = &replicas[leader(&replicas).await];
    let written = Some(leading.write("after the copy").await);
    let status = || leading.replica.status().replicas.into_iter().find(|one| one.id == id).unwrap();
    within(Duration::from_secs(10), "the follower did not acknowledge the write", async || {
        (status().matched >= written).then_some(())
    })
    .await;
    stop(follower).await;
    let outdated = copy.restart_with(copy.config()).await;
    within(Duration::from_secs(10), "the leader did not reach the copy", async || {
        outdated.replica.status().leader_contact.map(drop)
    })
    .await;
    leading.write("without the copy").await;
    within(Duration::from_secs(10), "the outdated follower counts as responding", async || {
        (status().last_contact? > Duration::from_secs(2)).then_some(())
    })
    .await;
    leading.write("the leader still works").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removal_is_refused_if_the_remaining_live_voters_would_be_no_majority() {
    let setups = setups(&["a", "b", "c"]);
    let mut replicas = start_all(&setups).await;
    let first = leader(&replicas).await;
    replicas[first].write("one").await;
    let dead = replicas.remove((first + 1) % 3);
    let (dead_id, dead_name) = (dead.id(), &setups[(first + 1) % 3].name);
    dead.kill();
    // The leader has not yet had time to notice the failure.
    for live in &replicas {
        let refused = remove(&replicas, live.id()).await.unwrap_err();
        let missing = dead_name.clone();
        assert_eq!(refused, MembershipError::NoMajority { voters: 2, live: 1, missing });
    }
    remove(&replicas, dead_id).await.unwrap();
    replicas[leader(&replicas).await].write("two").await;
}

/// Removes a replica as a client does, which follows the leader.
async fn remove(replicas: &[TestReplica], id: ReplicaId) -> Result<(), MembershipError> {
    within(Duration::from_secs(20), "no leader answered", async || {
        let leading = &replicas[leader(replicas).await];
        let result = leading.replica.remove(id, leading.default_deadline()).await;
        (!matches!(result, Err(MembershipError::NotLeader { .. }))).then_some(result)
    })
    .await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn learner_that_died_after_it_caught_up_is_not_promoted() {
    let setup = ReplicaSetup::new("solo");
    let mut config = setup.config();
    config.bootstrap = true;
    let solo = setup.start_with(config).await.unwrap();
    leader(std::slice::from_ref(&solo)).await;
    let late = ReplicaSetup::new("late");
    let learner = late.start().await;
    let deadline = solo.default_deadline();
    let id = solo.replica.add_learner(&late.name, &late.address, deadline).await.unwrap();
    let index = solo.write("one").await;
    within(Duration::from_secs(5), "the learner did not catch up", async || {
        let replicas = solo.replica.status().replicas;
        replicas.iter().any(|one| one.id == id && one.matched >= Some(index)).then_some(())
    })
    .await;
    learner.kill();
    let refused = solo.replica.promote(id, solo.default_deadline()).await.unwrap_err();
    assert!(matches!(refused, MembershipError::NoMajority { voters: 2, live: 1, .. }), "{refused}");
    solo.write("two").await;
}
