use std::time::Duration;

use clap::Args;
use navarch_config::format_millis;

use super::{
    issue::{CommandRequest, run_all},
    selection::NodeSelection,
};
use crate::{
    choices::CommandTypeChoice, duration, failure::Failure, invocation::Invocation,
    operation::maintenance,
};

/// `navarch cordon ID...`
#[derive(Clone, Debug, Args)]
pub(crate) struct CordonArguments {
    #[command(flatten)]
    nodes: NodeSelection,
    /// End the cordon after this time
    #[arg(long = "for", value_parser = duration::parse_positive, value_name = "DURATION")]
    lasts: Option<Duration>,
    /// Reason to record on the node and in the event log
    #[arg(long)]
    reason: Option<String>,
}

impl CordonArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let nodes = self.nodes.resolve(invocation, |_| true).await?;
        maintenance::warn_of_started_steps(&nodes, invocation).await;
        let lasts = self.lasts.map(|lasts| format_millis(duration::millis(lasts)));
        let requests = nodes.into_iter().map(|node| {
            let mut request =
                CommandRequest::new(&node, CommandTypeChoice::Cordon, self.reason.clone());
            request.parameters.extend(lasts.clone().map(|lasts| ("for".to_owned(), lasts)));
            let limit = lasts.as_ref().map(|lasts| format!(" for {lasts}")).unwrap_or_default();
            (request, format!("node {node} is cordoned{limit}"))
        });
        run_all(requests.collect(), invocation).await
    }
}
