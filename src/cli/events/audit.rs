use clap::Args;
use navarch_proto::api::ListEventsRequest;

use super::{EventReader, Since};
use crate::{failure::Failure, invocation::Invocation};

/// Number of entries shown when `--since` is not set.
const RECENT: usize = 100;

/// `navarch audit`
#[derive(Clone, Debug, Args)]
pub(crate) struct AuditArguments {
    /// Only show actions by this actor, such as token:ada, local:r1 or operator; the prefix is
    /// optional
    #[arg(long, value_name = "ACTOR")]
    by: Option<String>,
    /// Stream new entries as they are recorded
    #[arg(long)]
    follow: bool,
    /// Only show entries newer than a duration (7d), a time (2026-12-18T17:00:00Z) or an index
    /// [default: the newest 100]
    #[arg(long, value_name = "DURATION|TIME|INDEX")]
    since: Option<Since>,
}

impl AuditArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let actor = self.by.unwrap_or_default();
        let filter = ListEventsRequest { audit: true, actor, ..ListEventsRequest::default() };
        crate::names::check_events(&filter, invocation).await;
        let mut reader = EventReader::open(filter, self.since, invocation).await?;
        if self.follow {
            return reader.follow(invocation).await;
        }
        let mut events = reader.read(invocation).await?;
        if self.since.is_none() {
            events.drain(..events.len().saturating_sub(RECENT));
        }
        invocation.printer.list(&events, "no audit entries found")
    }
}
