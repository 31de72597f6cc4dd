use navarch_proto::{
    api::{GetNodeCommandsRequest, GetNodeCommandsResponse},
    fleet::{HandOutCommands, proposal::Kind},
};
use tonic::Status;

use crate::{
    auth::principal::agent_author,
    call::{Answer, Call, require_node_id},
};

/// Returns a node's pending commands to a legacy agent. The commands count as acknowledged, and
/// that is committed to the Raft log before the response is sent.
pub(crate) async fn get_node_commands(
    call: Call,
    request: GetNodeCommandsRequest,
) -> Result<Answer<GetNodeCommandsResponse>, Status> {
    require_node_id(&request.node_id)?;
    let view = call.api.store.view();
    let key = call.request_key("GetNodeCommands", &request);
    // A retried poll must be proposed to the Raft log even if no command is pending, so that it
    // returns the same commands as before. Other empty polls are not proposed, so that agents
    // cannot fill the idempotency table, which operator calls also use.
    let none_open = view.fleet.commands_for_agent(&request.node_id).next().is_none();
    if none_open && !view.fleet.remembers(&key) {
        let message = GetNodeCommandsResponse { commands: Vec::new() };
        return Ok(Answer { message, index: view.index });
    }
    let author = agent_author(&request.node_id).under(key);
    let hand_out = HandOutCommands { node_id: request.node_id };
    let committed = call.propose(Kind::HandOutCommands(hand_out), &author).await?;
    let message = GetNodeCommandsResponse { commands: committed.accepted.commands };
    Ok(Answer { message, index: committed.index })
}
