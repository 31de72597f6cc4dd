//! Runs every CLI command successfully and checks its effect. The list of commands comes from the
//! binary, so a new command fails this test until it is covered here.

mod bench;
mod chart;
mod checks;
mod cli;
mod config;
mod fleet;
mod incidents;
mod local;
mod nodes;
mod replicas;
mod topology;
mod verb_tree;

use navarch_chaos::proc::{CloudApi, FleetFile, Group, GroupOptions};
use serde_json::json;

use self::{cli::Cli, verb_tree::VerbTree};
use crate::group::{Turn, group};

/// The fake cloud emulates AWS, because only that provider type can adopt a machine.
const CLOUD: CloudApi = CloudApi::Aws;

const POOLS: &str = "
pools:
  a: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 6}
  jobs: {provider: cloud, instance_type: h100-8x, max_nodes: 2, autoscaling: {type: queue, jobs_per_node: 1}}
  checked: {provider: cloud, instance_type: h100-8x, max_nodes: 1, active_checks: {bandwidth: {nodes: 1}}}
";

#[tokio::test]
async fn every_cli_command_succeeds_and_takes_effect() {
    let turn = Turn::take().await;
    let verbs = VerbTree::of_binary();
    // Benchmarks leave behind nodes that send no heartbeats, so they use a separate group.
    tokio::join!(Box::pin(with_a_fleet(&turn, &verbs)), Box::pin(bench::run(&turn, &verbs)),);
    let missing = verbs.without_a_run();
    assert!(missing.is_empty(), "add a run to tests/group/verbs for each of: {missing:?}");
}

async fn with_a_fleet(turn: &Turn, verbs: &VerbTree) {
    let keys = tempfile::tempdir().unwrap();
    // The heartbeat timeout is long, so that a busy test machine does not cause nodes to be
    // declared lost.
    let server = ["heartbeat_interval: 1s", "heartbeat_timeout: 10m", "autoscale_interval: 1s"];
    let sections = format!(
        "{}providers:\n  cloud: {{{}, launches_per_minute: 600}}{POOLS}",
        CloudApi::sections(keys.path()).unwrap(),
        CLOUD.provider()
    );
    let cloud = ["--boot-delay", "100ms"].map(str::to_owned).into_iter().chain(CLOUD.arguments());
    let options = GroupOptions {
        fleet: FleetFile { server: server.map(str::to_owned).into(), sections },
        cloud: Some(cloud.collect()),
        environment: CLOUD.environment(),
        ..group()
    };
    let mut group = Group::start(&turn.host, options).await.unwrap();
    let cli = Cli::new(turn, verbs, &group.addresses().join(","));
    cli.serves("server", "status", json!({"level": navarch_fleet::HIGHEST_LEVEL, "voters": 3}))
        .await;
    cli.serves("fake-cloud", "instance list", json!([{"state": "INSTANCE_STATE_RUNNING"}])).await;
    nodes::run(&cli).await;
    topology::run(&cli).await;
    checks::run(&cli).await;
    fleet::run(&cli, &group).await;
    incidents::run(&cli).await;
    config::run(&cli).await;
    chart::run(&cli).await;
    local::run(&cli).await;
    replicas::run(&cli, &mut group).await;
}
