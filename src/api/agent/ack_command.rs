use navarch_agent_protocol::command_failure;
use navarch_fleet::limits::MAX_OUTPUT_BYTES;
use navarch_proto::{
    api::{AckCommandRequest, AckCommandResponse, CommandResult},
    fleet::{AcknowledgeCommand, RecordAct, act::State, proposal::Kind},
};
use navarch_util::truncate;
use tonic::Status;

use crate::{
    auth::principal::agent_author,
    call::{Answer, Call, require_node_id},
};

/// Records the result of a command. Idempotent.
pub(crate) async fn ack_command(
    call: Call,
    request: AckCommandRequest,
) -> Result<Answer<AckCommandResponse>, Status> {
    require_node_id(&request.node_id)?;
    if request.has_begun {
        return record_start(&call, request).await;
    }
    if request.result() == CommandResult::Unknown {
        return Err(Status::invalid_argument(format!(
            "result {} is neither COMMAND_RESULT_SUCCEEDED nor COMMAND_RESULT_FAILED",
            request.result
        )));
    }
    let author = agent_author(&request.node_id);
    let could_not_run = request.could_not_run && request.result() == CommandResult::Failed;
    let acknowledge = AcknowledgeCommand {
        could_not_run,
        program_started: could_not_run && command_failure::program_started(&request.error),
        node_id: request.node_id,
        command_id: request.command_id,
        result: request.result,
        output: truncate_output(request.output),
        error: truncate_output(request.error),
    };
    let committed = call.propose(Kind::AcknowledgeCommand(acknowledge), &author).await?;
    Ok(Answer { message: AckCommandResponse { acknowledged: true }, index: committed.index })
}

/// Records that the agent has begun a reset or a reboot.
async fn record_start(
    call: &Call,
    request: AckCommandRequest,
) -> Result<Answer<AckCommandResponse>, Status> {
    let AckCommandRequest { node_id, command_id, .. } = request;
    let view = call.api.store.view();
    let command = view.fleet.command(&command_id).filter(|one| one.node_id.as_str() == node_id);
    let acknowledged =
        view.fleet.records_machines() && command.is_some_and(|one| !one.is_by_provider());
    let mut index = view.index;
    drop(view);
    if acknowledged {
        let begun = RecordAct { command_id, state: State::Accepted.into(), ..RecordAct::default() };
        index = call.propose(Kind::RecordAct(begun), &agent_author(&node_id)).await?.index;
    }
    Ok(Answer { message: AckCommandResponse { acknowledged }, index })
}

/// Truncates command output to the maximum size that the Raft log stores.
fn truncate_output(mut text: String) -> String {
    truncate(&mut text, MAX_OUTPUT_BYTES);
    text
}
