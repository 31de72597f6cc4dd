//! `navarch topology`, which shows, imports and exports the locations of nodes.

mod export;
mod import;
mod tree;

use clap::{Args, Subcommand};
use navarch_client::rpc::GetPool;
use navarch_proto::api::{GetPoolRequest, ListNodesRequest, NodeInfo, NodeStatus};

use self::{export::ExportArguments, import::ImportArguments};
use crate::{failure::Failure, invocation::Invocation, list};

/// `navarch topology`
#[derive(Clone, Debug, Args)]
pub(crate) struct TopologyArguments {
    #[command(subcommand)]
    command: Option<TopologyCommand>,
    /// Only use the nodes of this pool
    #[arg(long, global = true)]
    pool: Option<String>,
}

#[derive(Clone, Debug, Subcommand)]
enum TopologyCommand {
    /// Set the nodes' switch paths from the output of `ibnetdiscover`
    Import(ImportArguments),
    /// Print the topology as a topology.conf for Slurm
    Export(ExportArguments),
}

impl TopologyArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let pool = self.pool.as_deref().unwrap_or_default();
        match self.command {
            None => tree::show(pool, invocation).await,
            Some(TopologyCommand::Import(arguments)) => arguments.run(pool, invocation).await,
            Some(TopologyCommand::Export(arguments)) => arguments.run(pool, invocation).await,
        }
    }
}

/// Fetches the nodes that are not terminated. An empty `pool` selects all pools.
async fn nodes(pool: &str, invocation: &Invocation) -> Result<Vec<NodeInfo>, Failure> {
    let request = ListNodesRequest { pool: pool.to_owned(), ..Default::default() };
    let mut nodes = list::nodes(request, invocation).await?;
    if nodes.is_empty() && !pool.is_empty() {
        let request = GetPoolRequest { name: pool.to_owned() };
        invocation.call::<GetPool>("get the pool", request).await?;
    }
    nodes.retain(|node| node.status() != NodeStatus::Terminated);
    Ok(nodes)
}

/// Joins the first `most` names, and counts the others.
fn some_of(names: &[impl AsRef<str>], most: usize) -> String {
    let named: Vec<_> = names.iter().take(most).map(AsRef::as_ref).collect();
    match names.len() - named.len() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}
