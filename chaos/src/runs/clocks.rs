use std::{sync::Arc, time::Duration};

use clap::Args;
use navarch_client::{
    CallOptions, Client,
    rpc::{Heartbeat, RegisterNode},
};
use navarch_config::parse_duration;
use navarch_host::Mutex;
use navarch_proto::{api, timestamp::from_unix_ms};
use serde::Serialize;
use tokio_util::sync::CancellationToken;

use crate::{
    error::ChaosError,
    evidence::{self, Evidence, HeartbeatWindow, Window},
    host::Host,
    invariants::{self, Invariant},
    proc::{FleetFile, Group, GroupOptions},
    record::InvariantRecord,
    report::Report,
};

/// Offset of the skewed node clocks.
const SKEW_MS: u64 = 3_600_000;
const HEARTBEAT: Duration = Duration::from_millis(500);
const TIMEOUT: Duration = Duration::from_secs(3);
/// Timeout for an API call or an election.
const LIMIT: Duration = Duration::from_secs(25);
/// ID of a node that serves as the experimental control and never sends heartbeats. The node must
/// be declared lost, which proves that loss detection is active.
const SILENT_NODE: &str = "mute";

const INVARIANTS: [&dyn Invariant; 4] = [
    &invariants::HealthyKept,
    &invariants::TimeForward,
    &invariants::JournalContiguous,
    &invariants::JournalEqual,
];

/// Options for `navarch-chaos clocks`.
#[derive(Args, Clone, Copy, Debug)]
pub struct ClocksOptions {
    /// Number of nodes; a third have a correct clock, a third are an hour behind, and a third are
    /// an hour ahead
    #[arg(long, default_value_t = 30)]
    pub nodes: u32,
    /// How long nodes send heartbeats before the leader is killed, and again afterwards
    #[arg(long, default_value = "10s", value_parser = parse_duration)]
    pub duration: Duration,
}

/// The results of `navarch-chaos clocks`.
#[derive(Clone, Debug, Serialize)]
pub struct ClocksReport {
    /// The number of nodes that sent heartbeats.
    pub nodes: u32,
    /// The number of acknowledged heartbeats.
    #[serde(rename = "beats")]
    pub heartbeats: u64,
    /// The result for each invariant.
    pub invariants: Vec<InvariantRecord>,
    /// The violations found.
    pub violations: Vec<String>,
}

/// Fails over while nodes with skewed clocks send heartbeats, and checks that none is declared
/// lost.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn clocks(
    host: &Host,
    group: GroupOptions,
    options: ClocksOptions,
) -> Result<ClocksReport, ChaosError> {
    let mut group = Group::start(host, prepared(group)).await?;
    let client = group.client()?;
    register(&client, SILENT_NODE).await?;
    let (stop, results) =
        (CancellationToken::new(), Arc::<Mutex<Vec<(HeartbeatWindow, u64)>>>::default());
    let mut tasks = Vec::new();
    for number in 0..options.nodes {
        let node_id = format!("clock-{number}");
        register(&client, &node_id).await?;
        let sending = send_heartbeats(host.clone(), client.clone(), node_id, number, stop.clone());
        let results = Arc::clone(&results);
        tasks.push(host.spawner.spawn("clock", async move {
            let sent = sending.await;
            results.lock().push(sent);
        }));
    }
    let began_ms = host.clock.wall_ms();
    host.clock.sleep(options.duration).await;
    let leader = group.leader(LIMIT).await?;
    group.kill(leader).await?;
    group.restart_and_wait(leader, LIMIT).await?;
    host.clock.sleep(options.duration).await;
    let failovers = vec![Window { from_ms: began_ms, until_ms: host.clock.wall_ms() }];
    stop.cancel();
    for task in tasks {
        task.join().await;
    }
    let sent = std::mem::take(&mut *results.lock());
    let acknowledged = sent.iter().map(|(_, count)| count).sum();
    let journals = evidence::group::journals(&group).await?;
    let heartbeats = sent.into_iter().map(|(heartbeats, _)| heartbeats).collect();
    let evidence = Evidence { journals, heartbeats, failovers, ..Evidence::default() };
    let invariants = invariants::judge(&INVARIANTS, &evidence);
    let mut violations = invariants::unmet(&invariants);
    let is_silent_node_lost = |event: &api::FleetEvent| {
        event.kind == "node-lost" && event.subject.strip_prefix("node/") == Some(SILENT_NODE)
    };
    if !evidence.journal().iter().any(is_silent_node_lost) {
        violations.push("a node that never sent a heartbeat was not declared lost".to_owned());
    }
    Ok(ClocksReport { nodes: options.nodes, heartbeats: acknowledged, invariants, violations })
}

async fn register(client: &Client, node_id: &str) -> Result<(), ChaosError> {
    let request = api::RegisterNodeRequest {
        node_id: node_id.to_owned(),
        provider: "chaos".to_owned(),
        ..Default::default()
    };
    let response = client.call::<RegisterNode>(request, &CallOptions::within(LIMIT)).await;
    response.map(drop).map_err(ChaosError::call("register a node"))
}

/// Sends heartbeats until `stop` is canceled. Returns the final period in which no heartbeat
/// failed, and the total number of acknowledged heartbeats.
async fn send_heartbeats(
    host: Host,
    client: Client,
    node_id: String,
    number: u32,
    stop: CancellationToken,
) -> (HeartbeatWindow, u64) {
    let (mut since_ms, mut heartbeats) = (host.clock.wall_ms(), 0);
    while !stop.is_cancelled() {
        let wall_ms = host.clock.wall_ms();
        let node_ms = match number % 3 {
            0 => wall_ms,
            1 => wall_ms.saturating_sub(SKEW_MS),
            _ => wall_ms.saturating_add(SKEW_MS),
        };
        let timestamp = Some(from_unix_ms(node_ms));
        let request =
            api::HeartbeatRequest { node_id: node_id.clone(), timestamp, ..Default::default() };
        match client.call::<Heartbeat>(request, &CallOptions::within(LIMIT)).await {
            Ok(_) => heartbeats += 1,
            Err(_) => since_ms = host.clock.wall_ms(),
        }
        host.clock.sleep(HEARTBEAT).await;
    }
    let window = Window { from_ms: since_ms, until_ms: host.clock.wall_ms() };
    (HeartbeatWindow { node_id, machine: String::new(), window }, heartbeats)
}

fn prepared(group: GroupOptions) -> GroupOptions {
    let server = vec![
        format!("heartbeat_interval: {}ms", HEARTBEAT.as_millis()),
        format!("heartbeat_timeout: {}ms", TIMEOUT.as_millis()),
        // The circuit breaker is disabled, because it would hide a bug that wrongly declares many
        // nodes lost.
        "breaker: {open_above_percent: 100}".to_owned(),
    ];
    GroupOptions { fleet: FleetFile { server, sections: String::new() }, ..group }
}

impl Report for ClocksReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let row = |name: &str, value: String| vec![name.to_owned(), value];
        let totals =
            [row("nodes", self.nodes.to_string()), row("heartbeats", self.heartbeats.to_string())];
        totals.into_iter().chain(self.invariants.iter().map(InvariantRecord::row)).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
