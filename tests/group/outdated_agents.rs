//! Tests what an agent from before the oldest supported release can and cannot do.

use std::{fs, time::Duration};

use navarch_chaos::{
    proc::{Group, GroupOptions},
    until,
};
use navarch_client::{CallOptions, Client, Rpc, rpc};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group, workloads::cli_output};

async fn call<R: Rpc>(client: &Client, request: R::Request) -> R::Response {
    client.call::<R>(request, &CallOptions::default()).await.unwrap().message
}

/// Registers a node in the pool of the same name, and sends its first heartbeat.
async fn register(client: &Client, id: &str, version: Option<&str>, kernel: &str) {
    let labels = [("pool", id), ("navarch.repair", "reset-gpu"), ("navarch.programs", "upgrade")];
    let labels = labels.into_iter().chain(version.map(|version| ("navarch.agent", version)));
    let metadata = api::NodeMetadata {
        labels: labels.map(|(key, value)| (key.to_owned(), value.to_owned())).collect(),
        kernel_version: kernel.to_owned(),
        boot_id: format!("boot-of-{id}"),
        ..Default::default()
    };
    let request = api::RegisterNodeRequest {
        node_id: id.to_owned(),
        gpus: vec![api::GpuInfo { uuid: format!("GPU-{id}"), ..Default::default() }],
        metadata: Some(metadata),
        ..Default::default()
    };
    assert!(call::<rpc::RegisterNode>(client, request).await.success);
    let request = api::HeartbeatRequest { node_id: id.to_owned(), ..Default::default() };
    assert!(call::<rpc::Heartbeat>(client, request).await.acknowledged);
}

/// Returns the names of the programs that a poll gets.
async fn poll(client: &Client, id: &str) -> Vec<String> {
    let options = CallOptions { timeout: Duration::from_secs(5), ..CallOptions::default() };
    let request = api::PollCommandsRequest { node_id: id.to_owned() };
    let commands = client.call::<rpc::PollCommands>(request, &options).await.unwrap().message;
    commands.commands.iter().map(|command| command.parameters["name"].clone()).collect()
}

#[tokio::test]
async fn outdated_agent_is_listed_as_a_problem_and_gets_only_the_commands_of_its_upgrade() {
    let turn = Turn::take().await;
    let group = Group::start(&turn.host, GroupOptions { replicas: 1, ..group() }).await.unwrap();
    let (servers, client) = (group.addresses().join(","), group.client().unwrap());
    let shows = async |line: &str, part: &str| {
        let found = until(&turn.host, line, LIMIT, || async {
            let output = cli_output(&servers, line).await;
            output.contains(part).then_some(()).ok_or(output)
        });
        found.await.unwrap();
    };
    let (file, pool) = (group.directory().join("pools.yaml"), "{external: {}, mode: repair}");
    let pools = format!("pools: {{faulty: {pool}, upgraded: {pool}}}");
    fs::write(&file, format!("server: {{heartbeat_timeout: 10m}}\n{pools}\n")).unwrap();
    shows(&format!("apply -f {}", file.display()), "external, in repair mode").await;
    for (id, version, kernel) in [
        ("faulty", Some("0.4.0"), "6.8.0"),
        ("upgraded", Some("0.3.0"), "6.8.0"),
        ("without-version", None, "6.8.0"),
        ("supported", Some("0.5.0"), "6.8.0"),
        ("later", Some("0.10.0"), "6.8.0"),
        ("go-daemon", None, ""),
    ] {
        register(&client, id, version, kernel).await;
    }
    shows("status -o json", "upgrade them on 3 nodes, such as faulty").await;
    shows("node repair faulty --action reset-gpu", "too old to run reset-gpu").await;
    shows("rollout start faulty --action reset-gpu --yes", "too old for this action").await;

    let events = vec![api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "119".to_owned())].into(),
        ..Default::default()
    }];
    let fault = api::ReportHealthRequest { node_id: "faulty".into(), events, ..Default::default() };
    call::<rpc::ReportHealth>(&client, fault).await;
    shows("command list faulty -o json", "reset-gpu").await;
    assert_eq!(poll(&client, "faulty").await, [""; 0]);
    register(&client, "faulty", Some("0.5.0"), "6.8.0").await;
    assert_eq!(poll(&client, "faulty").await, ["reset-gpu"]);
    shows("status -o json", "upgrade them on 2 nodes, such as upgraded").await;

    cli_output(&servers, "rollout start upgraded --action run:upgrade --yes").await;
    shows("command list upgraded -o json", "rollout").await;
    assert_eq!(poll(&client, "upgraded").await.len(), 1);
}
