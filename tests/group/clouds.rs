use std::{collections::BTreeSet, fs, path::Path, process::Command};

use navarch_chaos::{
    proc::{CloudApi, FleetFile, Group, GroupOptions, http},
    until,
};

use crate::group::{
    LIMIT, Turn, group,
    pools::{kill, launches_and_terminations, running},
    workloads::cli_output,
};

/// Creates a join key with `navarch tls init` and returns its path.
pub(crate) fn join_key(folder: &Path) -> String {
    let made = Command::new(env!("CARGO_BIN_EXE_navarch"))
        .args(["tls", "init", "--hosts", "127.0.0.1"])
        .arg(folder)
        .output()
        .unwrap();
    assert!(made.status.success(), "{}", String::from_utf8_lossy(&made.stderr));
    folder.join("join.key").display().to_string()
}

async fn start(turn: &Turn, cloud: CloudApi, folder: &Path, pool: &str) -> Group {
    let server = ["heartbeat_interval: 1s", "autoscale_interval: 1s"].map(str::to_owned).to_vec();
    let sections = format!(
        "{}
instance_manager: {{stale_check_interval: 1s}}
providers:
  cloud: {{{}, launches_per_minute: 600}}
pools:
  a: {{provider: cloud, instance_type: h100-8x, {pool}}}
",
        CloudApi::sections(folder).unwrap(),
        cloud.provider()
    );
    let arguments =
        ["--boot-delay", "200ms"].map(str::to_owned).into_iter().chain(cloud.arguments());
    let options = GroupOptions {
        fleet: FleetFile { server, sections },
        cloud: Some(arguments.collect()),
        environment: cloud.environment(),
        ..group()
    };
    Group::start(&turn.host, options).await.unwrap()
}

#[tokio::test]
async fn pool_scales_up_replaces_and_scales_down_on_lambda_aws_and_gcp() {
    let turn = Turn::take().await;
    let folder = tempfile::tempdir().unwrap();
    for cloud in [CloudApi::Lambda, CloudApi::Aws, CloudApi::Gcp] {
        let group = start(&turn, cloud, folder.path(), "min_nodes: 0, max_nodes: 8").await;
        let client = group.client().unwrap();
        let addresses = group.addresses().join(",");
        let ids = async || -> BTreeSet<String> {
            running(&client, "a").await.into_iter().map(|one| one.instance_id).collect()
        };
        let wait = async |what: &str, count: usize, without: &str| {
            until(&turn.host, what, LIMIT, || async {
                let is = ids().await;
                if is.len() == count && !is.contains(without) {
                    return Ok(());
                }
                Err(format!(
                    "{cloud:?}: {is:?}: {}",
                    cli_output(&addresses, "explain pool a").await
                ))
            })
            .await
            .unwrap();
        };
        // `pool scale` is retried, because a new replica group takes a moment to raise its feature
        // level.
        until(&turn.host, "the pool", LIMIT, || async {
            let scaled = cli_output(&addresses, "pool scale a --nodes 4").await;
            if scaled.starts_with("0 ") { Ok(()) } else { Err(scaled) }
        })
        .await
        .unwrap();
        wait("four machines whose agents registered", 4, "").await;
        let lost = running(&client, "a").await.remove(0);
        kill(&turn.host, &group, &lost, "terminates").await;
        wait("the replacement", 4, &lost.instance_id).await;
        cli_output(&addresses, "pool scale a --nodes 0").await;
        until(&turn.host, "all machines to terminate", LIMIT, || async {
            let [launched, ended] = launches_and_terminations(&turn.host, &group).await;
            if launched.len() == 5 && launched == ended {
                Ok(())
            } else {
                Err(format!("{launched:?} {ended:?}"))
            }
        })
        .await
        .unwrap();
    }
}

#[tokio::test]
async fn spare_node_replaces_a_host_under_repair_across_leader_failover() {
    let turn = Turn::take().await;
    let folder = tempfile::tempdir().unwrap();
    for cloud in [CloudApi::Http, CloudApi::Gcp] {
        // The `repairs` label makes simulated agents report boot IDs.
        let pool = "min_nodes: 3, max_nodes: 4, spares: 1, labels: {repairs: reboot}, health: {repair: [repair-host, replace]}";
        let mut group = start(&turn, cloud, folder.path(), pool).await;
        let (client, addresses) = (group.client().unwrap(), group.addresses().join(","));
        let wait = async |line: &str, expected: &str| {
            until(&turn.host, expected, LIMIT, || async {
                let answer = cli_output(&addresses, line).await;
                if answer.contains(expected) { Ok(()) } else { Err(format!("{cloud:?}: {answer}")) }
            })
            .await
            .unwrap();
        };
        wait("explain pool a", "1 of 1 ready").await;
        let active = cli_output(&addresses, "list --status active -o name").await;
        let machines = running(&client, "a").await;
        let broken = machines.iter().find(|one| active.contains(&one.provider_ref)).unwrap();
        // The machine is killed with the fake cloud's `breaks` fault, so that its host repair does
        // not finish before the pool has to activate its spare node.
        kill(&turn.host, &group, broken, "breaks").await;
        wait("events --since 0", "spare-activated").await;
        wait("cost", "1 activated").await;
        until(&turn.host, "the request for a repair", LIMIT, || async {
            let ledger = fs::read_to_string(group.directory().join("fake-cloud.jsonl")).unwrap();
            let (_, after_kill) = ledger.split_once("\"on\":false").unwrap();
            if after_kill.contains("POST") { Ok(()) } else { Err(ledger) }
        })
        .await
        .unwrap();
        let leader = group.leader(LIMIT).await.unwrap();
        group.kill(leader).await.unwrap();
        let revive = format!("/v1/admin/instances/{}/revive", broken.provider_ref);
        http::post(&turn.host, &group.cloud_address(), &revive, "", LIMIT).await.unwrap();
        wait(&format!("explain node {}", broken.provider_ref), "reserved as a spare").await;
        let [launched, ended] = launches_and_terminations(&turn.host, &group).await;
        assert_eq!((launched.len(), ended.len()), (4, 0));
    }
}
