use std::{sync::Arc, time::Duration};

use navarch_client::rpc::{GetNode, ListNodes, RegisterNode};
use navarch_proto::api;

use super::{error::Error, load::Load, report::Outcome, target::Target};

/// Maximum number of distinct nodes to read.
const NODES: u32 = 1_000;

/// ID of the node that is registered if the fleet is empty.
const FALLBACK_NODE: &str = "bench-reads";

/// A benchmark of node reads.
#[derive(Debug)]
pub struct Reads {
    /// Number of concurrent closed-loop clients.
    pub clients: usize,
    /// Duration of the benchmark.
    pub duration: Duration,
    /// Whether to read each replica's local state.
    pub stale: bool,
    /// HTTP/2 connections to each replica, or `None` for the default.
    pub connections: Option<usize>,
}

impl Reads {
    /// Runs the benchmark.
    pub async fn run(self, target: &Target) -> Result<Outcome, Error> {
        let mut load = Load::new(target, self.clients, self.connections)?;
        let nodes = Arc::new(nodes(&load).await?);
        load.options_mut().stale = self.stale;
        let took = load
            .closed_loops::<GetNode>(self.clients, self.duration, move |worker, count| {
                // Each worker starts at a different offset and cycles through all nodes.
                let position =
                    worker.wrapping_mul(31).wrapping_add(usize::try_from(count).unwrap_or(0));
                api::GetNodeRequest { node_id: nodes[position % nodes.len()].clone() }
            })
            .await;
        let report = load.measure().report("reads", self.clients, took);
        Ok(load.outcome(report))
    }
}

/// Returns the IDs of the nodes to read. Registers a node if the fleet has none.
async fn nodes(load: &Load) -> Result<Vec<String>, Error> {
    let request = api::ListNodesRequest { page_size: NODES, ..Default::default() };
    let answer =
        load.prepare::<ListNodes>("list the nodes for the read benchmark", request).await?;
    if !answer.nodes.is_empty() {
        return Ok(answer.nodes.into_iter().map(|node| node.node_id).collect());
    }
    let request = api::RegisterNodeRequest {
        node_id: FALLBACK_NODE.to_owned(),
        provider: crate::PROVIDER.to_owned(),
        ..Default::default()
    };
    load.prepare::<RegisterNode>("register a node for the read benchmark", request).await?;
    Ok(vec![FALLBACK_NODE.to_owned()])
}
