//! Tests of replicas that half work: slow and hung disks, bad links, deleted files and wrong states.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use navarch_cluster::{MembershipError, MemoryDisk, ReplicaConfig, ReplicaState, StorageKind};
use navarch_host::Clock;

use crate::{
    common::{ReplicaSetup, TestReplica, leader, setups, wipe, within},
    firewall::Firewall,
};

pub(crate) const LIMIT: Duration = Duration::from_secs(60);
const HUNG: Duration = Duration::from_secs(3_600);

/// Three replicas behind one firewall.
pub(crate) struct Trio {
    pub(crate) replicas: Vec<TestReplica>,
    pub(crate) setups: Vec<ReplicaSetup>,
    disks: [MemoryDisk; 3],
    firewall: Firewall,
}

/// Sets timings with which the load of other tests causes no election.
pub(crate) fn calm(config: &mut ReplicaConfig) {
    config.timings.heartbeat = Duration::from_millis(200);
    config.timings.election_min = Duration::from_secs(1);
    config.timings.election_max = Duration::from_secs(2);
}

fn calm_in_memory(config: &mut ReplicaConfig, disk: &MemoryDisk) {
    calm(config);
    config.storage = StorageKind::Memory(disk.clone());
}

impl Trio {
    /// Starts the group, and returns it with the index of its leader once all replicas are live.
    pub(crate) async fn start(adjust: impl Fn(&mut ReplicaConfig, &MemoryDisk)) -> (Self, usize) {
        let (mut setups, firewall) = (setups(&["a", "b", "c"]), Firewall::default());
        let (disks, mut replicas) = (<[MemoryDisk; 3]>::default(), Vec::new());
        for (setup, disk) in setups.iter_mut().zip(&disks) {
            setup.network = Arc::new(firewall.clone());
            let mut config = setup.config();
            adjust(&mut config, disk);
            replicas.push(setup.restart_with(config).await);
        }
        let trio = Self { replicas, setups, disks, firewall };
        for index in 0..3 {
            trio.wait_for_state(index, ReplicaState::Live).await;
        }
        let leading = leader(&trio.replicas).await;
        (trio, leading)
    }

    /// Waits until a leader reports `state` for replica `index`, and returns the reported problem.
    pub(crate) async fn wait_for_state(&self, index: usize, state: ReplicaState) -> String {
        let name = &self.setups[index].name;
        within(LIMIT, &format!("{name} did not become {state:?}"), async || {
            let leading =
                self.replicas.iter().find(|one| one.replica.leadership().borrow().local)?;
            let mut replicas = leading.replica.status().replicas.into_iter();
            replicas.find(|one| one.name == *name && one.state == state).map(|one| one.problem)
        })
        .await
    }

    /// Waits until a replica other than `excluded` accepts a write, and returns its index.
    async fn write_without(&self, excluded: usize) -> usize {
        within(LIMIT, "no other replica accepted a write", async || {
            for (index, one) in
                self.replicas.iter().enumerate().filter(|(index, _)| *index != excluded)
            {
                if one.replica.propose(Bytes::from("write"), one.default_deadline()).await.is_ok() {
                    return Some(index);
                }
            }
            None
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_is_elected_with_default_timings_although_syncs_take_longer_than_an_election() {
    let (trio, first) =
        Trio::start(|config, disk| config.storage = StorageKind::Memory(disk.clone())).await;
    trio.disks.iter().for_each(|disk| disk.set_sync_time(Duration::from_millis(700)));
    trio.replicas[first].machine.kill();
    trio.write_without(first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn idle_leader_whose_disk_hangs_resigns_and_is_unhealthy_until_the_disk_recovers() {
    let (trio, first) = Trio::start(calm_in_memory).await;
    trio.disks[first].set_sync_time(HUNG);
    let second = &trio.replicas[trio.write_without(first).await];
    let problem = trio.wait_for_state(first, ReplicaState::Unhealthy).await;
    assert!(problem.contains("disk"), "{problem}");
    assert_eq!(trio.replicas[first].replica.problem(), Some(problem));

    let (hung, deadline) = (trio.replicas[first].id(), second.default_deadline());
    let refused = second.replica.transfer_leader(Some(hung), deadline).await.unwrap_err();
    assert!(refused.to_string().contains("is unhealthy: its disk"), "{refused}");
    let healthy =
        trio.replicas.iter().map(TestReplica::id).find(|id| ![hung, second.id()].contains(id));
    let refused = second.replica.remove(healthy.unwrap(), deadline).await.unwrap_err();
    assert!(matches!(refused, MembershipError::NoMajority { live: 1, .. }), "{refused}");

    trio.disks[first].set_sync_time(Duration::ZERO);
    trio.wait_for_state(first, ReplicaState::Live).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_stays_and_writes_work_if_all_disks_are_equally_slow() {
    let (trio, first) = Trio::start(calm_in_memory).await;
    let leading = &trio.replicas[first];
    let term = leading.replica.status().term;
    trio.disks.iter().for_each(|disk| disk.set_sync_time(Duration::from_millis(3_500)));
    for _ in 0..3 {
        leading.replica.propose(Bytes::from("slow"), leading.clock.now() + LIMIT).await.unwrap();
    }
    trio.wait_for_state(first, ReplicaState::Unhealthy).await;
    assert_eq!(leading.replica.status().term, term);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_that_its_followers_cannot_call_resigns() {
    let (trio, first) = Trio::start(calm_in_memory).await;
    trio.firewall.drop_above(&trio.setups[first].address, 0);
    trio.write_without(first).await;
    trio.wait_for_state(first, ReplicaState::Unreachable).await;
    trio.firewall.open();
    trio.wait_for_state(first, ReplicaState::Live).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn follower_that_receives_only_small_packets_is_unhealthy_even_without_writes() {
    let (trio, first) = Trio::start(calm_in_memory).await;
    let follower = (first + 1) % 3;
    trio.firewall.drop_above(&trio.setups[follower].address, 1_400);
    let problem = trio.wait_for_state(follower, ReplicaState::Unhealthy).await;
    assert!(problem.contains("MTU"), "{problem}");
    assert_eq!(leader(&trio.replicas).await, first);
    trio.firewall.open();
    trio.wait_for_state(follower, ReplicaState::Live).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn replicas_whose_data_directories_were_deleted_acknowledge_no_writes_but_export_their_state()
{
    let (trio, first) = Trio::start(|config, _| calm(config)).await;
    wipe(trio.setups[first].dir.path());
    let second = trio.write_without(first).await;
    let problem = trio.wait_for_state(first, ReplicaState::Unhealthy).await;
    assert!(problem.contains("data directory was deleted"), "{problem}");

    let third = 3 - first - second;
    wipe(trio.setups[third].dir.path());
    let (leading, lost) = (&trio.replicas[second], &trio.replicas[third]);
    within(LIMIT, "the deletion was not detected", async || lost.replica.problem()).await;
    leading.replica.propose(Bytes::from("lost"), leading.default_deadline()).await.unwrap_err();
    assert!(lost.replica.export_snapshot(lost.default_deadline()).await.is_ok());
}

fn checking_often(config: &mut ReplicaConfig) {
    calm(config);
    config.timings.state_check = Duration::from_secs(2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_whose_state_differs_from_the_majority_withdraws_even_after_a_restart() {
    let (mut trio, first) = Trio::start(|config, _| checking_often(config)).await;
    trio.replicas[first].entries.lock().unwrap().push(b"planted".to_vec());
    trio.replicas[first].write("one").await;
    trio.write_without(first).await;
    let problem = trio.wait_for_state(first, ReplicaState::Unhealthy).await;
    assert!(problem.contains("differs from that of a majority"), "{problem}");
    let diverged: Vec<_> = trio.replicas.iter().map(|one| one.replica.has_diverged()).collect();
    assert_eq!(diverged, [0, 1, 2].map(|index| index == first));

    let setup = &trio.setups[first];
    within(LIMIT, "no marker", async || setup.dir.path().join("diverged").exists().then_some(()))
        .await;
    trio.replicas.remove(first).kill();
    let restarted = setup.start().await;
    assert_eq!(restarted.replica.problem(), Some(problem));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn three_different_states_are_reported_and_stop_no_replica() {
    let (trio, first) = Trio::start(|config, _| checking_often(config)).await;
    for (one, planted) in trio.replicas.iter().zip([b"x", b"y"]) {
        one.entries.lock().unwrap().push(planted.to_vec());
    }
    trio.replicas[first].write("one").await;
    for one in &trio.replicas {
        within(LIMIT, "no mismatch", async || one.replica.status().state_mismatch).await;
    }
    trio.replicas[first].write("two").await;
    assert!(trio.replicas.iter().all(|one| one.replica.problem().is_none()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn states_of_different_releases_are_not_compared() {
    let (trio, first) = Trio::start(|config, _| {
        checking_often(config);
        config.version = if config.name == "a" { "2" } else { "1" }.to_owned();
    })
    .await;
    trio.replicas[0].entries.lock().unwrap().push(b"encoded differently".to_vec());
    trio.replicas[first].write("one").await;
    // Several comparisons take place meanwhile.
    Clock::system().sleep(Duration::from_secs(8)).await;
    for one in &trio.replicas {
        assert_eq!((one.replica.problem(), one.replica.status().state_mismatch), (None, None));
    }
}
