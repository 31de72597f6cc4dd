use clap::Args;

use super::{
    choices::CommandTypeChoice,
    failure::Failure,
    invocation::Invocation,
    issue::{CommandRequest, run_all},
    node_selection::NodeSelection,
};

/// `navarch cordon ID...`
#[derive(Clone, Debug, Args)]
pub(crate) struct CordonArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// Reason to record on the node and in the event log
    #[arg(long)]
    reason: Option<String>,
}

impl CordonArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let nodes = self.nodes.resolve(invocation, |_| true).await?;
        let requests = nodes.into_iter().map(|node| {
            let done = format!("node {node} is cordoned");
            (CommandRequest::new(&node, CommandTypeChoice::Cordon, self.reason.clone()), done)
        });
        run_all(requests.collect(), invocation).await
    }
}
