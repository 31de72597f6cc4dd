//! Tests of who may report a fault, and of where its reason appears.

use std::path::PathBuf;

use navarch_chaos::{
    proc::{FleetFile, Group, GroupOptions, Process},
    until,
};

use crate::group::{
    LIMIT, Turn, group,
    nodes::{AGENTS, OPERATORS, agent, client, healthy, variables},
    roles::cli_output_as,
};

/// The key `restart` needs a feature level that a new group reaches only after its first election.
const POOLS: &str = "\npools: {lab: {external: {restart: command}}}";

/// Starts a group with the standalone nodes `a` and `b`. Also returns the file with an admin's token.
async fn start(turn: &Turn, metrics: &str) -> (Group, [Process; 2], PathBuf) {
    let environment =
        variables(&[("NAVARCH_AUTH_TOKEN", OPERATORS), ("NAVARCH_AGENT_TOKEN", AGENTS)]);
    let server = vec!["heartbeat_interval: 1s".to_owned(), format!("metrics: {metrics}")];
    let fleet = FleetFile { server, sections: POOLS.to_owned() };
    let options = GroupOptions { environment, fleet, ..group() };
    let group = Group::start(&turn.host, options).await.unwrap();
    let agents = ["a", "b"].map(|node| agent(&group, node, AGENTS));
    for (agent, node) in agents.iter().zip(["a", "b"]) {
        healthy(turn, &client(turn, &group, OPERATORS), agent, node).await;
    }
    let admin = group.directory().join("admin");
    std::fs::write(&admin, OPERATORS).unwrap();
    let servers = group.addresses().join(",");
    until(&turn.host, "the file's pool", LIMIT, || {
        let pool = cli_output_as(&admin, &servers, "pool get lab");
        async { if pool.starts_with("0 ") { Ok(()) } else { Err(pool) } }
    })
    .await
    .unwrap();
    (group, agents, admin)
}

async fn faulty_gpus(group: &Group) -> Vec<String> {
    navarch_host::install_crypto_provider();
    let mut text = String::new();
    for address in group.addresses() {
        text +=
            &reqwest::get(format!("http://{address}/metrics")).await.unwrap().text().await.unwrap();
    }
    assert!(text.contains("navarch_quarantined_gpus"), "no replica has the fleet's metrics");
    text.lines().filter(|line| line.starts_with("navarch_gpu_fault{")).map(str::to_owned).collect()
}

#[tokio::test]
async fn fault_is_reported_only_by_an_operator_of_the_node_or_by_the_node_itself() {
    let turn = Turn::take().await;
    let (group, _agents, admin) = start(&turn, "open").await;
    let servers = group.addresses().join(",");
    for (name, rights) in [("vic", "viewer"), ("bo", "operator --pool lab")] {
        let file = group.directory().join(name);
        let create = format!("token create {name} --role {rights} --out {}", file.display());
        assert!(cli_output_as(&admin, &servers, &create).starts_with("0 "));
        let refused = cli_output_as(&file, &servers, "node report a --reason broken");
        assert!(!refused.starts_with("0 "), "{name}: {refused}");
    }
    let (viewer, own) = (group.directory().join("vic"), group.directory().join("a/state"));
    let from_a = |node: &str| {
        let line =
            format!("node report {node} --gpu 0 --reason broken --state-dir {}", own.display());
        cli_output_as(&viewer, &servers, &line)
    };
    assert!(!from_a("b").starts_with("0 "));
    assert_eq!(cli_output_as(&admin, &servers, "incident list -o name").trim(), "0");
    assert_eq!(faulty_gpus(&group).await, [""; 0]);

    let accepted = from_a("a");
    assert!(accepted.starts_with("0 ") && accepted.contains("inc-1"), "{accepted}");
    assert!(cli_output_as(&admin, &servers, "audit").contains("node-fault-reported"));
    let series = faulty_gpus(&group).await;
    assert!(matches!(&series[..], [one] if one.contains(r#"node_id="a""#)), "{series:?}");
    let wrong = cli_output_as(&admin, &servers, "node report b --gpu 7 --reason broken");
    assert!(wrong.contains("has no GPU 7; use one of 0"), "{wrong}");
}

#[tokio::test]
async fn reason_stays_text_and_anonymous_metrics_name_no_gpu() {
    let turn = Turn::take().await;
    let (group, _agents, admin) = start(&turn, "anonymous").await;
    let servers = group.addresses().join(",");
    let report = "node report b --gpu 0 --reason <script>\u{1b}[2J\"x\",=1";
    assert!(cli_output_as(&admin, &servers, report).starts_with("0 "));
    for line in ["get b", "status", "incident get inc-1", "incident export inc-1", "audit"] {
        let text = cli_output_as(&admin, &servers, line);
        assert!(text.contains("<script>") && !text.contains('\u{1b}'), "{line}: {text}");
    }
    let table = cli_output_as(&admin, &servers, "reliability --by gpu -o csv");
    assert!(table.lines().nth(1).is_some_and(|row| row.contains("reported=1")), "{table}");
    assert_eq!(faulty_gpus(&group).await, [""; 0]);
}
