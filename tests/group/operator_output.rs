//! Tests that the CLI reports ignored input and the problems of any replica.

use std::{fs, path::Path};

use navarch::client::{CallOptions, rpc::RegisterNode};
use navarch_chaos::{
    proc::{Group, GroupOptions, Process, Security},
    shim::{FaultSwitch, Shim},
    until,
};
use navarch_fleet::HIGHEST_LEVEL;
use navarch_proto::api::{GpuInfo, NodeMetadata, RegisterNodeRequest};

use crate::group::{
    LIMIT, Turn, group, quiet_fleet::metric, skip, slow_replicas::wait_for_status,
    workloads::cli_output,
};

const BINARY: &str = env!("CARGO_BIN_EXE_navarch");

/// Waits until the group has raised its feature level, and returns its wide status.
async fn at_highest_level(turn: &Turn, group: &Group) -> String {
    let raised = until(&turn.host, "the highest level", LIMIT, || async {
        let status = cli_output(group.address(0), "status -o wide").await;
        if status.contains(&format!(" {HIGHEST_LEVEL}\nCluster")) {
            Ok(status)
        } else {
            Err(status)
        }
    });
    raised.await.unwrap()
}

/// Starts a group with node `n7` in rack and zone 7, and node `n8` in rack and zone 8.
async fn start(turn: &Turn) -> Group {
    let group = Group::start(&turn.host, group()).await.unwrap();
    at_highest_level(turn, &group).await;
    for rack in ["7", "8"] {
        let labels = [("rack", rack), ("navarch.agent", "0.5.0"), ("navarch.programs", "x")];
        let labels = labels.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        let node = RegisterNodeRequest {
            node_id: format!("n{rack}"),
            zone: rack.to_owned(),
            gpus: (0..2).map(|index| GpuInfo { index, ..Default::default() }).collect(),
            provider: "=1+1".to_owned(),
            metadata: Some(NodeMetadata { labels, ..Default::default() }),
            ..Default::default()
        };
        group.client().unwrap().call::<RegisterNode>(node, &CallOptions::default()).await.unwrap();
    }
    group
}

async fn expect(group: &Group, line: &str, code: char, part: &str) {
    let output = cli_output(group.address(0), line).await;
    assert!(output.starts_with(code) && output.contains(part), "{line}: {output}");
}

#[tokio::test]
async fn label_selectors_match_the_same_nodes_in_all_commands_and_misspelled_keys_are_rejected() {
    let turn = Turn::take().await;
    let group = start(&turn).await;
    let arguments = ["-s", group.address(0), "list", "--watch"].map(str::to_owned).into();
    let folder = tempfile::tempdir().unwrap();
    let mut watch = Process::new("watch", Path::new(BINARY), arguments, folder.path().join("log"));
    watch.start().unwrap();
    let shows =
        async |part| Some(watch.log_tail()).filter(|log| !log.contains(part)).map_or(Ok(()), Err);
    until(&turn.host, "the first list", LIMIT, || shows("n8")).await.unwrap();
    for verb in ["drain --yes", "cordon", "rollout start --action run:x --yes"] {
        expect(&group, &format!("{verb} -l rakc!=7"), '2', "did you mean `rack`").await;
        expect(&group, &format!("{verb} -l rack!=7,rack!=8"), '1', "match the selection").await;
    }
    expect(
        &group,
        "rollout start --action run:x -l rack!=7 --dry-run -o name",
        '0',
        " n8\nnothing",
    )
    .await;
    for line in ["list --zone 8", "cordon -l rack,rack!=7", "list --status cordoned", "get node/n8"]
    {
        assert_eq!(
            cli_output(group.address(0), &format!("{line} -o name")).await,
            "0 n8\n",
            "{line}"
        );
    }
    until(&turn.host, "the changed list", LIMIT, || shows("cordoned")).await.unwrap();
    let leader = group.leader(LIMIT).await.unwrap();
    for (state, gpus) in [("schedulable", 2.0), ("cordoned", 2.0), ("spare", 0.0)] {
        assert_eq!(
            metric(&group, leader, &format!("pool_gpus{{pool=\"\",state=\"{state}\"}}")).await,
            gpus
        );
    }
    expect(&group, "list --status spare", '0', "no nodes").await;
    expect(&group, "list -o csv", '0', ",'=1+1,").await;
    expect(&group, "uncordon n8 -o csv", '2', "no CSV output").await;
}

#[tokio::test]
async fn cli_reports_ignored_settings_misspelled_names_and_tokens_restored_from_a_snapshot() {
    let turn = Turn::take().await;
    let (group, folder) = (start(&turn).await, tempfile::tempdir().unwrap());
    let [file, token, snapshot, data] =
        ["f", "t", "s", "d"].map(|name| folder.path().join(name).display().to_string());
    let yaml = "server: {require_token: true, heartbeat_interval: 20s}\nproviders: {f: {type: fake}}\n\
                pools: {training: {provider: f, instance_type: t, max_nodes: 1}}";
    fs::write(&file, yaml).unwrap();
    expect(&group, &format!("apply -f {file}"), '0', "not applied: server.require_token. ").await;
    expect(&group, "events --kind node-lsot", '0', "did you mean `node-lost`").await;
    for verb in ["list", "instance list", &format!("token create bo --role viewer --out {token}")] {
        expect(&group, &format!("{verb} --pool trainig"), '0', "did you mean `training`").await;
    }
    expect(&group, &format!("token rotate bo --out {file}"), '1', "nothing was changed").await;
    expect(&group, &format!("token rotate bo --keep-old 0 --out {token}"), '0', "new secret").await;
    fs::write(&token, format!("\u{feff}{}", fs::read_to_string(&token).unwrap())).unwrap();
    expect(&group, &format!("snapshot save {snapshot}"), '0', "").await;
    expect(&group, &format!("token whoami --token-file {token}"), '0', "token:bo").await;
    fs::write(
        &file,
        format!("cluster: {{replica: r1, peer_address: '{}'}}", group.peer_address(0)),
    )
    .unwrap();
    let restore =
        format!("snapshot restore {snapshot} -c {file} --data-dir {data} --force --yes-take-over");
    expect(&group, &restore, '0', "in the snapshot: bo. ").await;
}

#[tokio::test]
async fn status_command_reports_clock_skew_on_a_follower_and_on_the_leader() {
    let turn = Turn::take().await;
    let shim = match Shim::build().await.unwrap() {
        Ok(shim) => Some(shim),
        Err(why) => return skip(&why),
    };
    let group = Group::start(&turn.host, GroupOptions { shim, ..group() }).await.unwrap();
    assert!(!at_highest_level(&turn, &group).await.contains("Clocks"));
    let leader = group.leader(LIMIT).await.unwrap();
    let follower = format!("the clock of {} is 1h", group.name((leader + 1) % 3));
    for (index, expected) in [((leader + 1) % 3, &*follower), (leader, "behind the clock of")] {
        group.controls(index).unwrap().set(FaultSwitch::ClockOffsetMs, 5_400_000).unwrap();
        wait_for_status(&turn, group.address(0), expected).await;
    }
}

#[tokio::test]
async fn fleet_status_warns_about_each_replica_whose_tls_key_is_unusable() {
    let (turn, folder) = (Turn::take().await, tempfile::tempdir().unwrap());
    let security = Security::create(Path::new(BINARY), folder.path().join("tls")).await.ok();
    let group = Group::start(&turn.host, GroupOptions { security, ..group() }).await.unwrap();
    fs::write(folder.path().join("tls/127.0.0.1-key.pem"), "").unwrap();
    let client = group.client().unwrap();
    let named = until(&turn.host, "a warning for each replica", LIMIT, || async {
        let status = client
            .call::<navarch::client::rpc::GetFleetStatus>(
                Default::default(),
                &CallOptions::default(),
            )
            .await;
        let text = status.map_err(|error| error.to_string())?.message.weaknesses.concat();
        if text.matches("server.tls: cannot use").count() == 3 { Ok(()) } else { Err(text) }
    });
    named.await.unwrap();
}

#[tokio::test]
async fn status_command_reports_an_unreachable_provider() {
    let (turn, folder) = (Turn::take().await, tempfile::tempdir().unwrap());
    let group = start(&turn).await;
    // A port that is bound but not listening refuses connections.
    let closed = tokio::net::TcpSocket::new_v4().unwrap();
    closed.bind("127.0.0.1:0".parse().unwrap()).unwrap();
    let (file, address) = (folder.path().join("fleet.yaml"), closed.local_addr().unwrap());
    fs::write(&file, format!("providers: {{rack: {{type: http, url: 'http://{address}'}}}}"))
        .unwrap();
    expect(&group, &format!("apply -f {}", file.display()), '0', "").await;
    for replica in 0..3 {
        wait_for_status(&turn, group.address(replica), "to provider rack failed").await;
    }
}

#[tokio::test]
async fn filter_that_matches_no_known_name_warns_in_every_output_format() {
    let turn = Turn::take().await;
    let group = start(&turn).await;
    for (line, warning) in [
        ("list --provider =1+2", "has the provider `=1+2`; did you mean `=1+1`?"),
        ("instance list --region eu", "is in the region `eu`"),
        ("list --zone 9", "no node is in the zone `9`"),
        ("list -l Rack=7", "no node has the label `Rack`; did you mean `rack`?"),
        ("list -l rack=9", "no node's label `rack` is `9`"),
        ("incident list --gpu GPU-1", "serial number `GPU-1`"),
        ("incident list --fault XID79", "no incident has the fault `xid-79`"),
        ("events --subject node/n77", "no retained event is about `node/n77`"),
        ("audit --by grace", "no retained event has the actor `grace`"),
    ] {
        for format in ["table", "json", "csv"] {
            expect(&group, &format!("{line} -o {format}"), '0', warning).await;
        }
    }
    expect(&group, "operation list --node n77", '3', "did you mean `n7`?").await;
    for line in [
        "list --zone 7 --provider =1+1 -l rack=8",
        "incident list --node n7",
        "events --subject n7",
    ] {
        let output = cli_output(group.address(0), line).await;
        assert!(output.starts_with('0') && !output.contains("warning"), "{line}: {output}");
    }
}

#[tokio::test]
async fn error_about_a_very_long_argument_arrives_and_quotes_only_its_start() {
    let turn = Turn::take().await;
    let group = start(&turn).await;
    let long = "é".repeat(50_000);
    for verb in ["explain job", "pool get", "incident get", "instance get", "list --state"] {
        let output = cli_output(group.address(0), &format!("{verb} {long}")).await;
        assert!(output.starts_with(['1', '2', '3']) && output.len() < 2_000, "{verb}: {output}");
    }
}
