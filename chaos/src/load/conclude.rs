use std::time::Duration;

use super::{Checked, EventWatcher, History, check};
use crate::{error::ChaosError, evidence, host::Host, members::Members, wait::until};

/// Timeout for the event watcher to receive the whole event log.
const LIMIT: Duration = Duration::from_secs(60);

/// Waits until the event watcher has caught up, then runs the final check. All replicas must be
/// serving, and all clients must have stopped.
///
/// # Errors
///
/// Fails if the evidence cannot be collected.
pub async fn conclude(
    host: &Host,
    group: &impl Members,
    history: &History,
    follower: EventWatcher,
) -> Result<Checked, ChaosError> {
    let journal = evidence::group::journals(group).await?;
    let ends = journal.values().filter_map(|events| Some(events.last()?.index));
    let end = ends.max().unwrap_or(0);
    let caught_up =
        until(host, "delivery of the last event to the event log watcher", LIMIT, || {
            let last = follower.last();
            std::future::ready(if last >= end { Ok(()) } else { Err(format!("{last} of {end}")) })
        });
    if let Err(late) = caught_up.await {
        history.violated(late.to_string());
    }
    check(host, group, history, vec![follower.stop().await]).await
}
