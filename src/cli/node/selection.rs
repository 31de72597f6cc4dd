use clap::Args;
use navarch_proto::api::{self, NodeStatus};

use super::{resolve, selector::Selectors};
use crate::{failure::Failure, invocation::Invocation};

/// Selects a command's target nodes by name, pool or label.
#[derive(Clone, Debug, Args)]
pub(crate) struct NodeSelection {
    /// Node IDs, host names, addresses, or host lists such as 'gpu-[01-16]'
    #[arg(value_name = "NODE", conflicts_with = "labels")]
    node_ids: Vec<String>,
    /// Select all nodes in this pool
    #[arg(long, value_name = "NAME", conflicts_with = "node_ids")]
    pub(crate) pool: Option<String>,
    #[command(flatten)]
    selectors: Selectors,
}

impl NodeSelection {
    /// Returns whether no node ID, pool or label was given.
    pub(crate) fn is_empty(&self) -> bool {
        self.node_ids.is_empty() && self.pool.is_none() && self.selectors.is_empty()
    }

    /// Returns whether the nodes are selected by name.
    pub(crate) fn has_names(&self) -> bool {
        !self.node_ids.is_empty()
    }

    /// Returns the selected nodes' current state, and the failure for each named node that cannot be
    /// read.
    pub(crate) async fn read(
        &self,
        invocation: &Invocation,
    ) -> Result<(Vec<api::NodeInfo>, Vec<Failure>), Failure> {
        if self.node_ids.is_empty() {
            return Ok((self.matching(invocation, |_| true).await?, Vec::new()));
        }
        let (mut nodes, mut failures) = (Vec::new(), Vec::new());
        for id in &resolve::many(&self.node_ids, invocation).await? {
            match super::get::fetch(invocation, id).await {
                Ok(node) => nodes.push(node),
                Err(failure) => failures.push(failure),
            }
        }
        Ok((nodes, failures))
    }

    /// Returns the IDs of the selected nodes. Selection by pool or label skips terminated nodes and
    /// nodes that `is_eligible` rejects.
    pub(crate) async fn resolve(
        &self,
        invocation: &Invocation,
        is_eligible: impl Fn(&navarch_proto::api::NodeInfo) -> bool,
    ) -> Result<Vec<String>, Failure> {
        if !self.node_ids.is_empty() {
            return resolve::many(&self.node_ids, invocation).await;
        }
        let nodes = self.matching(invocation, is_eligible).await?;
        Ok(nodes.into_iter().map(|node| node.node_id).collect())
    }

    async fn matching(
        &self,
        invocation: &Invocation,
        is_eligible: impl Fn(&api::NodeInfo) -> bool,
    ) -> Result<Vec<api::NodeInfo>, Failure> {
        if self.is_empty() {
            return Err(Failure::usage("no nodes specified")
                .help("specify node IDs, a pool with --pool, or a label with -l"));
        }
        let request = api::ListNodesRequest {
            pool: self.pool.clone().unwrap_or_default(),
            ..Default::default()
        };
        let nodes = self.selectors.targets(request, invocation).await?;
        let matching = nodes
            .into_iter()
            .filter(|node| node.status() != NodeStatus::Terminated && is_eligible(node));
        let matching: Vec<_> = matching.collect();
        match matching.is_empty() {
            true => Err(Failure::refused("no eligible nodes match the selection")
                .help("run `navarch list` with the same --pool and -l to see each node's status")),
            false => Ok(matching),
        }
    }
}
