use std::{sync::Arc, time::Duration};

use navarch_client::{
    Client,
    rpc::{Heartbeat, RegisterNode},
};
use navarch_proto::api;
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use prost_types::Timestamp;
use secrecy::SecretString;

use super::{
    error::Error,
    load::{Load, Schedule, Spacing},
    report::Outcome,
    target::Target,
};

/// Number of GPUs per node.
const GPUS: i32 = 8;

/// Maximum number of registrations in flight.
const REGISTRATIONS: usize = 256;

/// Maximum number of heartbeats in flight. Further heartbeats are queued, and the wait counts
/// toward their latency.
const HEARTBEATS: usize = 4_096;

/// A benchmark of heartbeats.
#[derive(Debug)]
pub struct Heartbeats {
    /// Number of nodes to register and send heartbeats for.
    pub nodes: usize,
    /// Heartbeat interval of each node.
    pub interval: Duration,
    /// Duration of the benchmark.
    pub duration: Duration,
    /// HTTP/2 connections to each replica, or `None` for the default.
    pub connections: Option<usize>,
    /// Authenticate each node with its own secret; requires the shared agent token.
    pub own_secrets: bool,
    /// Additional calls per second with an invalid token.
    pub wrong_tokens: u64,
}

impl Heartbeats {
    /// Runs the benchmark.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let load = Load::new(target, HEARTBEATS, self.connections)?;
        let nodes = self.nodes as u64;
        let clients = NodeClients::new(&load, if self.own_secrets { nodes } else { 0 })?;
        register_with(&load, nodes, &clients).await?;
        let spacing = Spacing { interval: self.interval, parts: nodes };
        let schedule =
            Schedule { total: spacing.within(self.duration), spacing, in_flight: HEARTBEATS };
        let clock = target.clock.clone();
        load.message(&format!("sending {} heartbeats in {:?}", schedule.total, self.duration));
        let options = load.options().clone();
        let heartbeats = load.open_loop_of(schedule, move |number| {
            let client = clients.of(number % nodes).clone();
            let (request, options) =
                (heartbeat(number % nodes, number, clock.wall_ms()), options.clone());
            async move { client.call::<Heartbeat>(request, &options).await.map(drop) }
        });
        let (took, ()) = tokio::join!(heartbeats, self.send_invalid_calls(&load));
        let report = load.measure().report("heartbeats", self.nodes, took);
        Ok(load.outcome(report))
    }

    /// Sends calls with an invalid token at the `--wrong-tokens` rate.
    async fn send_invalid_calls(&self, load: &Load) {
        let token = SecretString::from(format!("nvr_{}_{}", "0".repeat(12), "0".repeat(64)));
        let Ok(invalid_client) = load.client().with_token(&token) else { return };
        if self.wrong_tokens == 0 {
            return;
        }
        let spacing = Spacing { interval: Duration::from_secs(1), parts: self.wrong_tokens };
        let schedule =
            Schedule { total: spacing.within(self.duration), spacing, in_flight: HEARTBEATS };
        let options = load.options().clone();
        let calls = load.with_new_measurements();
        calls
            .open_loop_of(schedule, move |number| {
                let (invalid_client, options) = (invalid_client.clone(), options.clone());
                let request = heartbeat(0, number, 0);
                async move { invalid_client.call::<Heartbeat>(request, &options).await.map(drop) }
            })
            .await;
        let (answered, refused) = calls.measure().call_counts();
        load.message(&format!(
            "calls with an invalid token: {refused} refused, {answered} accepted"
        ));
    }
}

/// The client for each node: either the shared client or one that uses the node's own secret.
#[derive(Clone)]
struct NodeClients {
    shared: Client,
    per_node: Arc<[Client]>,
}

impl NodeClients {
    fn new(load: &Load, nodes: u64) -> Result<Self, Error> {
        let shared = load.client().clone();
        let per_node = (0..nodes).map(|number| {
            let id = utf8_percent_encode(&node_id(number), NON_ALPHANUMERIC).to_string();
            shared.with_token(&SecretString::from(format!("nvn_{}_{id}", secret(number))))
        });
        let per_node = per_node.collect::<Result<Vec<_>, _>>();
        let per_node = per_node.map_err(|error| Error::failed(error.to_string()))?;
        Ok(Self { shared, per_node: per_node.into() })
    }

    fn of(&self, node: u64) -> &Client {
        let per_node = usize::try_from(node).ok().and_then(|node| self.per_node.get(node));
        per_node.unwrap_or(&self.shared)
    }
}

/// Derives a node's secret from its number, so that the secret is the same in every run.
fn secret(node: u64) -> String {
    blake3::hash(format!("bench secret of node {node}").as_bytes()).to_hex().to_string()
}

/// Registers all nodes. The IDs are the same in every run, so repeated runs do not grow the fleet.
pub(super) async fn register(load: &Load, nodes: u64) -> Result<(), Error> {
    register_with(load, nodes, &NodeClients::new(load, 0)?).await
}

async fn register_with(load: &Load, nodes: u64, clients: &NodeClients) -> Result<(), Error> {
    load.message(&format!("registering {nodes} nodes with {GPUS} GPUs each"));
    let setup = load.with_new_measurements();
    let burst = Schedule {
        total: nodes,
        spacing: Spacing { interval: Duration::ZERO, parts: 1 },
        in_flight: REGISTRATIONS,
    };
    let has_secrets = !clients.per_node.is_empty();
    let request = move |number| {
        let secret_hash = match has_secrets {
            true => blake3::hash(secret(number).as_bytes()).as_bytes().to_vec(),
            false => Vec::new(),
        };
        api::RegisterNodeRequest { secret_hash, ..registration(number) }
    };
    setup.open_loop::<RegisterNode>(burst, request).await;
    if setup.stopped() {
        return Err(Error::failed("the benchmark was stopped before all nodes were registered"));
    }
    match setup.measure().examples().into_values().next() {
        None => Ok(()),
        Some(example) => {
            let (_, failed) = setup.measure().call_counts();
            let message = format!("{failed} of {nodes} nodes could not be registered: {example}");
            Err(Error::Registration(message))
        }
    }
}

pub(super) fn node_id(number: u64) -> String {
    format!("bench-node-{number:07}")
}

fn registration(number: u64) -> api::RegisterNodeRequest {
    let gpus = (0..GPUS).map(|index| api::GpuInfo {
        index,
        uuid: format!("GPU-{number:08x}-bench-{index}"),
        name: "NVIDIA H100 80GB HBM3".to_owned(),
        pci_bus_id: format!("00000000:{index:02x}:00.0"),
        memory_total: 80 << 30,
        driver_version: "570.86.15".to_owned(),
        cuda_version: "12.8".to_owned(),
        ..Default::default()
    });
    api::RegisterNodeRequest {
        node_id: node_id(number),
        provider: crate::PROVIDER.to_owned(),
        region: "bench-1".to_owned(),
        zone: "bench-1a".to_owned(),
        instance_type: "h100-8x".to_owned(),
        gpus: gpus.collect(),
        metadata: Some(api::NodeMetadata { hostname: node_id(number), ..Default::default() }),
        ..api::RegisterNodeRequest::default()
    }
}

/// Builds a heartbeat whose metrics vary slightly with `number`.
fn heartbeat(node: u64, number: u64, wall_ms: u64) -> api::HeartbeatRequest {
    let wobble = u32::try_from(number % 16).unwrap_or(0);
    let gpu_metrics = (0..GPUS).map(|gpu_index| api::GpuMetrics {
        gpu_index,
        temperature: 55 + gpu_index,
        power_usage: 400 + gpu_index,
        utilization_percent: 60.0 + f64::from(wobble),
        memory_used: 64 << 30,
    });
    api::HeartbeatRequest {
        node_id: node_id(node),
        timestamp: Some(Timestamp {
            seconds: i64::try_from(wall_ms / 1_000).unwrap_or(i64::MAX),
            nanos: i32::try_from(wall_ms % 1_000 * 1_000_000).unwrap_or(0),
        }),
        metrics: Some(api::NodeMetrics {
            cpu_usage_percent: 20.0 + f64::from(wobble),
            memory_usage_percent: 40.0,
            gpu_metrics: gpu_metrics.collect(),
        }),
        ..api::HeartbeatRequest::default()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn benchmark_registration_and_heartbeat_requests_describe_eight_gpus() {
        assert_eq!(registration(3).gpus.len(), 8);
        assert_eq!(registration(3).node_id, heartbeat(3, 1_000_003, 0).node_id);
        let metrics = heartbeat(3, 5, 1_234).metrics.unwrap();
        assert_eq!(metrics.gpu_metrics.len(), 8);
        assert_eq!(heartbeat(3, 5, 1_234).timestamp.unwrap().nanos, 234_000_000);
    }
}
