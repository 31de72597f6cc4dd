//! Tests a group in which one replica's wall clock is wrong by a year from the start.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use navarch_client::{
    CallOptions, Client,
    rpc::{
        ChangeLevel, CreateToken, ListEvents, ListNodes, ListReplicas, ReportPoolMetrics,
        TransferLeader,
    },
};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_host::{Clock, SharedRng, with_deep_stack};
use navarch_proto::{api, timestamp::to_unix_ms};
use secrecy::SecretString;

use super::{
    cloud::{CloudModel, now_ms},
    cluster::CLIENTS,
    group_size::REPLICAS,
    judge::address,
    network::{SimulatedNetwork, replica_host},
    replica::Replica,
    seed_run::simulation,
    tasks::OneThread,
    trace::Trace,
};
use crate::{host::Host, wait::until};

const YEAR_MS: i64 = 365 * 86_400_000;
const DAY_MS: u64 = 86_400_000;
/// The sum of the pools' minimum sizes.
const MACHINES: usize = 12;
/// How long each replica leads. Longer than the heartbeat timeout.
const TERM: Duration = Duration::from_secs(11);
const LIMIT: Duration = Duration::from_secs(60);

#[test]
fn replica_clock_that_is_wrong_by_a_year_neither_expires_tokens_nor_marks_nodes_lost() {
    for wrong_by_ms in [-YEAR_MS, YEAR_MS] {
        with_deep_stack("simulation", 64 << 20, || run_with_clock_error(wrong_by_ms)).unwrap();
    }
}

fn run_with_clock_error(wrong_by_ms: i64) {
    let folder = tempfile::tempdir().unwrap();
    let trace = Trace::new(false, None).unwrap();
    let cloud_model = CloudModel::new(SharedRng::seeded(7), trace.clone());
    let replica = |index| Replica::new(index, REPLICAS, folder.path(), &cloud_model, &trace);
    let replicas: Vec<_> = (0..REPLICAS).map(replica).collect();
    replicas[0].set_wall_ms(wrong_by_ms);
    let mut sim = simulation(7, &replicas, &cloud_model, &trace);
    sim.client(CLIENTS, async move {
        let network = Arc::new(SimulatedNetwork::new(CLIENTS, trace));
        let host = Host { clock: Clock::system(), spawner: Arc::new(OneThread), network };
        observe(&host).await;
        Ok(())
    });
    sim.run().unwrap();
}

/// Makes each replica the leader in turn, checking that a one-day token stays valid and all nodes
/// stay active.
async fn observe(host: &Host) {
    let every: Vec<String> = (0..REPLICAS).map(address).collect();
    let client = host.client(&every).unwrap();
    until(host, "upgrade to the highest feature level", LIMIT, || raise(&client)).await.unwrap();
    until(host, "activation of all nodes", LIMIT, || machines(&client)).await.unwrap();
    let create = api::CreateTokenRequest {
        id: "ada".to_owned(),
        name: "ada".to_owned(),
        role: api::TokenRole::Operator.into(),
        secret_hash: blake3::hash(b"secret").as_bytes().to_vec(),
        expires_in_ms: DAY_MS,
        ..api::CreateTokenRequest::default()
    };
    client.call::<CreateToken>(create, &options()).await.unwrap();
    let token = SecretString::from("nvr_ada_secret");

    let mut have_led = BTreeSet::new();
    for index in (0..REPLICAS).chain([0, 1]) {
        let name = replica_host(index);
        until(host, "leadership transfer", LIMIT, || transfer(&client, &name)).await.unwrap();
        have_led.insert(name);
        host.clock.sleep(TERM).await;
        for server in &every {
            let ada = host.client(std::slice::from_ref(server)).unwrap();
            let ada = ada.with_token(&token).unwrap();
            let report = api::ReportPoolMetricsRequest {
                pool: "by-hand".to_owned(),
                utilization: Some(50.0),
                ..api::ReportPoolMetricsRequest::default()
            };
            ada.call::<ReportPoolMetrics>(report, &options()).await.unwrap();
            machines(&ada).await.unwrap();
        }
    }
    assert_eq!(have_led.len(), REPLICAS);
    let request = api::ListEventsRequest { limit: 10_000, ..Default::default() };
    let events = client.call::<ListEvents>(request, &options()).await.unwrap().message.events;
    for event in &events {
        let ends = ["node-lost", "instance-failed", "instance-terminating"];
        assert!(!ends.contains(&event.kind.as_str()), "{event:?}");
        let at_ms = event.time.as_ref().map_or(0, to_unix_ms);
        assert!(at_ms.abs_diff(now_ms()) < DAY_MS, "{event:?}");
    }
}

fn options() -> CallOptions {
    CallOptions::within(Duration::from_secs(10))
}

async fn raise(client: &Client) -> Result<(), String> {
    let change = api::LevelChange::Raise.into();
    let request = api::ChangeLevelRequest { change, ..Default::default() };
    let answer = client.call::<ChangeLevel>(request, &options()).await;
    match answer.map_err(|error| error.to_string())?.message.level {
        HIGHEST_LEVEL => Ok(()),
        level => Err(format!("the group is at level {level}")),
    }
}

/// Succeeds if there are at least `MACHINES` nodes and all nodes are active.
async fn machines(client: &Client) -> Result<(), String> {
    let answer = client.call::<ListNodes>(api::ListNodesRequest::default(), &options()).await;
    let nodes = answer.map_err(|error| error.to_string())?.message.nodes;
    let active = nodes.iter().filter(|node| node.status() == api::NodeStatus::Active).count();
    match active == nodes.len() && active >= MACHINES {
        true => Ok(()),
        false => Err(format!("{active} of {} nodes are active", nodes.len())),
    }
}

/// Succeeds if the replica `name` is the leader, and otherwise requests a transfer to it.
async fn transfer(client: &Client, name: &str) -> Result<(), String> {
    let answer = client.call::<ListReplicas>(api::ListReplicasRequest {}, &options()).await;
    let listed = answer.map_err(|error| error.to_string())?.message;
    let wanted = listed.replicas.iter().find(|replica| replica.name == name);
    let to = wanted.ok_or("the replica is not listed")?.id;
    if listed.leader_id == to {
        return Ok(());
    }
    let request = api::TransferLeaderRequest { to };
    let _ = client.call::<TransferLeader>(request, &options()).await;
    Err(format!("the leader is {}", listed.leader_id))
}
