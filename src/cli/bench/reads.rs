use std::{sync::Arc, time::Duration};

use clap::{Args, ValueEnum};
use navarch_client::rpc::{GetNode, ListNodes, RegisterNode};
use navarch_proto::api;

use super::load::Load;
use crate::{duration, failure::Failure, invocation::Invocation};

/// Maximum number of distinct nodes to read.
const NODES: u32 = 1_000;

/// ID of the node that is registered if the fleet is empty.
const FALLBACK_NODE: &str = "bench-reads";

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Consistency {
    /// Reflects every write that was acknowledged before the read.
    Linearizable,
    /// Reads the replica's local state, which may be out of date.
    Stale,
}

/// `navarch bench reads`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReadsArguments {
    /// Number of concurrent closed-loop clients
    #[arg(long, default_value_t = 64, value_parser = super::count)]
    clients: usize,
    /// Duration of the benchmark
    #[arg(long, default_value = "10s", value_parser = duration::parse_positive)]
    duration: Duration,
    /// Consistency level of the reads
    #[arg(long, value_enum, default_value = "linearizable")]
    consistency: Consistency,
    /// HTTP/2 connections to each replica [default: one per 64 clients]
    #[arg(long, value_parser = super::count)]
    connections: Option<usize>,
}

impl ReadsArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let mut load = Load::new(invocation, self.clients, self.connections)?;
        let nodes = Arc::new(nodes(&load, invocation).await?);
        load.options_mut().stale = self.consistency == Consistency::Stale;
        let took = load
            .closed_loops::<GetNode>(self.clients, self.duration, move |worker, count| {
                // Each worker starts at a different offset and cycles through all nodes.
                let position =
                    worker.wrapping_mul(31).wrapping_add(usize::try_from(count).unwrap_or(0));
                api::GetNodeRequest { node_id: nodes[position % nodes.len()].clone() }
            })
            .await;
        let report = load.measure().report("reads", self.clients, took);
        load.finish(&report, invocation)
    }
}

/// Returns the IDs of the nodes to read. Registers a node if the fleet has none.
async fn nodes(load: &Load, invocation: &Invocation) -> Result<Vec<String>, Failure> {
    let request = api::ListNodesRequest { page_size: NODES, ..Default::default() };
    let answer = invocation
        .call_on::<ListNodes>(load.client(), "list the nodes for the read benchmark", request)
        .await?;
    if !answer.nodes.is_empty() {
        return Ok(answer.nodes.into_iter().map(|node| node.node_id).collect());
    }
    let request = api::RegisterNodeRequest {
        node_id: FALLBACK_NODE.to_owned(),
        provider: "bench".to_owned(),
        ..Default::default()
    };
    invocation
        .call_on::<RegisterNode>(load.client(), "register a node for the read benchmark", request)
        .await?;
    Ok(vec![FALLBACK_NODE.to_owned()])
}
