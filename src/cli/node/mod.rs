//! `navarch node`, and the other commands that list, cordon and command nodes.

pub(crate) mod command;
mod command_rows;
pub(crate) mod cordon;
pub(crate) mod get;
pub(crate) mod issue;
pub(crate) mod list;
mod report;
pub(crate) mod resolve;
pub(crate) mod rows;
pub(crate) mod selection;
pub(crate) mod selector;
pub(crate) mod uncordon;
pub(crate) mod versions;

use clap::{Args, Subcommand};
use navarch_client::rpc::{ForgetNode, ListSuspects, ResetNodeSecret};
use navarch_proto::api;
use serde_json::json;

use self::{cordon::CordonArguments, list::ListArguments, uncordon::UncordonArguments};
use super::{
    failure::Failure,
    invocation::Invocation,
    operation::{drain::DrainArguments, repair::RepairArguments},
};

/// `navarch node ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List nodes (same as `navarch list`)
    List(ListArguments),
    /// Show a node (same as `navarch get`)
    #[command(alias = "status")]
    Get {
        /// Node ID, host name or address
        node_id: String,
    },
    /// Mark nodes as unschedulable (same as `navarch cordon`)
    Cordon(CordonArguments),
    /// End the cordon or drain of nodes, and keep their faults (same as `navarch uncordon`)
    Uncordon(UncordonArguments),
    /// Cordon nodes and evict their workloads (same as `navarch drain`)
    Drain(DrainArguments),
    /// Reset the GPUs of nodes, or reboot, power-cycle or replace them; several nodes that are in service
    /// are repaired in a rollout
    Repair(RepairArguments),
    /// Report a hardware fault that the agent cannot see; the node is drained and repaired
    Report(report::ReportArguments),
    /// List the nodes that have failed repeatedly in the last 28 days
    Suspects {
        /// Only list nodes in this pool
        #[arg(long)]
        pool: Option<String>,
    },
    /// Clear a node's agent secret, so that the machine can register again after its disk is
    /// replaced
    ResetSecret(ResetSecretArguments),
    /// Delete the record of a terminated node, or of a standalone node (whose machine Navarch does
    /// not manage)
    #[command(visible_alias = "delete")]
    Forget {
        /// Node ID, host name or address
        node_id: String,
    },
}

/// `navarch node reset-secret`
#[derive(Clone, Debug, Args)]
pub(crate) struct ResetSecretArguments {
    /// Node ID, host name or address
    node_id: String,
    /// Reason to record in the event log
    #[arg(long, default_value = "")]
    reason: String,
}

impl NodeCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List(arguments) => arguments.run(invocation).await,
            Self::Get { node_id } => get::show(&node_id, invocation).await,
            Self::Cordon(arguments) => arguments.run(invocation).await,
            Self::Uncordon(arguments) => arguments.run(invocation).await,
            Self::Drain(arguments) => arguments.run(invocation).await,
            Self::Repair(arguments) => arguments.run(invocation).await,
            Self::Report(arguments) => arguments.run(invocation).await,
            Self::Suspects { pool } => suspects(pool.unwrap_or_default(), invocation).await,
            Self::ResetSecret(arguments) => {
                let node_id = resolve::one(&arguments.node_id, invocation).await?;
                reset_secret(&node_id, arguments.reason, invocation).await
            }
            Self::Forget { node_id } => {
                let node_id = resolve::one(&node_id, invocation).await?;
                forget(&node_id, invocation).await
            }
        }
    }
}

async fn suspects(pool: String, invocation: &mut Invocation) -> Result<(), Failure> {
    let request = api::ListSuspectsRequest { pool };
    let answer = invocation.call::<ListSuspects>("list the suspect nodes", request).await?;
    invocation.printer.list(&answer.suspects, "no suspect nodes")
}

async fn reset_secret(
    node_id: &str,
    reason: String,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let request = api::ResetNodeSecretRequest { node_id: node_id.to_owned(), reason };
    invocation.call::<ResetNodeSecret>(&format!("reset node {node_id}"), request).await?;
    let text = format!("node {node_id} can now register with a new secret");
    invocation.printer.result(&text, node_id, &json!({ "node_id": node_id }))
}

async fn forget(node_id: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let request = api::ForgetNodeRequest { node_id: node_id.to_owned() };
    invocation.call::<ForgetNode>(&format!("delete node {node_id}"), request).await?;
    let text = format!("node {node_id} is deleted");
    invocation.printer.result(&text, node_id, &json!({ "node_id": node_id }))
}
