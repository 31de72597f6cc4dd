use std::time::Duration;

use navarch_client::{
    CallOptions, Client, Rpc,
    rpc::{IssueCommand, ListBreakers, ListNodes, ListPools, OverrideBreaker, RetryPool},
};
use navarch_proto::api;

/// Timeout for each API call.
const LIMIT: Duration = Duration::from_secs(5);
/// How long a circuit breaker is forced closed. Longer than any test waits for the fleet to
/// recover.
const FORCED_MS: u64 = 3_600_000;

/// Simulates a human operator, who performs the recovery actions that Navarch does not automate.
/// Failed calls are not retried, because the caller polls again soon.
pub(crate) struct Operator {
    client: Client,
}

impl Operator {
    pub(crate) fn new(client: Client) -> Self {
        Self { client }
    }

    /// Makes an API call and returns `None` on any error.
    pub(crate) async fn call<R: Rpc>(&self, request: R::Request) -> Option<R::Response> {
        let answered = self.client.call::<R>(request, &CallOptions::within(LIMIT)).await;
        answered.ok().map(|answer| answer.message)
    }

    /// Returns a node to service.
    pub(crate) async fn uncordon(&self, node_id: String) {
        let request = api::IssueCommandRequest {
            node_id,
            command_type: api::NodeCommandType::Uncordon.into(),
            parameters: [("clear_faults".to_owned(), "true".to_owned())].into(),
        };
        self.call::<IssueCommand>(request).await;
    }

    /// Uncordons nodes that are still marked unhealthy although their health checks pass again,
    /// because Navarch does not replace such nodes automatically.
    pub(crate) async fn uncordon_recovered_nodes(&self) {
        let listed = self.call::<ListNodes>(api::ListNodesRequest::default()).await;
        let recovered = listed.into_iter().flat_map(|listed| listed.nodes).filter(|node| {
            node.status() == api::NodeStatus::Unhealthy
                && node.health_status() == api::HealthStatus::Healthy
        });
        for node in recovered {
            self.uncordon(node.node_id).await;
        }
    }

    /// Retries launches immediately in pools that are backing off after rejected launches or
    /// instances that never became ready.
    pub(crate) async fn retry_pools(&self) {
        let listed = self.call::<ListPools>(api::ListPoolsRequest {}).await;
        let waiting = listed.into_iter().flat_map(|listed| listed.pools);
        for pool in waiting.filter(|pool| pool.failed_launches > 0 || !pool.held_reason.is_empty())
        {
            let reason = "the chaos test has stopped injecting faults".to_owned();
            self.call::<RetryPool>(api::RetryPoolRequest { name: pool.name, reason }).await;
        }
    }

    /// Forces every open circuit breaker to close. A breaker could otherwise stay open
    /// indefinitely: it closes only when few nodes miss heartbeats, but dead nodes are not replaced
    /// while it is open.
    pub(crate) async fn close_breakers(&self) {
        let listed = self.call::<ListBreakers>(api::ListBreakersRequest::default()).await;
        let open = listed.into_iter().flat_map(|listed| listed.breakers).filter(|one| one.open);
        for breaker in open {
            let request = api::OverrideBreakerRequest {
                scope: breaker.scope,
                name: breaker.name,
                open: false,
                duration_ms: FORCED_MS,
                reason: "the chaos test has stopped injecting faults".to_owned(),
            };
            self.call::<OverrideBreaker>(request).await;
        }
    }
}
