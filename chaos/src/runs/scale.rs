//! Runs the same workload at several fleet sizes, to reveal costs that grow faster than the fleet.

use std::time::Duration;

use clap::Args;
use navarch_client::{CallOptions, rpc::ListNodes};
use navarch_config::parse_duration;
use navarch_proto::api::ListNodesRequest;
use serde::{Deserialize, Serialize};

use super::{
    bench::{Bench, bench},
    progress,
};
use crate::{
    error::ChaosError,
    host::Host,
    load::Updates,
    proc::{FleetFile, Group, GroupOptions},
    report::{Report, Spread},
};

const HEARTBEATS_PER_SECOND: usize = 10_000;
const WRITERS: usize = 64;
const WRITE_FOR: Duration = Duration::from_secs(5);
const PAGE_SIZE: u32 = 1_000;
const NODES_PER_POOL: usize = 1_000;

/// Options for `navarch-chaos scale`.
#[derive(Args, Clone, Debug)]
pub struct ScaleOptions {
    /// Fleet sizes to measure, in nodes with 8 GPUs each
    #[arg(long, value_delimiter = ',', default_value = "1000,10000,130000,400000,1000000", value_parser = clap::builder::RangedU64ValueParser::<usize>::new().range(100..=1_000_000))]
    pub nodes: Vec<usize>,
    /// Minimum duration of the heartbeat phase; every node sends at least one heartbeat
    #[arg(long, default_value = "20s", value_parser = parse_duration)]
    pub duration: Duration,
}

/// The results of `navarch-chaos scale`.
#[derive(Clone, Debug, Default, Serialize)]
pub struct ScaleReport {
    sizes: Vec<Costs>,
    violations: Vec<String>,
}

#[derive(Clone, Debug, Serialize)]
struct Costs {
    nodes: usize,
    writes_per_s: f64,
    heartbeat_p99_ms: f64,
    heartbeats_failed: u64,
    /// The median latency of one page when listing all nodes.
    page_ms: f64,
    listed: usize,
    /// The CPU time needed to run every controller once.
    controllers_ms: f64,
    /// The highest resident memory of any replica.
    resident_bytes: u64,
}

/// The output of `navarch bench controllers`. The first entry is the total.
#[derive(Deserialize)]
struct Controllers {
    passes: Vec<Pass>,
}

#[derive(Deserialize)]
struct Pass {
    cpu_ms: f64,
}

/// Measures writes, heartbeats, list calls, controllers and memory, using a new group for each
/// fleet size.
///
/// # Errors
///
/// Fails if the run cannot be completed.
pub async fn scale(
    host: &Host,
    group: GroupOptions,
    options: ScaleOptions,
) -> Result<ScaleReport, ChaosError> {
    let mut report = ScaleReport::default();
    for &nodes in &options.nodes {
        let server = [
            "max_registered_nodes: 2000000".to_owned(),
            format!("max_heartbeats_per_second: {HEARTBEATS_PER_SECOND}"),
            // The heartbeat timeout is long because nodes send no heartbeats until all nodes have
            // registered, and must not be declared lost in the meantime.
            "heartbeat_timeout: 1h".to_owned(),
        ];
        let directory = group.directory.as_ref().map(|all| all.join(format!("nodes-{nodes}")));
        let fleet = FleetFile { server: server.to_vec(), sections: String::new() };
        let group = GroupOptions { directory, fleet, ..group.clone() };
        let costs = measure(host, group, nodes, options.duration).await?;
        let Costs { heartbeats_failed, listed, .. } = costs;
        if heartbeats_failed > 0 || listed != nodes {
            report.violations.push(format!(
                "the API listed {listed} of {nodes} nodes; {heartbeats_failed} heartbeats failed"
            ));
        }
        report.sizes.push(costs);
        progress::print_progress(
            report.sizes.len(),
            options.nodes.len(),
            &format!("{nodes} nodes"),
        );
    }
    Ok(report)
}

async fn measure(
    host: &Host,
    group: GroupOptions,
    nodes: usize,
    duration: Duration,
) -> Result<Costs, ChaosError> {
    let words = |line: String| line.split(' ').map(str::to_owned).collect::<Vec<_>>();
    let program = group.program.clone();
    let group = Group::start(host, group).await?;
    let addresses = group.addresses();
    let interval_ms = nodes * 1_000 / HEARTBEATS_PER_SECOND;
    let duration_ms = duration.as_millis().max(interval_ms as u128);
    let line =
        format!("heartbeats --nodes {nodes} --interval {interval_ms}ms --duration {duration_ms}ms");
    let heartbeats: Bench = bench(&program, &addresses, &words(line)).await?;
    let mut resident_bytes = 0;
    for index in 0..group.len() {
        resident_bytes = resident_bytes.max(group.resident_bytes(index)?);
    }
    let (listed, pages) = list(host, &group).await?;
    let (started, updates) = (host.clock.now(), Updates::start(host, &group, WRITERS)?);
    host.clock.sleep(WRITE_FOR).await;
    let writes = updates.stop().await?.len();
    let writes_per_s = writes as f64 / host.clock.now().since(started).as_secs_f64();
    drop(group);
    let line = format!(
        "controllers --nodes {nodes} --pools {} --passes 5",
        nodes.div_ceil(NODES_PER_POOL)
    );
    let controllers: Controllers = bench(&program, &addresses, &words(line)).await?;
    Ok(Costs {
        nodes,
        writes_per_s,
        heartbeat_p99_ms: heartbeats.latency_ms.p99,
        heartbeats_failed: heartbeats.failed,
        page_ms: pages.p50_ms,
        listed,
        controllers_ms: controllers.passes.first().map_or(f64::NAN, |all| all.cpu_ms),
        resident_bytes,
    })
}

/// Lists all nodes, and returns their number and the latency per page.
async fn list(host: &Host, group: &Group) -> Result<(usize, Spread), ChaosError> {
    let client = group.client()?;
    let (mut page_token, mut listed, mut times) = (String::new(), 0, Vec::new());
    loop {
        let request = ListNodesRequest { page_size: PAGE_SIZE, page_token, ..Default::default() };
        let started = host.clock.now();
        let page = client.call::<ListNodes>(request, &CallOptions::default()).await;
        let page = page.map_err(ChaosError::call("list the nodes"))?.message;
        times.push(host.clock.now().since(started));
        listed += page.nodes.len();
        page_token = page.next_page_token;
        if page_token.is_empty() {
            return Ok((listed, Spread::of(&times)));
        }
    }
}

impl Report for ScaleReport {
    fn rows(&self) -> Vec<Vec<String>> {
        let header = [
            "nodes",
            "writes/s",
            "heartbeat p99 ms",
            "page ms",
            "controllers ms",
            "MB",
            "bytes per node",
        ];
        let row = |costs: &Costs| {
            vec![
                costs.nodes.to_string(),
                format!("{:.0}", costs.writes_per_s),
                format!("{:.1}", costs.heartbeat_p99_ms),
                format!("{:.1}", costs.page_ms),
                format!("{:.1}", costs.controllers_ms),
                (costs.resident_bytes / 1_000_000).to_string(),
                (costs.resident_bytes / costs.nodes as u64).to_string(),
            ]
        };
        [header.map(str::to_owned).to_vec()].into_iter().chain(self.sizes.iter().map(row)).collect()
    }

    fn violations(&self) -> &[String] {
        &self.violations
    }
}
