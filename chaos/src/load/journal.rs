use std::time::Duration;

use navarch_client::{CallOptions, Client, rpc::ListEvents};
use navarch_proto::api;

use crate::error::ChaosError;

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(25);
/// Number of events to request per page.
const PAGE: u32 = 1_000;

/// Reads all events after index `since`.
///
/// # Errors
///
/// Fails if the event log cannot be read or some of those events were pruned.
pub async fn journal(client: &Client, since: u64) -> Result<Vec<api::FleetEvent>, ChaosError> {
    let mut events: Vec<api::FleetEvent> = Vec::new();
    loop {
        let since = events.last().map_or(since, |event| event.index);
        let request = api::ListEventsRequest { since, limit: PAGE, ..Default::default() };
        let answer = client.call::<ListEvents>(request, &CallOptions::within(LIMIT)).await;
        let page = answer.map_err(ChaosError::call("read the event log"))?.message;
        if page.first_index > since + 1 && since > 0 {
            let problem =
                format!("events before {} were pruned from the event log", page.first_index);
            return Err(ChaosError::Tool { program: "the event log".to_owned(), problem });
        }
        if page.events.is_empty() {
            return Ok(events);
        }
        events.extend(page.events);
    }
}
