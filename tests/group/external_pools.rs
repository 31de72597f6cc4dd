//! Takes an external pool with a real agent from `observe` to `repair`.

use std::{fs, path::Path};

use navarch::client::{CallOptions, rpc::ReportHealth};
use navarch_chaos::{
    proc::{Group, Process},
    until,
};
use navarch_proto::api;

use crate::group::{LIMIT, Turn, group, workloads::cli_output};

/// Writes the configuration, and returns the CLI arguments that apply it.
fn apply(directory: &Path, keys: &str) -> String {
    let server = "{heartbeat_interval: 1s, heartbeat_timeout: 10m, health_check_interval: 1s}";
    let file = directory.join("external.yaml");
    fs::write(&file, format!("server: {server}\npools: {{racks: {{{keys}}}}}\n")).unwrap();
    format!("apply -f {}", file.display())
}

fn fault() -> api::ReportHealthRequest {
    let events = vec![api::HealthEvent {
        event_type: api::HealthEventType::Xid.into(),
        metrics: [("xid_code".to_owned(), "119".to_owned())].into(),
        ..Default::default()
    }];
    api::ReportHealthRequest { node_id: "gpu-1".to_owned(), events, ..Default::default() }
}

#[tokio::test]
async fn external_pool_repairs_a_node_only_after_its_mode_is_raised() {
    let turn = Turn::take().await;
    let mut group = Group::start(&turn.host, group()).await.unwrap();
    let (servers, directory) = (group.addresses().join(","), group.directory());
    let shows = async |line: &str, part: &str| {
        let found = until(&turn.host, line, LIMIT, || async {
            let output = cli_output(&servers, line).await;
            output.contains(part).then_some(()).ok_or(output)
        });
        found.await.unwrap();
    };
    shows(&apply(&directory, "external: {}"), "external, in observe mode").await;
    let marker = directory.join("was-reset");
    let line = format!("agent --node-id gpu-1 --pool racks --fake-gpus 2 --server {servers}");
    let mut words: Vec<_> = line.split(' ').map(str::to_owned).collect();
    words.push(format!("--diagnostic=reset-gpu=/bin/touch {}", marker.display()));
    let binary = Path::new(env!("CARGO_BIN_EXE_navarch"));
    let mut agent = Process::new("agent", binary, words, directory.join("agent.log"));
    agent.start().unwrap();
    shows("explain pool racks", "size 1, external").await;
    shows("cost", "unknown").await;
    shows("pool scale racks --nodes 2", "pool racks is external").await;

    group.client().unwrap().call::<ReportHealth>(fault(), &CallOptions::default()).await.unwrap();
    shows("explain node gpu-1", "would run cordon, drain, reset-gpu, verify").await;
    shows("cordon gpu-1", "set `pools.racks.mode: cordon`").await;
    shows(&apply(&directory, "external: {}, mode: cordon"), "unhealthy nodes: gpu-1").await;
    let leader = group.leader(LIMIT).await.unwrap();
    group.kill(leader).await.unwrap();
    shows("explain node gpu-1", "would run drain, reset-gpu, verify").await;
    let raise = apply(&directory, "external: {price_per_hour: 12.5}, mode: repair");
    shows(&format!("{raise} --dry-run"), "op-1 on node gpu-1 would no longer be held").await;
    assert!(!marker.exists());

    shows(&raise, "cordon -> repair").await;
    shows("get gpu-1 -o json", "NODE_STATUS_ACTIVE").await;
    assert!(marker.exists());
    shows("cost", "$12.50").await;
}
