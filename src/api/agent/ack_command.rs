use navarch_agent_protocol::command_failure;
use navarch_fleet::{Feature, limits::MAX_OUTPUT_BYTES};
use navarch_proto::{
    api::{AckCommandRequest, AckCommandResponse, CommandResult},
    fleet::{AcknowledgeCommand, proposal::Kind},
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
    if request.result() == CommandResult::Unknown {
        return Err(Status::invalid_argument(format!(
            "result {} is neither COMMAND_RESULT_SUCCEEDED nor COMMAND_RESULT_FAILED",
            request.result
        )));
    }
    let author = agent_author(&request.node_id);
    let level = call.api.store.view().fleet.level();
    let could_not_run = could_not_run(level, &request);
    let acknowledge = AcknowledgeCommand {
        could_not_run,
        program_started: could_not_run
            && Feature::TypedReasons.is_in(level)
            && command_failure::program_started(&request.error),
        node_id: request.node_id,
        command_id: request.command_id,
        result: request.result,
        output: truncate_output(request.output),
        error: truncate_output(request.error),
    };
    let committed = call.propose(Kind::AcknowledgeCommand(acknowledge), &author).await?;
    Ok(Answer { message: AckCommandResponse { acknowledged: true }, index: committed.index })
}

/// Returns whether a command failed because it could not run. Agents of earlier releases do not set
/// `could_not_run`, so the error text and output are also examined.
fn could_not_run(level: u32, request: &AckCommandRequest) -> bool {
    Feature::CouldNotRun.is_in(level)
        && request.result() == CommandResult::Failed
        && (request.could_not_run
            || command_failure::could_not_run(&request.error, &request.output))
}

/// Truncates command output to the maximum size that the Raft log stores.
fn truncate_output(mut text: String) -> String {
    truncate(&mut text, MAX_OUTPUT_BYTES);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_command_that_could_not_run_counts_as_an_ordinary_failure_below_feature_level_2() {
        use CommandResult::{Failed, Succeeded};
        for (level, result, flag, error, expected) in [
            (2, Failed, true, "", true),
            (2, Failed, false, "exit status: 75", true),
            (2, Failed, false, "exit status: 1", false),
            (2, Succeeded, true, "exit status: 75", false),
            (1, Failed, true, "exit status: 75", false),
        ] {
            let request = AckCommandRequest {
                result: result.into(),
                could_not_run: flag,
                error: error.to_owned(),
                ..AckCommandRequest::default()
            };
            assert_eq!(could_not_run(level, &request), expected, "level {level}: {request:?}");
        }
    }
}
