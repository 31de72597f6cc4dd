use clap::Subcommand;
use navarch_client::rpc::{ForgetNode, ResetNodeSecret};
use navarch_proto::api;
use serde_json::json;

use super::{
    cordon::CordonArguments, drain::DrainArguments, failure::Failure, get, invocation::Invocation,
    list::ListArguments, repair::RepairArguments, uncordon::UncordonArguments,
};

/// `navarch node ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum NodeCommand {
    /// List nodes, like `navarch list`
    List(ListArguments),
    /// Show one node, like `navarch get`
    #[command(alias = "status")]
    Get {
        /// The node
        node_id: String,
    },
    /// Let a node take no new work, like `navarch cordon`
    Cordon(CordonArguments),
    /// Let a cordoned or unhealthy node take work again, like `navarch uncordon`
    Uncordon(UncordonArguments),
    /// Move a node's work elsewhere, like `navarch drain`
    Drain(DrainArguments),
    /// Reset a node's GPUs, restart its machine, or have another machine take its place, now
    Repair(RepairArguments),
    /// Forget the secret with which a node's agent speaks, so that its machine may register with a new disk
    Reset {
        /// The node
        node_id: String,
        /// Why, for the journal
        #[arg(long, default_value = "")]
        reason: String,
    },
    /// Remove a standalone or terminated node from the records
    #[command(visible_alias = "delete")]
    Forget {
        /// The node
        node_id: String,
    },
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
            Self::Reset { node_id, reason } => reset(&node_id, reason, invocation).await,
            Self::Forget { node_id } => forget(&node_id, invocation).await,
        }
    }
}

async fn reset(node_id: &str, reason: String, invocation: &mut Invocation) -> Result<(), Failure> {
    let request = api::ResetNodeSecretRequest { node_id: node_id.to_owned(), reason };
    invocation.call::<ResetNodeSecret>(&format!("reset node {node_id}"), request).await?;
    let text = format!("node {node_id} may register with another secret");
    invocation.printer.result(&text, node_id, &json!({ "node_id": node_id }))
}

async fn forget(node_id: &str, invocation: &mut Invocation) -> Result<(), Failure> {
    let request = api::ForgetNodeRequest { node_id: node_id.to_owned() };
    invocation.call::<ForgetNode>(&format!("forget node {node_id}"), request).await?;
    let text = format!("node {node_id} is forgotten");
    invocation.printer.result(&text, node_id, &json!({ "node_id": node_id }))
}
