use std::process::Command;

use navarch::client::{
    CallOptions,
    rpc::{RegisterNode, SendHeartbeat, TerminateInstance},
};
use navarch_chaos::proc::{FleetFile, Group, GroupOptions};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group, workloads::report};

const POOL: &str = "
providers:
  cloud: {type: http, url: 'http://{cloud}'}
pools:
  batch: {provider: cloud, instance_type: h100-8x, max_nodes: 5}
";

/// A pool of one to five machines with simulated agents.
const POOL_WITH_AGENTS: &str = "
providers:
  cloud: {type: http, url: 'http://{cloud}'}
pools:
  batch: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 5}
";

/// Runs the CLI and returns its exit code and its combined stdout and stderr.
pub(crate) fn run(servers: &str, line: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_navarch"))
        .args(["-s", servers])
        .args(line.split_whitespace())
        .output()
        .unwrap();
    let cli_output = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8_lossy(&cli_output).into_owned())
}

#[tokio::test]
async fn cli_reports_typos_tls_mismatch_and_lost_quorum_with_exit_codes() {
    let turn = Turn::take().await;
    let fleet = FleetFile { server: Vec::new(), sections: POOL.to_owned() };
    let mut group =
        Group::start(&turn.host, GroupOptions { fleet, cloud: Some(Vec::new()), ..group() })
            .await
            .unwrap();
    let servers = group.addresses().join(",");
    for (line, code, part) in [
        ("get pools -o name", 0, "batch"),
        ("get pool batch", 0, "batch"),
        ("pool get btch", 3, "did you mean `batch`?"),
        ("explain pool other", 3, "available pools: batch"),
        ("events --since 1h -o name", 0, "1"),
        ("events --since 2100-01-01T00:00:00Z", 0, "no events"),
        ("status -o name", 0, "r"),
    ] {
        let (ended, cli_output) = run(&servers, line);
        assert!(ended == code && cli_output.contains(part), "{line}: {ended}: {cli_output}");
    }
    let (code, cli_output) = run(&format!("https://{}", group.address(0)), "list");
    assert!(
        code == 4 && cli_output.contains("the server does not use TLS"),
        "{code}: {cli_output}"
    );
    assert_single_replica_warning(&group, &servers).await;
    // A replica that has not joined the group must not serve fleet requests, even if it is first in
    // the client's server list.
    let another = group.start_another().unwrap();
    let alone = group.address(another).to_owned();
    let both = format!("{alone},{}", group.address(0));
    navarch_chaos::until(&turn.host, "the new replica to listen", LIMIT, || async {
        group.view(another).await.map(drop)
    })
    .await
    .unwrap();
    for _ in 0..10 {
        let (_, cli_output) = run(&both, "replica list -o name");
        assert_eq!(cli_output.lines().count(), 3, "{cli_output}");
    }
    let (code, cli_output) = run(&alone, "--timeout 2s replica list");
    assert!(code == 4 && cli_output.contains("belongs to no group yet"), "{code}: {cli_output}");
    assert!(cli_output.contains("--bootstrap"), "{cli_output}");
    let leader = group.leader(LIMIT).await.unwrap();
    for index in (0..3).filter(|&index| index != leader) {
        group.kill(index).await.unwrap();
    }
    navarch_chaos::until(&turn.host, "status to report the lost quorum", LIMIT, || async {
        match run(&servers, "--timeout 3s status") {
            (4, _) => Ok(()),
            (code, cli_output) => Err(format!("{code}: {cli_output}")),
        }
    })
    .await
    .unwrap();
}

/// Checks that `status` warns about a node whose agent is configured with only one replica.
async fn assert_single_replica_warning(group: &Group, servers: &str) {
    let follower = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    for (node, client) in [("safe", group.client().unwrap()), ("alone", group.client_of(follower))]
    {
        let options = CallOptions::default();
        let register = api::RegisterNodeRequest { node_id: node.to_owned(), ..Default::default() };
        client.call::<RegisterNode>(register, &options).await.unwrap();
        let heartbeat = api::HeartbeatRequest { node_id: node.to_owned(), ..Default::default() };
        client.call::<SendHeartbeat>(heartbeat, &options).await.unwrap();
    }
    report(&group.client().unwrap(), "safe", api::HealthStatus::Unhealthy).await;
    let (_, cli_output) = run(servers, "uncordon safe --clear-faults");
    assert!(cli_output.contains("the node's unhealthy status is cleared"), "{cli_output}");
    let (_, cli_output) = run(servers, "status");
    assert!(
        cli_output.contains(
            "1 agent knows only one replica and would be disconnected if it fails (alone)"
        ),
        "{cli_output}"
    );
}

#[tokio::test]
async fn cli_can_scale_a_pool_and_cordon_uncordon_and_terminate_its_machines() {
    let turn = Turn::take().await;
    let server = ["heartbeat_interval: 1s", "autoscale_interval: 1s"].map(str::to_owned).into();
    let fleet = FleetFile { server, sections: POOL_WITH_AGENTS.to_owned() };
    let cloud = Some(vec!["--boot-delay".to_owned(), "200ms".to_owned()]);
    let options = GroupOptions { fleet, cloud, ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let servers = group.addresses().join(",");
    let expect_output = |line: &str, part: &str| {
        let (code, cli_output) = run(&servers, line);
        assert!(code == 0 && cli_output.contains(part), "{line}: {code}: {cli_output}");
        cli_output
    };
    let running = async |count: usize| {
        navarch_chaos::until(&turn.host, "machines run", LIMIT, || async {
            let (_, ids) = run(&servers, "list --status active -o name");
            if ids.lines().count() == count { Ok(()) } else { Err(ids) }
        })
        .await
        .unwrap();
    };
    running(1).await;
    expect_output("replica level --raise", &format!("level {}", navarch_fleet::HIGHEST_LEVEL));
    expect_output("pool scale batch --nodes 3 --reason exam", "its autoscaler is suspended until");
    running(3).await;
    expect_output("events --subject pool/batch", "scaled by operator: exam");
    let planned =
        expect_output("pool scale batch --nodes 2 --dry-run", "1 machine would be drained");
    assert!(planned.contains("size 3"), "{planned}");
    let (code, cli_output) = run(&servers, "pool scale batch --nodes 6 --dry-run");
    assert!(
        code == 1 && cli_output.contains("6 is not within the limits of pool batch, 1 to 5"),
        "{cli_output}"
    );
    let cli_output = expect_output("cordon --pool batch --reason tidy", "is cordoned");
    assert_eq!(cli_output.matches("is cordoned").count(), 3, "{cli_output}");
    expect_output("uncordon --pool batch", "is schedulable again");
    running(3).await;
    let instance = expect_output("instance list --state running -o name", "i-");
    let instance = instance.lines().next().unwrap();
    let request =
        api::TerminateInstanceRequest { instance_id: instance.to_owned(), ..Default::default() };
    let client = group.client().unwrap();
    let refused = client.call::<TerminateInstance>(request, &CallOptions::default()).await;
    assert!(refused.unwrap_err().to_string().contains("is not drained"));
    let cli_output =
        expect_output(&format!("instance terminate {instance} --reason noisy"), "is terminating");
    assert!(cli_output.contains("is draining"), "{cli_output}");
    expect_output(&format!("instance get {instance}"), "noisy");
    running(3).await;
}
