//! Tests of a group's recovery from lost disks, from an entry that stops it, and from a restore.

use std::{fs, io, sync::Arc, time::Duration};

use navarch::client::{
    CallOptions, Client,
    rpc::{Heartbeat, ListNodes, RegisterNode},
};
use navarch_chaos::{
    Host,
    proc::{Group, GroupOptions},
    until,
};
use navarch_cluster::{
    ApplyFault, FatalHook, InstallError, RelayHandler, Replica, ReplicaConfig, ReplicaId,
    ReplicaParts, StateMachine, StateSnapshot,
};
use navarch_proto::api;
use navarch_store::FleetMachine;
use prost::bytes::Bytes;

use crate::group::{LIMIT, Turn, command_line::run, group};

async fn register(client: &Client, id: &str) {
    let request = api::RegisterNodeRequest { node_id: id.to_owned(), ..Default::default() };
    client.call::<RegisterNode>(request, &CallOptions::within(LIMIT)).await.unwrap();
}

async fn node_ids(client: &Client) -> Vec<String> {
    let listed = client.call::<ListNodes>(Default::default(), &CallOptions::within(LIMIT)).await;
    listed.unwrap().message.nodes.into_iter().map(|node| node.node_id).collect()
}

fn assert_prints(servers: &str, line: &str, code: i32, part: &str) {
    let (ended, text) = run(servers, line);
    assert!(ended == code && text.contains(part), "{line}: {ended}: {text}");
}

/// Returns the command that saves the data directory of replica 0.
fn save_offline(group: &Group) -> String {
    let file = group.directory().join("last.snapshot");
    format!("snapshot save {} --data-dir {}", file.display(), group.data_dir(0).display())
}

/// Starts replica 0 as a new group, from the file that [`save_offline`] wrote.
async fn restore_first(group: &mut Group) {
    group.wipe(0).unwrap();
    let folder = group.directory().display().to_string();
    let line = format!(
        "snapshot restore {folder}/last.snapshot --config {folder}/r1.yaml --yes-take-over"
    );
    assert_prints(group.address(0), &line, 0, "created group");
    group.start_replica(0).unwrap();
    group.wait_ready(0, LIMIT).await.unwrap();
}

async fn wait_for_log(host: &Host, group: &Group, index: usize, parts: &[&str]) {
    let logged = until(host, parts[0], LIMIT, || async {
        let log = fs::read_to_string(group.log(index)).unwrap();
        let has_line = log.lines().any(|line| parts.iter().all(|part| line.contains(part)));
        if has_line { Ok(()) } else { Err(log) }
    });
    logged.await.unwrap();
}

/// A state machine that accepts any entry, with which a test commits one that Navarch cannot apply.
struct Lenient;

impl StateMachine for Lenient {
    fn apply(&mut self, _: u64, _: &[u8]) -> Result<Bytes, ApplyFault> {
        Ok(Bytes::new())
    }

    fn batch_applied(&mut self, _: u64) {}

    fn image(&self) -> Box<dyn StateSnapshot> {
        unreachable!("the log is too short for a snapshot")
    }

    fn install(&mut self, _: u64, _: &mut dyn io::Read) -> Result<(), InstallError> {
        unreachable!("the log is too short for a snapshot")
    }
}

#[async_trait::async_trait]
impl RelayHandler for Lenient {
    async fn relayed(&self, _: ReplicaId, _: Bytes, _: Duration) -> Bytes {
        Bytes::new()
    }
}

fn config_of(group: &Group, index: usize) -> ReplicaConfig {
    let mut config =
        ReplicaConfig::new(group.name(index), group.data_dir(index), group.peer_address(index));
    (config.timings.election_min, config.timings.election_max) =
        (Duration::from_secs(1), Duration::from_secs(2));
    config.timings.state_check = Duration::from_secs(3_600);
    config
}

async fn start_in_process(
    host: &Host,
    config: ReplicaConfig,
    state_machine: Box<dyn StateMachine>,
) -> Replica {
    let parts = ReplicaParts {
        state_machine,
        relay_handler: Arc::new(Lenient),
        clock: host.clock.clone(),
        timers: host.clock.clone(),
        spawner: Arc::clone(&host.spawner),
        network: Arc::clone(&host.network),
        fatal: FatalHook::new(|fault| panic!("{fault}")),
    };
    Replica::start(config, parts).await.unwrap()
}

/// Commits an entry that is not a proposal to the logs of the stopped group. Returns its index.
async fn plant_entry(host: &Host, group: &Group) -> u64 {
    let mut replicas = Vec::new();
    for index in 0..group.len() {
        replicas.push(start_in_process(host, config_of(group, index), Box::new(Lenient)).await);
    }
    let leader = until(host, "a leader", LIMIT, || async {
        replicas.iter().find(|one| one.leadership().borrow().local).ok_or("none".to_owned())
    });
    let deadline = host.clock.now() + LIMIT;
    let planted = leader.await.unwrap().propose(Bytes::from_static(b"\xff\xff"), deadline).await;
    for replica in &replicas {
        replica.read_index(deadline).await.unwrap();
    }
    for replica in replicas {
        replica.shutdown().await;
    }
    planted.unwrap().index
}

#[tokio::test]
async fn group_that_an_entry_stops_at_every_start_is_recovered_with_all_earlier_writes() {
    let turn = Turn::take().await;
    let mut group = Group::start(&turn.host, group()).await.unwrap();
    for id in ["a", "b", "c"] {
        register(&group.client().unwrap(), id).await;
    }
    let (servers, save) = (group.address(0).to_owned(), save_offline(&group));
    assert_prints(&servers, &save, 1, "a running replica uses data directory");
    for index in 0..3 {
        group.terminate(index).await.unwrap();
    }
    let planted = plant_entry(&turn.host, &group).await;
    // The data directories stay locked until the tasks of the planting replicas have ended.
    let refused = until(&turn.host, "the stopped directory", LIMIT, || async {
        let (code, text) = run(&servers, &save);
        if text.contains("a running replica") { Err(text) } else { Ok((code, text)) }
    });
    let (code, text) = refused.await.unwrap();
    let advice = format!("--until-index {}", planted - 1);
    assert!(code == 1 && text.contains(&advice), "{text}");
    group.start_replica(0).unwrap();
    wait_for_log(&turn.host, &group, 0, &[&format!("entry {planted}:"), "fatal"]).await;
    group.kill(0).await.unwrap();

    assert_prints(&servers, &format!("{save} {advice}"), 0, "the snapshot leaves out log entr");
    restore_first(&mut group).await;
    assert_eq!(node_ids(&group.client_of(0)).await, ["a", "b", "c"]);
}

#[tokio::test]
async fn old_majority_that_returns_after_a_restore_serves_no_agent() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    let agent = group.client().unwrap();
    register(&agent, "a").await;
    node_ids(&group.client_of(0)).await;
    for index in 0..3 {
        group.kill(index).await.unwrap();
    }
    assert_prints(group.address(0), &save_offline(&group), 0, "1 node");
    restore_first(&mut group).await;
    register(&agent, "a").await;
    let heartbeat = async |client: &Client| {
        let request = api::HeartbeatRequest { node_id: "a".to_owned(), ..Default::default() };
        let options = CallOptions { tries: 3, ..CallOptions::within(LIMIT) };
        client.call::<Heartbeat>(request, &options).await.map_err(|error| error.to_string())
    };

    // The old replicas cannot learn of the restore, but a client that has seen it stays away.
    group.kill(0).await.unwrap();
    for index in [1, 2] {
        group.start_replica(index).unwrap();
    }
    register(&group.client_of(1), "a").await;
    heartbeat(&agent).await.unwrap_err();
    let informed = group.client_of(2);
    informed.remember_restore(agent.restores().borrow().as_ref().unwrap().as_bytes());
    let refused = heartbeat(&informed).await.unwrap_err();
    assert!(refused.contains("restored later"), "{refused}");

    group.start_replica(0).unwrap();
    for index in [1, 2] {
        wait_for_log(host, &group, index, &["superseded", group.peer_address(0)]).await;
        let answer = group.readiness(index, LIMIT).await.unwrap();
        assert!(answer.status == 503 && answer.body.contains("superseded"), "{answer:?}");
    }
    let refused = heartbeat(&group.client_of(1)).await.unwrap_err();
    assert!(refused.contains("superseded"), "{refused}");
    register(&agent, "a").await;
    assert_eq!(&*heartbeat(&agent).await.unwrap().endpoint, group.address(0));

    assert_prints(group.address(1), "replica list --timeout 2s", 4, "r2 is unhealthy: its group");
    let add = format!("replica add r2 {}", group.peer_address(1));
    assert_prints(group.address(0), &add, 1, "empty its data directory");
    group.terminate(1).await.unwrap();
    let file = group.directory().join("old.snapshot");
    let save =
        format!("snapshot save {} --data-dir {}", file.display(), group.data_dir(1).display());
    assert_prints(group.address(0), &save, 0, "the replica was unhealthy: its group is superseded");
}

#[tokio::test]
async fn wiped_replica_rejoins_by_itself_and_the_leader_logs_faults_of_replicas_and_nodes() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let options = GroupOptions { cluster: vec!["auto_rejoin: true".to_owned()], ..group() };
    let mut group = Group::start(host, options).await.unwrap();
    register(&group.client().unwrap(), "a").await;
    let leader = group.leader(LIMIT).await.unwrap();
    let wiped = (leader + 1) % 3;
    assert_prints(group.address(leader), "drain a --reason cabling", 0, "a");
    wait_for_log(host, &group, leader, &["node-draining", "cabling"]).await;

    group.kill(wiped).await.unwrap();
    group.wipe(wiped).unwrap();
    wait_for_log(host, &group, leader, &["a replica is unreachable", group.peer_address(wiped)])
        .await;
    assert_prints(
        group.address(leader),
        "status",
        0,
        &format!("{} is unreachable: ", group.name(wiped)),
    );
    group.start_replica(wiped).unwrap();
    wait_for_log(host, &group, leader, &["has rejoined"]).await;
    until(host, "the rejoin in the event log", LIMIT, || async {
        let (_, text) = run(group.address(leader), "events --since 0 -o json");
        (text.contains("replica-added") && text.contains("has rejoined")).then_some(()).ok_or(text)
    })
    .await
    .unwrap();
    group.wait_ready(wiped, LIMIT).await.unwrap();
    group.kill(leader).await.unwrap();
    register(&group.client_of(wiped), "b").await;
    assert_eq!(node_ids(&group.client_of(wiped)).await, ["a", "b"]);
}

/// The real state machine on faulty memory, which reads `node-b` as `node-c`.
struct FlippedBit(FleetMachine);

impl StateMachine for FlippedBit {
    fn apply(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, ApplyFault> {
        let mut payload = payload.to_vec();
        while let Some(at) = payload.windows(6).position(|part| part == b"node-b") {
            payload[at + 5] ^= 1;
        }
        self.0.apply(index, &payload)
    }

    fn batch_applied(&mut self, index: u64) {
        self.0.batch_applied(index);
    }

    fn image(&self) -> Box<dyn StateSnapshot> {
        self.0.image()
    }

    fn install(&mut self, index: u64, reader: &mut dyn io::Read) -> Result<(), InstallError> {
        self.0.install(index, reader)
    }
}

#[tokio::test]
async fn replica_with_one_wrong_bit_in_its_state_is_found_and_stops_serving() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let mut group = Group::start(host, group()).await.unwrap();
    register(&group.client().unwrap(), "node-b").await;
    group.terminate(2).await.unwrap();
    let mut config = config_of(&group, 2);
    config.limits.snapshot_every = 1;
    let faulty = start_in_process(host, config, Box::new(FlippedBit(FleetMachine::new().0))).await;
    register(&group.client_of(0), "node-a").await;
    let index = faulty.read_index(host.clock.now() + LIMIT).await.unwrap();
    let saved = until(host, "a snapshot", LIMIT, || async {
        (faulty.status().snapshot >= index).then_some(()).ok_or(String::new())
    });
    saved.await.unwrap();
    faulty.shutdown().await;
    let save = format!("snapshot save {0}.snapshot --data-dir {0}", group.data_dir(2).display());
    let unlocked = until(host, "the stopped directory", LIMIT, || async {
        let (code, text) = run(group.address(0), &save);
        if code == 0 { Ok(()) } else { Err(text) }
    });
    unlocked.await.unwrap();

    group.start_replica(2).unwrap();
    let found = until(host, "the comparison of the states", Duration::from_mins(3), || async {
        host.clock.sleep(Duration::from_secs(1)).await;
        let (_, text) = run(group.address(0), "status");
        if text.contains("r3 is unhealthy: its state") { Ok(()) } else { Err(text) }
    });
    found.await.unwrap();
    assert_prints(group.address(2), "list --timeout 2s", 4, "unhealthy");
    assert_eq!(node_ids(&group.client().unwrap()).await, ["node-a", "node-b"]);
}

#[tokio::test]
async fn group_that_is_restored_at_new_addresses_stops_the_old_one_unless_it_was_forced() {
    let turn = Turn::take().await;
    let (host, alone) = (&turn.host, || GroupOptions { replicas: 1, ..group() });
    let mut old = Group::start(host, alone()).await.unwrap();
    register(&old.client_of(0), "a").await;
    let file = old.directory().join("old.snapshot").display().to_string();
    assert_prints(old.address(0), &format!("snapshot save {file}"), 0, "1 node");
    let restore = async |flags: &str| {
        let mut new = Group::prepare(host, alone()).unwrap();
        let config = new.directory().join("r1.yaml");
        let line = format!("snapshot restore {file} --config {} {flags}", config.display());
        assert_prints(new.address(0), &line, 0, "created group");
        new.restart_and_wait(0, LIMIT).await.unwrap();
        new
    };

    let _trial = restore("--yes-take-over --force").await;
    host.clock.sleep(Duration::from_secs(2)).await;
    register(&old.client_of(0), "b").await;

    old.kill(0).await.unwrap();
    let new = restore("--yes-take-over").await;
    old.start_replica(0).unwrap();
    wait_for_log(host, &old, 0, &["superseded", new.peer_address(0)]).await;
    assert_prints(old.address(0), "cordon a --timeout 2s", 4, "superseded");
    let with_a_dead_one = format!("{},127.0.0.1:1", old.address(0));
    let save = |timeout| format!("snapshot save {file} --stale --force --timeout {timeout}");
    assert_prints(&with_a_dead_one, &save("2s"), 4, "superseded");
    assert_prints(old.address(0), &save("1m"), 0, "2 nodes");
    assert_eq!(node_ids(&new.client_of(0)).await, ["a"]);
}
