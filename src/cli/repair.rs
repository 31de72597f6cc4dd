use clap::{ArgGroup, Args, ValueEnum};
use navarch_client::rpc::RepairNode;
use navarch_fleet::RepairAction;
use navarch_proto::api;

use super::{
    failure::Failure,
    invocation::Invocation,
    node_selection::NodeSelection,
    output::{ResultLine, message_value, one_line_of},
};

/// `navarch node repair ID...`
#[derive(Clone, Debug, Args)]
#[command(group = ArgGroup::new("what").required(true))]
pub(crate) struct RepairArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// Repair action; the node is drained first and returned to service afterward
    #[arg(long, value_enum, group = "what")]
    action: Option<RepairChoice>,
    /// Launch a replacement and terminate this instance (same as `--action replace`)
    #[arg(long, group = "what")]
    replace: bool,
    /// Reason to record on the node and in the event log
    #[arg(long, default_value = "")]
    reason: String,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum RepairChoice {
    /// Reset all of the node's GPUs.
    ResetGpu,
    /// Reboot the machine.
    Reboot,
    /// Request a host repair from the provider.
    RepairHost,
    /// Replace the instance with a new one.
    Replace,
}

impl From<RepairChoice> for RepairAction {
    fn from(choice: RepairChoice) -> Self {
        match choice {
            RepairChoice::ResetGpu => Self::ResetGpu,
            RepairChoice::Reboot => Self::Reboot,
            RepairChoice::RepairHost => Self::RepairHost,
            RepairChoice::Replace => Self::Replace,
        }
    }
}

impl RepairArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let action = self.action.map_or(RepairAction::Replace, RepairAction::from).name();
        let nodes = self.nodes.resolve(invocation, |_| true).await?;
        let (mut done, mut failures, count) = (Vec::new(), Vec::new(), nodes.len());
        for node_id in nodes {
            let request = api::RepairNodeRequest {
                node_id: node_id.clone(),
                action: action.to_owned(),
                reason: self.reason.clone(),
            };
            let what = format!("repair node {node_id}");
            match invocation.call::<RepairNode>(&what, request).await {
                Ok(answer) => {
                    let next = match answer.next.as_str() {
                        "" => format!("{action} requested"),
                        next => next.to_owned(),
                    };
                    let text = one_line_of(&match answer.operation_id.as_str() {
                        "" => format!("node {node_id}: {next}"),
                        id => format!("node {node_id}: operation {id}: {next}"),
                    });
                    let value = message_value("navarch.RepairNodeResponse", &answer)?;
                    done.push(ResultLine { text, name: node_id, value });
                }
                Err(failure) => failures.push(failure),
            }
        }
        invocation.printer.results(&done, count > 1)?;
        Failure::of_many(failures, count)
    }
}
