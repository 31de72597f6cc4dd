use std::{sync::Arc, time::Duration};

use navarch_client::{
    CallError, CallOptions, Client,
    rpc::{GetNode, ListEvents},
};
use navarch_proto::api;
use tokio_util::sync::CancellationToken;
use tonic::Code;

use super::{ClientRecorder, history::History, writer::VERSION_LABEL};
use crate::{
    history::{Operation, Value},
    host::Host,
};

/// Timeout for a read. It is short because the replica may be down.
const LIMIT: Duration = Duration::from_secs(2);
/// One in this many reads fetches the event log. Must be a multiple of three, because the reader
/// cycles through three kinds of read.
const PAGE_EVERY: u64 = 60;
/// Number of events to request per page.
const PAGE: u32 = 1_000;

/// A client that reads previously acknowledged writes from one replica.
pub(super) struct Reader {
    pub(super) host: Host,
    pub(super) client: Client,
    pub(super) replica: String,
    pub(super) history: Arc<History>,
    pub(super) recorder: ClientRecorder,
    /// The delay between reads.
    pub(super) pause: Duration,
}

impl Reader {
    /// Cycles through three reads until `stop` is canceled: the most recently registered node, a
    /// random node, and a register of the linearizability test. Occasionally reads the event log
    /// instead.
    pub(super) async fn run(self, stop: CancellationToken) {
        let mut last_index = 0;
        for turn in 0_u64.. {
            if stop.is_cancelled() {
                return;
            }
            match turn % 3 {
                0 if turn % PAGE_EVERY == 0 => last_index = self.read_journal(last_index).await,
                2 => {
                    if let Some(register) = self.history.some_register() {
                        self.read_register(register).await;
                    }
                }
                turn => {
                    if let Some(node_id) = self.history.some_node(turn == 0) {
                        self.read_node(&node_id).await;
                    }
                }
            }
            self.host.clock.sleep(self.pause).await;
        }
    }

    /// Reads a register and records the result for the final linearizability check.
    async fn read_register(&self, key: String) {
        let call = self.recorder.record_request(Operation::Read { key: key.clone() });
        let result = self.get_version(&key).await;
        self.history.read(result.is_ok());
        let result =
            result.as_ref().map(|(version, index)| (Some(Value::Register(*version)), *index));
        self.recorder.record_response(call, result);
    }

    /// Reads a node whose registration was acknowledged, and records a violation if the replica
    /// does not have it.
    async fn read_node(&self, node_id: &str) {
        let result = self.get_version(node_id).await;
        self.history.read(result.is_ok());
        if let Ok((None, _)) = result {
            let replica = &self.replica;
            self.history.violated(format!(
                "stale read: {replica} does not have {node_id}, which was acknowledged before \
                 the read started"
            ));
        }
    }

    /// Reads a page of events after index `since`, and returns the last index received.
    async fn read_journal(&self, since: u64) -> u64 {
        let call = self.recorder.record_request(Operation::ReadJournal { since });
        let request = api::ListEventsRequest { since, limit: PAGE, ..Default::default() };
        let result = self.client.call::<ListEvents>(request, &CallOptions::within(LIMIT)).await;
        self.history.read(result.is_ok());
        let result = result.as_ref().map(|answer| {
            let indices = answer.message.events.iter().map(|event| event.index);
            (indices.collect::<Vec<_>>(), answer.applied_index)
        });
        let last = result.as_ref().ok().and_then(|(indices, _)| indices.last().copied());
        self.recorder.record_response(
            call,
            result.map(|(indices, index)| (Some(Value::Journal(indices)), index)),
        );
        last.unwrap_or(since)
    }

    /// Returns the value of the node's version label, or `None` if the node does not exist, and the
    /// log index of the response.
    async fn get_version(&self, node_id: &str) -> Result<(Option<u64>, Option<u64>), CallError> {
        let request = api::GetNodeRequest { node_id: node_id.to_owned() };
        match self.client.call::<GetNode>(request, &CallOptions::within(LIMIT)).await {
            Ok(answer) => Ok((version_of(answer.message.node.as_ref()), answer.applied_index)),
            Err(CallError::Refused { code: Code::NotFound, .. }) => Ok((None, None)),
            Err(error) => Err(error),
        }
    }
}

/// Returns the counter that the test's writers store in the node's `version` label, if the node has
/// that label.
pub(super) fn version_of(node: Option<&api::NodeInfo>) -> Option<u64> {
    node?.metadata.as_ref()?.labels.get(VERSION_LABEL)?.parse().ok()
}
