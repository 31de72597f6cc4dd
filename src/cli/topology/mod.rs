//! `navarch topology`, which shows, imports and exports the locations of nodes.

mod export;
mod import;
mod nodes;
mod tree;

use clap::{Args, Subcommand};

use self::{export::ExportArguments, import::ImportArguments};
use super::{failure::Failure, invocation::Invocation};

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
