use clap::Subcommand;
use navarch_client::rpc::{ForgiveGpu, GetGpuHistory, ListGivenUpGpus};
use navarch_proto::api;

use crate::{
    failure::Failure,
    invocation::Invocation,
    output::{message, message_value},
};

/// `navarch gpu ...`
#[derive(Clone, Debug, Subcommand)]
pub(crate) enum GpuCommand {
    /// List quarantined GPUs; machines that contain one take no work
    List,
    /// Show the faults and repairs of a GPU across all machines, or of all GPUs of a node
    History {
        /// GPU UUID, node ID or host name
        uuid: String,
    },
    /// Release a GPU from quarantine, after a repair or a false alarm
    #[command(visible_alias = "release")]
    Forgive {
        /// GPU UUID
        uuid: String,
        /// Reason to record in the event log
        #[arg(long)]
        reason: String,
    },
}

impl GpuCommand {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        match self {
            Self::List => {
                let what = "list the quarantined GPUs";
                let request = api::ListGivenUpGpusRequest {};
                let answer = invocation.call::<ListGivenUpGpus>(what, request).await?;
                invocation.printer.list(&answer.gpus, "no quarantined GPUs")
            }
            Self::History { uuid } => {
                let uuid = crate::node::resolve::one(&uuid, invocation).await?;
                let what = format!("show the history of GPU {uuid}");
                let request = api::GetGpuHistoryRequest { gpu: uuid.clone() };
                let answer = invocation.call::<GetGpuHistory>(&what, request).await?;
                invocation.printer.list(&answer.incidents, "no incidents are recorded")?;
                if !answer.node_id.is_empty() && answer.node_id != uuid {
                    message(&format!("GPU {uuid} is in node {}", answer.node_id));
                }
                if answer.quarantined_until.is_some() {
                    message(
                        "the GPU is quarantined; run `navarch gpu list` for the reason and \
                         expiry time",
                    );
                }
                Ok(())
            }
            Self::Forgive { uuid, reason } => {
                let what = format!("release GPU {uuid}");
                let request = api::ForgiveGpuRequest { uuid: uuid.clone(), reason };
                let answer = invocation.call::<ForgiveGpu>(&what, request).await?;
                let value = message_value("navarch.ForgiveGpuResponse", &answer)?;
                let text = format!(
                    "GPU {uuid} is released from quarantine; if the GPU caused launches at its \
                     provider to be paused, that pause expires automatically"
                );
                invocation.printer.result(&text, &uuid, &value)
            }
        }
    }
}
