use std::collections::{HashMap, VecDeque};

use navarch_proto::api;

/// Number of command results that an agent retains. It exceeds the number of commands that can be
/// queued for a node.
const RESULT_LIMIT: usize = 256;

/// Executes each command once, however often it is delivered.
#[derive(Debug, Default)]
pub(super) struct CommandExecutor {
    results: HashMap<String, Result<String, String>>,
    order: VecDeque<String>,
}

impl CommandExecutor {
    /// Executes `command` unless it was executed before. Returns the acknowledgment and whether
    /// this call executed it.
    pub(super) fn process(
        &mut self,
        node_id: &str,
        command: &api::NodeCommand,
    ) -> (api::AckCommandRequest, bool) {
        let fresh = !self.results.contains_key(&command.command_id);
        let result = self
            .results
            .entry(command.command_id.clone())
            .or_insert_with(|| execute(command.r#type()))
            .clone();
        if fresh {
            self.order.push_back(command.command_id.clone());
            if self.order.len() > RESULT_LIMIT
                && let Some(oldest) = self.order.pop_front()
            {
                self.results.remove(&oldest);
            }
        }
        let kind = match result {
            Ok(_) => api::CommandResult::Succeeded,
            Err(_) => api::CommandResult::Failed,
        };
        let acknowledgement = api::AckCommandRequest {
            node_id: node_id.to_owned(),
            command_id: command.command_id.clone(),
            result: kind.into(),
            output: result.clone().unwrap_or_default(),
            error: result.err().unwrap_or_default(),
            could_not_run: false,
            has_begun: false,
        };
        (acknowledgement, fresh)
    }
}

fn execute(kind: api::NodeCommandType) -> Result<String, String> {
    match kind {
        api::NodeCommandType::RunDiagnostic => Ok("simulated diagnostic: passed".to_owned()),
        // The agent only acknowledges the command, because the cloud terminates the machine.
        api::NodeCommandType::Terminate => {
            Ok("simulated node is ready to be terminated".to_owned())
        }
        api::NodeCommandType::Cordon
        | api::NodeCommandType::Drain
        | api::NodeCommandType::Uncordon => Ok("nothing to do on a simulated node".to_owned()),
        api::NodeCommandType::Unknown => {
            Err("a simulated agent does not support this command type".to_owned())
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn redelivered_command_is_executed_once() {
        let mut executor = CommandExecutor::default();
        let command = |id: &str, kind: api::NodeCommandType| api::NodeCommand {
            command_id: id.to_owned(),
            r#type: kind.into(),
            ..api::NodeCommand::default()
        };
        let diagnostic = command("a", api::NodeCommandType::RunDiagnostic);
        let (first, executed) = executor.process("n", &diagnostic);
        assert!(executed);
        assert_eq!(first.result(), api::CommandResult::Succeeded);
        assert_eq!(executor.process("n", &diagnostic), (first, false));
        let (unknown, _) = executor.process("n", &command("b", api::NodeCommandType::Unknown));
        assert_eq!(unknown.result(), api::CommandResult::Failed);
        assert!(!unknown.error.is_empty());
        for number in 0..1_000 {
            executor.process("n", &command(&number.to_string(), api::NodeCommandType::Drain));
        }
        assert_eq!((executor.results.len(), executor.order.len()), (RESULT_LIMIT, RESULT_LIMIT));
    }
}
