use navarch_analysis::command_info;
use navarch_proto::api::{GetCommandRequest, GetCommandResponse};
use tonic::Status;

use crate::call::{Answer, Call};

/// Returns one node command with its result.
pub(crate) async fn get_command(
    call: Call,
    request: GetCommandRequest,
) -> Result<Answer<GetCommandResponse>, Status> {
    let view = call.view().await?;
    let Some(command) = view.fleet.command(&request.command_id) else {
        return Err(Status::not_found(format!(
            "there is no command {:?}; finished commands are kept for 24 hours",
            request.command_id
        )));
    };
    let command = Some(command_info(command));
    Ok(Answer { message: GetCommandResponse { command }, index: view.index })
}
