//! Collects the fake cloud's records for the invariant checks. Faults never restart the fake cloud,
//! so its records are the ground truth.

use std::{collections::BTreeSet, time::Duration};

use navarch_fake_cloud::{
    agents::HeartbeatPeriod,
    audit_log::{AuditLogEntry, Effect},
};
use serde::{Deserialize, de::DeserializeOwned};

use super::{HeartbeatWindow, Receipt, Window};
use crate::{host::Host, proc::http};

/// Timeout for each request to the fake cloud, whose audit log is large after a long run.
const LIMIT: Duration = Duration::from_secs(25);

/// Fetches the audit log of the fake cloud at `cloud`, given as `host:port`.
///
/// # Errors
///
/// Returns a message if the audit log cannot be read.
pub async fn ledger(host: &Host, cloud: &str) -> Result<Vec<AuditLogEntry>, String> {
    lines(&http::get(host, cloud, "/v1/ledger", LIMIT).await?.body)
}

/// Returns whether Navarch, rather than the test run, terminated an instance. A request from
/// Navarch is recognized by its `DELETE` method or, on other cloud APIs, by a nonzero session
/// number, which identifies the sender's period of leadership.
pub(crate) fn is_terminated_by_navarch(entry: &AuditLogEntry) -> bool {
    let by_leader = entry.session.is_some_and(|session| session > 0);
    entry.effect == Effect::Terminated && (entry.method == "DELETE" || by_leader)
}

/// Fetches the fake agents' records of the commands that they received.
///
/// # Errors
///
/// Returns a message if the records cannot be read.
pub async fn receipts(host: &Host, cloud: &str) -> Result<Vec<Receipt>, String> {
    lines(&http::get(host, cloud, "/v1/admin/receipts", LIMIT).await?.body)
}

/// Fetches the periods in which the fake agents sent heartbeats. Each node's ID is its cloud
/// instance ID.
///
/// # Errors
///
/// Returns a message if the periods cannot be read.
pub async fn heartbeats(host: &Host, cloud: &str) -> Result<Vec<HeartbeatWindow>, String> {
    parse_heartbeats(&http::get(host, cloud, "/v1/admin/beats", LIMIT).await?.body)
}

#[derive(Deserialize)]
struct NodeHeartbeats {
    node_id: String,
    stretches: Vec<HeartbeatPeriod>,
}

fn parse_heartbeats(text: &str) -> Result<Vec<HeartbeatWindow>, String> {
    let nodes = lines::<NodeHeartbeats>(text)?.into_iter();
    let heartbeats = nodes.flat_map(|NodeHeartbeats { node_id, stretches }| {
        stretches.into_iter().map(move |HeartbeatPeriod { from_ms, until_ms }| HeartbeatWindow {
            node_id: node_id.clone(),
            machine: node_id.clone(),
            window: Window { from_ms, until_ms },
        })
    });
    Ok(heartbeats.collect())
}

/// Returns the IDs of the fake cloud's live instances. Cloud faults must be cleared first, because
/// one kind of fault makes the cloud return stale lists.
pub async fn machines(host: &Host, cloud: &str) -> Result<BTreeSet<String>, String> {
    let answer = http::get(host, cloud, "/v1/instances?page_size=1000", LIMIT).await?;
    let listed: serde_json::Value =
        serde_json::from_str(&answer.body).map_err(|error| format!("{error}: {}", answer.body))?;
    let all = listed["instances"]
        .as_array()
        .ok_or_else(|| format!("response has no instance list: {}", answer.body))?;
    let live = all.iter().filter(|one| one["state"] != "terminated");
    Ok(live.filter_map(|one| Some(one["id"].as_str()?.to_owned())).collect())
}

/// Parses text that has one JSON object per line.
fn lines<T: DeserializeOwned>(text: &str) -> Result<Vec<T>, String> {
    let line = |line: &str| serde_json::from_str(line).map_err(|error| format!("{error}: {line}"));
    text.lines().filter(|line| !line.is_empty()).map(line).collect()
}

#[cfg(test)]
mod tests {
    use navarch_fake_cloud::audit_log::Effect;

    use super::*;

    #[test]
    fn cloud_audit_log_lines_are_parsed_and_a_malformed_line_is_an_error() {
        let text = "{\"seq\":1,\"at\":\"2026-01-02T03:04:05Z\",\"method\":\"POST\",\"session\":1,\
                    \"idempotency_key\":\"i\",\"instance_id\":\"m\",\"effect\":\"created\",\
                    \"live_by_pool\":{\"a\":1},\"caller\":\"\"}\n\n";
        let entries: Vec<AuditLogEntry> = lines(text).unwrap();
        assert_eq!((entries.len(), entries[0].effect), (1, Effect::Created));
        assert!(lines::<AuditLogEntry>("nonsense").is_err());
        let receipt = "{\"node_id\":\"n\",\"command_id\":\"c\",\"type\":\"X\",\"deliveries\":2,\
                       \"executions\":1,\"acknowledgements\":1,\"first_at\":\"2026-01-02T03:04:05Z\"}";
        let receipts: Vec<Receipt> = lines(receipt).unwrap();
        assert_eq!((receipts[0].deliveries, receipts[0].executions), (2, 1));
        let heartbeats = "{\"node_id\":\"n\",\"stretches\":[{\"from\":\"1970-01-01T00:00:01Z\",\
                       \"until\":\"1970-01-01T00:00:02.5Z\"}]}";
        let window = Window { from_ms: 1_000, until_ms: 2_500 };
        let (node_id, machine) = ("n".to_owned(), "n".to_owned());
        assert_eq!(
            parse_heartbeats(heartbeats).unwrap(),
            [HeartbeatWindow { node_id, machine, window }]
        );
    }
}
