use std::time::Duration;

use futures::stream::{self, StreamExt as _};
use navarch_client::{
    CallOptions, Client,
    rpc::{GetFleetStatus, ListInstances, ListNodes},
};
use navarch_fake_cloud::audit_log::{AuditLogEntry, Effect};
use navarch_proto::{api, timestamp::to_unix_ms};

use crate::{error::ChaosError, host::Host, load::journal, proc::http, wait::until};

/// Name of the pool under test.
pub(super) const POOL: &str = "cut";
/// Timeout for each API call.
const CALL_LIMIT: Duration = Duration::from_secs(25);
/// Number of agents to disconnect or reconnect concurrently.
const CONCURRENCY: usize = 32;

/// A handle for inspecting the test pool and disconnecting its agents.
pub(super) struct Pool<'a> {
    pub(super) host: &'a Host,
    pub(super) client: Client,
    /// The fake cloud's `host:port`.
    pub(super) cloud: String,
}

/// The numbers of lost nodes, node replacements and open circuit breakers, derived from the event
/// log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct EventCounts {
    /// The index of the last event read.
    pub(super) index: u64,
    /// The number of nodes declared lost.
    pub(super) lost: usize,
    /// The number of replacements requested.
    pub(super) replacements: usize,
    /// The number of node replacements requested while a circuit breaker was open.
    pub(super) past_the_breaker: usize,
    /// The number of circuit breakers that are currently open.
    pub(super) open: usize,
}

impl Pool<'_> {
    /// Waits until `nodes` nodes have sent a heartbeat after wall time `since_ms` and no node is
    /// lost. Followers learn of heartbeats up to five seconds late, through periodic summaries from
    /// the leader.
    pub(super) async fn wait_for_heartbeats(
        &self,
        nodes: u32,
        since_ms: u64,
        limit: Duration,
    ) -> Result<(), ChaosError> {
        until(self.host, "arrival of heartbeats from all of the pool's nodes", limit, || async {
            let answer = self.nodes().await.map_err(|error| error.to_string())?;
            let here: Vec<_> = answer.iter().filter(|node| is_live(node)).collect();
            let is_alive =
                |node: &&&api::NodeInfo| !node.lost && last_heartbeat_ms(node) > since_ms;
            match here.iter().filter(is_alive).count() {
                alive if alive >= nodes as usize && alive == here.len() => Ok(()),
                alive => Err(format!(
                    "{alive} of {} nodes sent a heartbeat; expected {nodes}",
                    here.len()
                )),
            }
        })
        .await
    }

    async fn nodes(&self) -> Result<Vec<api::NodeInfo>, ChaosError> {
        let options = CallOptions::within(CALL_LIMIT);
        let answer = self.client.call::<ListNodes>(api::ListNodesRequest::default(), &options);
        Ok(answer.await.map_err(ChaosError::call("list the nodes"))?.message.nodes)
    }

    /// Returns the cloud IDs of all running instances, sorted.
    pub(super) async fn machines(&self) -> Result<Vec<String>, ChaosError> {
        let state = api::InstanceState::Running.into();
        let request = api::ListInstancesRequest { state, ..Default::default() };
        let answer =
            self.client.call::<ListInstances>(request, &CallOptions::within(CALL_LIMIT)).await;
        let instances = answer.map_err(ChaosError::call("list the instances"))?.message.instances;
        let mut machines: Vec<_> = instances.into_iter().map(|one| one.provider_ref).collect();
        machines.sort_unstable();
        Ok(machines)
    }

    /// Stops the agents of these instances, while the instances keep running.
    pub(super) async fn cut(&self, machines: &[String]) -> Result<(), ChaosError> {
        self.post_to_each(machines, "kill", r#"{"machine": "stays"}"#, &[200]).await
    }

    /// Restarts the agents of these instances, ignoring instances that were terminated in the
    /// meantime.
    pub(super) async fn heal(&self, machines: &[String]) -> Result<(), ChaosError> {
        self.post_to_each(machines, "revive", "{}", &[200, 404, 409]).await
    }

    async fn post_to_each(
        &self,
        machines: &[String],
        verb: &str,
        body: &str,
        expected: &[u16],
    ) -> Result<(), ChaosError> {
        let requests = stream::iter(machines).map(|machine| async move {
            let path = format!("/v1/admin/instances/{machine}/{verb}");
            let answer = http::post(self.host, &self.cloud, &path, body, CALL_LIMIT).await;
            let answer = answer.map_err(|problem| tool(&problem))?;
            match expected.contains(&answer.status) {
                true => Ok(()),
                false => Err(tool(&format!("{path}: {} {}", answer.status, answer.body))),
            }
        });
        let mut requests = requests.buffer_unordered(CONCURRENCY);
        while let Some(one) = requests.next().await {
            one?;
        }
        Ok(())
    }

    /// Returns whether a breaker is open. While a breaker is open, nodes are neither declared lost
    /// nor replaced.
    pub(super) async fn is_stopped(&self) -> Result<bool, ChaosError> {
        let request = api::GetFleetStatusRequest::default();
        let answer =
            self.client.call::<GetFleetStatus>(request, &CallOptions::within(CALL_LIMIT)).await;
        let status = answer.map_err(ChaosError::call("read the status"))?.message;
        Ok(status.open_breakers.iter().any(|breaker| breaker.open))
    }

    /// Reads the events after `counts.index` from the event log, and returns `counts` updated with
    /// them.
    pub(super) async fn read(&self, mut counts: EventCounts) -> Result<EventCounts, ChaosError> {
        journal(&self.client, counts.index).await?.iter().for_each(|event| counts.take(event));
        Ok(counts)
    }

    /// Returns the total number of instances that the cloud has launched.
    pub(super) async fn launched(&self) -> Result<usize, ChaosError> {
        let ledger = http::get(self.host, &self.cloud, "/v1/ledger", CALL_LIMIT).await;
        let ledger = ledger.map_err(|problem| tool(&problem))?.body;
        let entries = ledger.lines().filter_map(|line| serde_json::from_str(line).ok());
        Ok(entries.filter(|entry: &AuditLogEntry| entry.effect == Effect::Created).count())
    }
}

impl EventCounts {
    /// Updates the counts with the next event. Events must be applied in log order.
    fn take(&mut self, event: &api::FleetEvent) {
        self.index = event.index;
        match event.kind.as_str() {
            "node-lost" => self.lost += 1,
            "breaker-opened" => self.open += 1,
            "breaker-closed" => self.open = self.open.saturating_sub(1),
            "instance-requested" if event.changes.iter().any(|one| one.field == "replaces") => {
                self.replacements += 1;
                self.past_the_breaker += usize::from(self.open > 0);
            }
            _ => {}
        }
    }
}

/// Returns the time of the node's last heartbeat in milliseconds since the Unix epoch, or 0 if
/// there was none.
fn last_heartbeat_ms(node: &api::NodeInfo) -> u64 {
    node.last_heartbeat.as_ref().map_or(0, to_unix_ms)
}

/// Returns whether the node has not been terminated.
fn is_live(node: &api::NodeInfo) -> bool {
    node.status() != api::NodeStatus::Terminated
}

fn tool(problem: &str) -> ChaosError {
    ChaosError::Tool { program: "navarch fake-cloud".to_owned(), problem: problem.to_owned() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_replacements_made_while_the_circuit_breaker_is_open_are_counted_separately() {
        let event = |index: u64, kind: &str, field: &str| api::FleetEvent {
            index,
            kind: kind.to_owned(),
            changes: vec![api::FieldChange { field: field.to_owned(), ..Default::default() }],
            ..Default::default()
        };
        let mut counts = EventCounts::default();
        for (kind, field) in [
            ("instance-requested", "replaces"),
            ("instance-requested", "pool"),
            ("breaker-opened", ""),
            ("instance-requested", "replaces"),
            ("breaker-closed", ""),
            ("node-lost", ""),
            ("instance-requested", "replaces"),
        ] {
            counts.take(&event(counts.index + 1, kind, field));
        }
        let expected =
            EventCounts { index: 7, lost: 1, replacements: 3, past_the_breaker: 1, open: 0 };
        assert_eq!(counts, expected);
    }
}
