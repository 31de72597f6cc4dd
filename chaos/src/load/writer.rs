use std::{collections::BTreeMap, sync::Arc, time::Duration};

use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{IssueCommand, RegisterNode},
};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;

use super::{
    ClientRecorder,
    history::{CommandRequest, History},
};
use crate::{history::Operation, host::Host};

/// Timeout for a write. Much longer than any failover, so a timeout counts as a failed write.
const LIMIT: Duration = Duration::from_secs(25);

/// The node label that writers increment. It serves as a register for the linearizability check.
pub(super) const VERSION_LABEL: &str = "version";

/// The name of the set that models registered nodes in the call history. Each registration is
/// recorded as an addition to this set.
pub(super) const NODES: &str = "nodes";

/// The name of the set that models node commands in the call history. Each command's request ID is
/// recorded as an addition to this set.
pub(super) const ORDERS: &str = "orders";

/// Number of times that a writer increments one node's version label before it switches to a new
/// node. This keeps each label's history short enough for the linearizability check.
const VERSIONS: u64 = 500;

/// The command parameter that stores the request ID.
pub(super) const REQUEST_PARAMETER: &str = "request";

/// A client that sends writes sequentially.
pub(super) struct Writer {
    pub(super) host: Host,
    pub(super) client: Client,
    pub(super) history: Arc<History>,
    pub(super) recorder: ClientRecorder,
    /// The prefix of all IDs that this client creates.
    pub(super) prefix: String,
    /// How many of every ten writes register a new node, at most nine.
    pub(super) new_nodes: u64,
    /// The delay between writes.
    pub(super) pause: Duration,
}

impl Writer {
    /// Writes until `stop` is canceled. Of every ten writes, `new_nodes` register a new node, one
    /// issues a diagnostic command, and the rest increment the version label of a dedicated node.
    /// The command goes to the newest node, or else to the dedicated node.
    pub(super) async fn run(self, stop: CancellationToken) {
        let (mut version, mut newest) = (0, None);
        for turn in 0_u64.. {
            if stop.is_cancelled() {
                return;
            }
            match turn % 10 {
                turn_of_ten if turn_of_ten < self.new_nodes => {
                    let node_id = format!("{}-n{turn}", self.prefix);
                    newest = self.register_once(node_id).await.or(newest);
                }
                0..9 => {
                    version += 1;
                    self.write_version(version).await;
                }
                _ => {
                    let register = (version > 0).then(|| self.register_id(version));
                    if let Some(node_id) = newest.take().or(register) {
                        self.issue_command(node_id, turn).await;
                    }
                }
            }
            self.host.clock.sleep(self.pause).await;
        }
    }

    /// Registers a new node and returns its ID if the write was acknowledged.
    async fn register_once(&self, node_id: String) -> Option<String> {
        let element = node_id.clone();
        let call = self.recorder.record_request(Operation::Add { set: NODES.to_owned(), element });
        let begun = self.host.clock.now();
        let response = self.register(&node_id, 1).await;
        self.recorder.record_response(call, response.as_ref().map(|index| (None, *index)));
        match response {
            Ok(_) => {
                self.history.has_node(node_id.clone(), begun);
                Some(node_id)
            }
            Err(error) => {
                self.history.failed_write(format!("register {node_id}: {error}"));
                None
            }
        }
    }

    async fn write_version(&self, version: u64) {
        let key = self.register_id(version);
        let call =
            self.recorder.record_request(Operation::Write { key: key.clone(), value: version });
        let begun = self.host.clock.now();
        let response = self.register(&key, version).await;
        self.recorder.record_response(call, response.as_ref().map(|index| (None, *index)));
        match response {
            Ok(_) => self.history.has_register(&key, begun),
            Err(error) => {
                self.history.failed_write(format!("set {key} to {version}: {error}"));
            }
        }
    }

    /// Returns the ID of the node whose version label receives the value `version`.
    fn register_id(&self, version: u64) -> String {
        format!("{}-register-{}", self.prefix, version / VERSIONS)
    }

    /// Registers the node with `version` as a label, and returns the log index of the response.
    async fn register(&self, node_id: &str, version: u64) -> Result<Option<u64>, CallError> {
        let labels = BTreeMap::from([(VERSION_LABEL.to_owned(), version.to_string())]);
        let request = api::RegisterNodeRequest {
            node_id: node_id.to_owned(),
            provider: "chaos".to_owned(),
            region: "here".to_owned(),
            metadata: Some(api::NodeMetadata { labels, ..Default::default() }),
            ..Default::default()
        };
        let options = CallOptions::within(LIMIT);
        self.client
            .call::<RegisterNode>(request, &options)
            .await
            .map(|response| response.applied_index)
    }

    /// Issues a diagnostic command three times with one request ID: twice concurrently, then once
    /// more.
    async fn issue_command(&self, node_id: String, turn: u64) {
        let request_id = format!("{}-o{turn}", self.prefix);
        let request = api::IssueCommandRequest {
            node_id: node_id.clone(),
            command_type: api::NodeCommandType::RunDiagnostic.into(),
            parameters: [(REQUEST_PARAMETER.to_owned(), request_id.clone())].into(),
        };
        let options =
            CallOptions { request_id: Some(request_id.clone()), ..CallOptions::within(LIMIT) };
        let element = request_id.clone();
        let open_call =
            self.recorder.record_request(Operation::Add { set: ORDERS.to_owned(), element });
        let begun = self.host.clock.now();
        let call = || self.client.call::<IssueCommand>(request.clone(), &options);
        let (first, second) = futures::join!(call(), call());
        let third = call().await;
        match [&first, &second, &third].into_iter().find_map(|response| response.as_ref().ok()) {
            Some(answer) => {
                self.recorder.record_response(open_call, Ok((None, answer.applied_index)))
            }
            // The outcome is recorded as unknown, because any of the three attempts to issue the
            // command may have taken effect.
            None => drop(open_call),
        }
        let mut order = CommandRequest { node_id, request_id, ..CommandRequest::default() };
        let mut acknowledged = 0;
        for result in [first, second, third] {
            match result {
                Ok(answer) => {
                    acknowledged += 1;
                    order.command_ids.insert(answer.message.command_id);
                }
                Err(error) => {
                    self.history
                        .failed_write(format!("command request {}: {error}", order.request_id));
                }
            }
        }
        if order.command_ids.len() > 1 {
            let CommandRequest { request_id, command_ids, .. } = &order;
            self.history.violated(format!(
                "applied twice: request {request_id} was acknowledged with command IDs \
                 {command_ids:?}"
            ));
        }
        self.history.ordered(order, acknowledged, begun);
    }
}
