use std::time::Duration;

use navarch_client::{
    CallOptions, Client, ClientOptions, Rpc,
    rpc::{ApplyFleet, IssueCommand, ListEvents, ListNodes, ListPools},
};
use navarch_proto::api::{
    ApplyFleetRequest, FleetEvent, IssueCommandRequest, ListEventsRequest, ListNodesRequest,
    ListPoolsRequest, NodeCommandType, NodeInfo, PoolInfo,
};

use super::{configuration::Applied, options::LiveOptions};
use crate::error::SimError;

/// Timeout for one call. It is much longer than a leader election.
const CALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long all replicas may be unreachable before a call fails.
const UNREACHABLE_LIMIT: Duration = Duration::from_secs(15);
/// Maximum number of events per request.
const PAGE: u32 = 1_000;
/// The reason recorded in the event log for a scenario's operator actions.
pub(super) const REASON: &str = "by the scenario";

/// Makes a scenario's operator API calls to a live replica group.
pub(super) struct Operator {
    client: Client,
}

/// How a configuration is applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ApplyMode {
    /// Only reports the changes that would be made.
    DryRun,
    /// Fails if the configuration omits a pool or provider that has machines.
    Plain,
    /// Drains, terminates and removes everything that the configuration omits.
    Force,
}

impl Operator {
    pub(super) fn new(options: &LiveOptions) -> Result<Self, SimError> {
        let client =
            ClientOptions { unreachable_after: Some(UNREACHABLE_LIMIT), ..options.client.clone() };
        Ok(Self { client: Client::new(&options.replicas, client)? })
    }

    /// Makes a call, retrying across leader changes. `what` describes the call in errors, such as
    /// `list the nodes`.
    pub(super) async fn call<R: Rpc>(
        &self,
        what: &str,
        request: R::Request,
    ) -> Result<R::Response, SimError> {
        let called = self.client.call::<R>(request, &CallOptions::within(CALL_TIMEOUT)).await;
        let failed = |source| SimError::Call { what: what.to_owned(), source: Box::new(source) };
        Ok(called.map_err(failed)?.message)
    }

    pub(super) async fn pools(&self) -> Result<Vec<PoolInfo>, SimError> {
        let answer = self.call::<ListPools>("list the pools", ListPoolsRequest {}).await?;
        Ok(answer.pools)
    }

    /// Returns the nodes that match the request, ordered by ID.
    pub(super) async fn nodes(&self, request: ListNodesRequest) -> Result<Vec<NodeInfo>, SimError> {
        Ok(self.call::<ListNodes>("list the nodes", request).await?.nodes)
    }

    /// Applies a configuration and returns the list of changes.
    pub(super) async fn apply(
        &self,
        config: &Applied,
        mode: ApplyMode,
    ) -> Result<Vec<String>, SimError> {
        let request = ApplyFleetRequest {
            yaml: config.yaml.write(),
            dry_run: mode == ApplyMode::DryRun,
            policy_yaml: config.policy_yaml.clone(),
            force: mode == ApplyMode::Force,
            ..ApplyFleetRequest::default()
        };
        Ok(self.call::<ApplyFleet>("apply the configuration", request).await?.changes)
    }

    /// Issues a command to each of the given nodes.
    pub(super) async fn issue_command(
        &self,
        node_ids: &[String],
        kind: NodeCommandType,
        parameter: Option<(&str, String)>,
    ) -> Result<(), SimError> {
        let reason = [("reason".to_owned(), REASON.to_owned())];
        let parameter = parameter.map(|(name, value)| (name.to_owned(), value));
        let parameters = reason.into_iter().chain(parameter).collect();
        let request =
            IssueCommandRequest { command_type: kind.into(), parameters, ..Default::default() };
        let verb = match kind {
            NodeCommandType::Cordon => "cordon",
            NodeCommandType::Drain => "drain",
            NodeCommandType::Uncordon => "uncordon",
            NodeCommandType::RunDiagnostic => "run a diagnostic on",
            NodeCommandType::Terminate => "terminate",
            NodeCommandType::Unknown => "command",
        };
        for node_id in node_ids {
            let request = IssueCommandRequest { node_id: node_id.clone(), ..request.clone() };
            self.call::<IssueCommand>(&format!("{verb} node {node_id}"), request).await?;
        }
        Ok(())
    }

    /// Returns the index of the newest event in the event log, or 0 if it is empty.
    pub(super) async fn last_index(&self) -> Result<u64, SimError> {
        let request = ListEventsRequest { limit: 1, ..ListEventsRequest::default() };
        Ok(self.call::<ListEvents>("read the event log", request).await?.last_index)
    }

    /// Returns all events after the given index.
    pub(super) async fn events_since(&self, mut since: u64) -> Result<Vec<FleetEvent>, SimError> {
        let mut events = Vec::new();
        loop {
            let request = ListEventsRequest { since, limit: PAGE, ..ListEventsRequest::default() };
            let answer = self.call::<ListEvents>("read the event log", request).await?;
            let Some(last) = answer.events.last() else { return Ok(events) };
            since = last.index;
            let whole = answer.events.len() < PAGE as usize;
            events.extend(answer.events);
            if whole {
                return Ok(events);
            }
        }
    }
}
