use std::collections::BTreeMap;

use navarch_client::rpc::IssueCommand;
use navarch_proto::api;
use serde_json::{Value, json};

use crate::{
    choices::{CommandTypeChoice, short},
    failure::Failure,
    invocation::Invocation,
    operation::maintenance,
    output::{ResultLine, message_value},
};

/// The parameter with which an uncordon clears the node's faults.
pub(super) const CLEAR_FAULTS: &str = "clear_faults";

/// A request to run a command on a node.
pub(crate) struct CommandRequest {
    /// ID of the target node.
    pub(crate) node_id: String,
    /// Type of the command.
    pub(crate) kind: CommandTypeChoice,
    /// Command parameters, such as `reason` and `deadline`.
    pub(crate) parameters: BTreeMap<String, String>,
}

impl CommandRequest {
    /// Creates a request for a node command, with an optional `reason` parameter.
    pub(crate) fn new(node_id: &str, kind: CommandTypeChoice, reason: Option<String>) -> Self {
        let parameters = reason.map(|reason| ("reason".to_owned(), reason));
        Self { node_id: node_id.to_owned(), kind, parameters: parameters.into_iter().collect() }
    }

    /// Returns the command type as spelled on the command line, such as `run-diagnostic`.
    pub(crate) fn kind_name(&self) -> String {
        let kind = api::NodeCommandType::from(self.kind);
        short(kind.as_str_name(), "NODE_COMMAND_TYPE")
    }

    /// Sends the request to the control plane.
    pub(crate) async fn send(
        &self,
        invocation: &Invocation,
    ) -> Result<api::IssueCommandResponse, Failure> {
        let mut parameters = self.parameters.clone();
        let clears = parameters.get(CLEAR_FAULTS).is_some_and(|value| value == "true");
        if self.kind == CommandTypeChoice::Uncordon && !clears {
            // Without this, a leader of an earlier release would clear the node's faults.
            parameters.insert("keep_verdict".to_owned(), "true".to_owned());
        }
        let request = api::IssueCommandRequest {
            node_id: self.node_id.clone(),
            command_type: api::NodeCommandType::from(self.kind).into(),
            parameters,
        };
        let what = if self.kind == CommandTypeChoice::RunDiagnostic {
            format!("run a diagnostic on node {}", self.node_id)
        } else {
            format!("{} node {}", self.kind_name(), self.node_id)
        };
        let mut options = invocation.call_options();
        if self.kind == CommandTypeChoice::Drain {
            // A drain needs a longer timeout, because the replica waits for the workload system
            // before it responds.
            options.attempt_timeout = options.attempt_timeout.max(options.timeout / 2);
        }
        let answer = invocation.client()?.call::<IssueCommand>(request, &options).await;
        Ok(answer.map_err(|error| Failure::from_call(&what, &error))?.message)
    }

    /// Returns the response as JSON, with the `node_id` field added.
    pub(crate) fn value(&self, answer: &api::IssueCommandResponse) -> Result<Value, Failure> {
        let mut value = message_value("navarch.IssueCommandResponse", answer)?;
        if let Value::Object(object) = &mut value {
            object.insert("node_id".to_owned(), json!(self.node_id));
        }
        Ok(value)
    }
}

/// Sends each cordon or drain and prints its success message, such as `node n-1 is cordoned`.
pub(crate) async fn run_all(
    requests: Vec<(CommandRequest, String)>,
    invocation: &mut Invocation,
) -> Result<(), Failure> {
    let count = requests.len();
    let (done, failures) = send_all(requests, invocation).await?;
    invocation.printer.results(&done, count > 1)?;
    maintenance::note(done.len(), invocation).await;
    Failure::of_many(failures, count)
}

/// Sends each request and returns the success lines and the failures. A failure does not stop the
/// remaining requests.
pub(crate) async fn send_all(
    requests: Vec<(CommandRequest, String)>,
    invocation: &Invocation,
) -> Result<(Vec<ResultLine>, Vec<Failure>), Failure> {
    let (mut accepted, mut failures) = (Vec::new(), Vec::new());
    for (request, text) in requests {
        match request.send(invocation).await {
            Ok(answer) => {
                let value = request.value(&answer)?;
                accepted.push(ResultLine { text, name: request.node_id, value });
            }
            Err(failure) => failures.push(failure),
        }
    }
    Ok((accepted, failures))
}
