use navarch::client::{
    CallOptions, Client,
    rpc::{ListInstances, ReportHealth},
};
use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions},
    until,
};
use navarch_proto::api;

use crate::group::{
    LIMIT, Turn, group,
    workloads::{cli_output, navarch},
};

const POOL: &str = "
providers:
  cloud: {type: http, url: 'http://{cloud}'}
pools:
  training:
    provider: cloud
    instance_type: h100-8x
    region: eu
    min_nodes: 1
    max_nodes: 2
    health: {unhealthy_after: 1, auto_replace: true}
";

/// Returns the UUIDs of the quarantined GPUs.
async fn quarantined(addresses: &str) -> Vec<String> {
    let output = navarch(addresses, "gpu list -o name").await;
    let text = String::from_utf8_lossy(&output.stdout).into_owned();
    text.lines().map(str::to_owned).collect()
}

/// Reports a fault that names no GPU. Unlike a failed check, it is not cleared by the next report
/// of the machine's own agent.
async fn report_fatal_xid(client: &Client, node_id: &str) {
    let events = vec![api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        gpu_index: -1,
        metrics: [("xid_code".to_owned(), "79".to_owned())].into(),
        ..Default::default()
    }];
    let request =
        api::ReportHealthRequest { node_id: node_id.to_owned(), events, ..Default::default() };
    client.call::<ReportHealth>(request, &CallOptions::default()).await.unwrap();
}

#[tokio::test]
async fn gpu_release_from_quarantine_survives_leader_failover() {
    let turn = Turn::take().await;
    let host = &turn.host;
    let server = vec!["heartbeat_interval: 1s".to_owned()];
    let fleet = FleetFile { server, sections: POOL.to_owned() };
    let cloud = Some(vec!["--boot-delay".to_owned(), "200ms".to_owned()]);
    let mut group = Group::start(host, GroupOptions { fleet, cloud, ..group() }).await.unwrap();
    let client = group.client().unwrap();
    let addresses = group.addresses().join(",");
    let bad = until(host, "a running machine", LIMIT, || async {
        let state = api::InstanceState::Running.into();
        let request = api::ListInstancesRequest { state, ..Default::default() };
        let answer = client.call::<ListInstances>(request, &CallOptions::default()).await;
        let instances = answer.map_err(|error| error.to_string())?.message.instances;
        instances.first().cloned().ok_or_else(|| "none".to_owned())
    })
    .await
    .unwrap();
    assert!(cli_output(&addresses, "gpu list").await.contains("no quarantined GPUs"));

    report_fatal_xid(&client, &bad.node_id).await;
    until(host, "the machine's GPUs to be quarantined", LIMIT, || async {
        let gpus = quarantined(&addresses).await;
        if gpus.len() == 8 { Ok(()) } else { Err(format!("{gpus:?}")) }
    })
    .await
    .unwrap();
    let gpu = quarantined(&addresses).await.remove(0);
    let table = cli_output(&addresses, "gpu list").await;
    for part in [&*gpu, &*bad.instance_id, "is unhealthy"] {
        assert!(table.contains(part), "{part}: {table}");
    }
    let leader = group.leader(LIMIT).await.unwrap();
    let follower = group.address((leader + 1) % 3).to_owned();
    let forgiven = cli_output(&follower, &format!("gpu forgive {gpu} --reason reseated")).await;
    assert!(
        forgiven.starts_with(&format!("0 GPU {gpu} is released from quarantine")),
        "{forgiven}"
    );

    group.kill(leader).await.unwrap();
    let left = quarantined(&follower).await;
    assert!(left.len() == 7 && !left.contains(&gpu), "{left:?}");
    let again = cli_output(&follower, &format!("gpu forgive {gpu} --reason twice")).await;
    assert!(again.starts_with("3 ") && again.contains("navarch gpu list"), "{again}");
    let events = cli_output(&follower, &format!("events --subject gpu/{gpu} -o json")).await;
    for part in ["gpu-forgiven", "reseated", "\"operator\"", &*bad.instance_id] {
        assert!(events.contains(part), "{part}: {events}");
    }
}
