//! Checks the `parameters` of a command that was sent as JSON. Go's protocol has them in a map, so
//! the JSON parser cannot notice a misspelled one.

use navarch_proto::api::{IssueCommandRequest, NodeCommandType};
use prost::Message as _;
use tonic::Status;

/// Fails if an encoded `IssueCommandRequest` has a parameter that its type of command would ignore.
pub fn check_command_parameters(message: &[u8]) -> Result<(), Status> {
    let request = IssueCommandRequest::decode(message)
        .map_err(|error| Status::invalid_argument(error.to_string()))?;
    let (command, valid) = match request.command_type() {
        NodeCommandType::Cordon => ("a cordon", &["reason", "for"][..]),
        NodeCommandType::Uncordon => {
            ("an uncordon", &["reason", "clear_faults", "keep_verdict"][..])
        }
        NodeCommandType::Drain => ("a drain", &["reason", "deadline"][..]),
        NodeCommandType::Terminate => ("a termination", &["reason", "deadline"][..]),
        // A diagnostic's parameters are those of the node's own program.
        NodeCommandType::RunDiagnostic | NodeCommandType::Unknown => return Ok(()),
    };
    let Some(name) = request.parameters.keys().find(|name| !valid.contains(&name.as_str())) else {
        return Ok(());
    };
    Err(Status::invalid_argument(format!(
        "{command} has no parameter `{}`; its parameters are `{}`",
        navarch_util::excerpt(name),
        valid.join("`, `")
    )))
}
