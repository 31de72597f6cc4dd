//! `navarch node report`: records a fault that no agent sees.

use std::path::{Path, PathBuf};

use clap::Args;
use navarch_client::rpc::ReportFault;
use navarch_fleet::RepairAction;
use navarch_proto::api::ReportFaultRequest;
use navarch_util::one_line;

use super::resolve;
use crate::{
    failure::Failure, invocation::Invocation, operation::repair::RepairChoice,
    output::message_value,
};

/// `navarch node report`
#[derive(Clone, Debug, Args)]
pub(crate) struct ReportArguments {
    /// Node ID, host name or address
    node_id: String,
    /// What is wrong; it is quoted in the vendor's ticket
    #[arg(long)]
    reason: String,
    /// Index of the faulty GPU
    #[arg(long, value_name = "INDEX")]
    gpu: Option<u32>,
    /// Least repair that ends the fault [default: the first after which the node passes its test;
    /// in a pool without one, replace]
    #[arg(long, value_enum, value_name = "REPAIR")]
    needs: Option<RepairChoice>,
    /// On the node itself: use the credentials in its agent's state directory; needs the node's ID
    #[arg(long, value_name = "DIR")]
    state_dir: Option<PathBuf>,
}

impl ReportArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let node_id = match &self.state_dir {
            // A node's credentials cannot look up names.
            Some(folder) => {
                use_node_secret(folder, &self.node_id, invocation)?;
                self.node_id
            }
            None => resolve::one(&self.node_id, invocation).await?,
        };
        let what = format!("report a fault of node {node_id}");
        let request = ReportFaultRequest {
            node_id,
            reason: self.reason,
            gpu_index: self.gpu,
            needs: self.needs.map_or("", |one| RepairAction::from(one).name()).to_owned(),
        };
        let answer = invocation.call::<ReportFault>(&what, request).await?;
        let (id, incident, next) = (&answer.node_id, &answer.incident_id, &answer.next);
        let text =
            one_line(&format!("the fault of node {id} is recorded in incident {incident}: {next}"));
        invocation.printer.result(
            &text,
            id,
            &message_value("navarch.ReportFaultResponse", &answer)?,
        )
    }
}

/// Replaces the token with the node's secret. A group without tokens gives its nodes none.
fn use_node_secret(
    folder: &Path,
    node_id: &str,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let token = folder.read_dir().and_then(|_| navarch_agent::node_token(folder, node_id));
    let token = token.map_err(|error| {
        Failure::usage(format!("the state directory {} cannot be read: {error}", folder.display()))
            .help("name the agent's --state-dir, and run this as root or as the agent's user")
    })?;
    invocation.settings.token = token.or(invocation.settings.token.take());
    Ok(())
}
