use clap::Subcommand;
use navarch_client::rpc::{ForgiveGpu, GetGpuHistory, ListGivenUpGpus};
use navarch_proto::api;

use super::{
    failure::Failure,
    invocation::Invocation,
    output::{message, message_value},
};

/// `navarch gpu ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum GpuCommand {
    /// List GPUs of machines that were given up on: for a week no machine may have one of them
    List,
    /// Show what happened to a GPU within 90 days, whichever machine it was in
    History {
        /// Its UUID; a node's id shows what happened there and names no GPU
        uuid: String,
    },
    /// Release a GPU from quarantine, after a repair or a false alarm
    #[command(visible_alias = "release")]
    Forgive {
        /// Its UUID
        uuid: String,
        /// Why, for the journal
        #[arg(long)]
        reason: String,
    },
}

impl GpuCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List => {
                let what = "list the GPUs that were given up on";
                let request = api::ListGivenUpGpusRequest {};
                let answer = invocation.call::<ListGivenUpGpus>(what, request).await?;
                invocation.printer.list(&answer.gpus, "no GPU is refused")
            }
            Self::History { uuid } => {
                let what = format!("show the history of GPU {uuid}");
                let request = api::GetGpuHistoryRequest { gpu: uuid.clone() };
                let answer = invocation.call::<GetGpuHistory>(&what, request).await?;
                invocation
                    .printer
                    .list(&answer.incidents, "nothing happened to it within 90 days")?;
                if !answer.node_id.is_empty() {
                    message(&format!("GPU {uuid} is in node {}", answer.node_id));
                }
                if answer.quarantined_until.is_some() {
                    message("no machine may have it: `navarch gpu list` says why, and until when");
                }
                Ok(())
            }
            Self::Forgive { uuid, reason } => {
                let what = format!("forgive GPU {uuid}");
                let request = api::ForgiveGpuRequest { uuid: uuid.clone(), reason };
                let answer = invocation.call::<ForgiveGpu>(&what, request).await?;
                let value = message_value("navarch.ForgiveGpuResponse", &answer)?;
                let text = format!(
                    "GPU {uuid} is forgiven: machines may have it again; a pause that it caused at its provider runs out by itself"
                );
                invocation.printer.result(&text, &uuid, &value)
            }
        }
    }
}
