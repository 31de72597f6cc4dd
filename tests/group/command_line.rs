use std::process::Command;

use navarch::client::{
    CallOptions,
    rpc::{RegisterNode, SendHeartbeat},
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

/// A pool of three machines, on which agents run.
const RENTED: &str = "
providers:
  cloud: {type: http, url: 'http://{cloud}'}
pools:
  batch: {provider: cloud, instance_type: h100-8x, min_nodes: 1, max_nodes: 5}
";

/// The exit code, and all that was said.
pub(crate) fn run(servers: &str, line: &str) -> (i32, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_navarch"))
        .args(["-s", servers])
        .args(line.split_whitespace())
        .output()
        .unwrap();
    let said = [output.stdout, output.stderr].concat();
    (output.status.code().unwrap(), String::from_utf8_lossy(&said).into_owned())
}

/// Without it habits of kubectl would fail, slips be answered without a remedy, and a group that refuses writes or a replica
/// that belongs to none pass for a healthy fleet.
#[tokio::test]
async fn commands_say_what_is_so_and_what_to_do() {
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
        ("explain pool other", 3, "the pools are batch"),
        ("events --since 1h -o name", 0, "1"),
        ("events --since 2100-01-01T00:00:00Z", 0, "no events"),
        ("status -o name", 0, "r"),
    ] {
        let (ended, said) = run(&servers, line);
        assert!(ended == code && said.contains(part), "{line}: {ended}: {said}");
    }
    let (code, said) = run(&format!("https://{}", group.address(0)), "list");
    assert!(code == 4 && said.contains("it speaks no TLS"), "{code}: {said}");
    warned_of_agents_that_know_one_replica(&group, &servers).await;
    // One more, which nobody admits: asked first, it must not answer for the fleet.
    let another = group.start_another().unwrap();
    let alone = group.address(another).to_owned();
    let both = format!("{alone},{}", group.address(0));
    navarch_chaos::until(&turn.host, "it listens", LIMIT, || async {
        group.standing(another).await.map(drop)
    })
    .await
    .unwrap();
    for _ in 0..10 {
        let (_, said) = run(&both, "replica list -o name");
        assert_eq!(said.lines().count(), 3, "{said}");
    }
    let (code, said) = run(&alone, "--timeout 2s replica list");
    assert!(code == 4 && said.contains("belongs to no group yet"), "{code}: {said}");
    let leader = group.leader(LIMIT).await.unwrap();
    for index in (0..3).filter(|&index| index != leader) {
        group.kill(index).await.unwrap();
    }
    navarch_chaos::until(&turn.host, "status tells it", LIMIT, || async {
        match run(&servers, "--timeout 3s status") {
            (4, _) => Ok(()),
            (code, said) => Err(format!("{code}: {said}")),
        }
    })
    .await
    .unwrap();
}

/// Of two nodes that beat, one could call no other replica than a follower.
async fn warned_of_agents_that_know_one_replica(group: &Group, servers: &str) {
    let follower = (group.leader(LIMIT).await.unwrap() + 1) % 3;
    for (node, client) in [("safe", group.client().unwrap()), ("alone", group.client_of(follower))]
    {
        let options = CallOptions::default();
        let register = api::RegisterNodeRequest { node_id: node.to_owned(), ..Default::default() };
        client.call::<RegisterNode>(register, &options).await.unwrap();
        let beat = api::HeartbeatRequest { node_id: node.to_owned(), ..Default::default() };
        client.call::<SendHeartbeat>(beat, &options).await.unwrap();
    }
    report(&group.client().unwrap(), "safe", api::HealthStatus::Unhealthy).await;
    let (_, said) = run(servers, "uncordon safe");
    assert!(said.contains("its unhealthy verdict is cleared"), "{said}");
    let (_, said) = run(servers, "status");
    assert!(said.contains("1 know one replica only and are lost with it (alone)"), "{said}");
}

/// Without it an operator could not see which machines a smaller pool costs, keep a machine that drains, or give one back.
#[tokio::test]
async fn machines_are_drained_kept_and_given_back_by_hand() {
    let turn = Turn::take().await;
    let server = ["heartbeat_interval: 1s", "autoscale_interval: 1s"].map(str::to_owned).into();
    let fleet = FleetFile { server, sections: RENTED.to_owned() };
    let cloud = Some(vec!["--boot-delay".to_owned(), "200ms".to_owned()]);
    let options = GroupOptions { fleet, cloud, ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let servers = group.addresses().join(",");
    let say = |line: &str, part: &str| {
        let (code, said) = run(&servers, line);
        assert!(code == 0 && said.contains(part), "{line}: {code}: {said}");
        said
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
    say("replica level --raise", "level 2");
    say("pool scale batch --nodes 3 --reason exam", "its autoscaler keeps off until");
    running(3).await;
    say("events --subject pool/batch", "operator scaled it: exam");
    let planned = say("pool scale batch --nodes 2 --dry-run", "1 machines would be drained");
    assert!(planned.contains("size 3"), "{planned}");
    let (code, said) = run(&servers, "pool scale batch --nodes 6 --dry-run");
    assert!(
        code == 1 && said.contains("6 is not within the limits of pool batch, 1 to 5"),
        "{said}"
    );
    let said = say("cordon --pool batch --reason tidy", "is cordoned");
    assert_eq!(said.lines().count(), 3, "{said}");
    say("uncordon --pool batch", "takes work again");
    running(3).await;
    let instance = say("instance list --state running -o name", "i-");
    let instance = instance.lines().next().unwrap();
    let said = say(&format!("instance terminate {instance} --reason noisy"), "is given back");
    assert!(said.contains("is draining"), "{said}");
    say(&format!("instance get {instance}"), "noisy");
    running(3).await;
}
