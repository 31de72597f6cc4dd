use std::collections::BTreeMap;

use clap::ValueEnum;
use navarch_proto::api;

/// A state to filter instances by.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum InstanceStateChoice {
    /// Launch requested from the provider.
    Provisioning,
    /// Launched, but the agent has not registered yet.
    PendingRegistration,
    /// The instance's node is registered.
    Running,
    /// Termination is in progress.
    Terminating,
    /// Terminated at the provider.
    Terminated,
    /// The launch request or the instance failed.
    Failed,
}

impl From<InstanceStateChoice> for api::InstanceState {
    fn from(choice: InstanceStateChoice) -> Self {
        match choice {
            InstanceStateChoice::Provisioning => Self::Provisioning,
            InstanceStateChoice::PendingRegistration => Self::PendingRegistration,
            InstanceStateChoice::Running => Self::Running,
            InstanceStateChoice::Terminating => Self::Terminating,
            InstanceStateChoice::Terminated => Self::Terminated,
            InstanceStateChoice::Failed => Self::Failed,
        }
    }
}

/// A type of node command.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum CommandTypeChoice {
    /// Mark the node unschedulable (run by the control plane).
    Cordon,
    /// Mark the node schedulable (run by the control plane).
    Uncordon,
    /// Cordon the node and let its workloads finish (run by the control plane).
    Drain,
    /// Run a diagnostic on the machine (run by the agent).
    RunDiagnostic,
    /// Shut the machine down (run by the agent).
    Terminate,
}

impl From<CommandTypeChoice> for api::NodeCommandType {
    fn from(choice: CommandTypeChoice) -> Self {
        match choice {
            CommandTypeChoice::Cordon => Self::Cordon,
            CommandTypeChoice::Uncordon => Self::Uncordon,
            CommandTypeChoice::Drain => Self::Drain,
            CommandTypeChoice::RunDiagnostic => Self::RunDiagnostic,
            CommandTypeChoice::Terminate => Self::Terminate,
        }
    }
}

/// Parses `name=value`.
pub(crate) fn parse_pair(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((name, value)) if !name.is_empty() => Ok((name.to_owned(), value.to_owned())),
        _ => Err(format!("`{text}` is not in the form name=value")),
    }
}

/// Collects name-value pairs into a map. The last value of a repeated name wins.
pub(crate) fn pairs(pairs: &[(String, String)]) -> BTreeMap<String, String> {
    pairs.iter().cloned().collect()
}

/// Shortens a proto enum name for tables: `NODE_STATUS_ACTIVE` becomes `active`.
pub(crate) fn short(full_name: &str, prefix: &str) -> String {
    let rest = full_name.trim_prefix(prefix);
    rest.trim_start_matches('_').to_lowercase().replace('_', "-")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn key_value_argument_is_split_at_first_equals_sign() {
        assert_eq!(parse_pair("k=v=w"), Ok(("k".to_owned(), "v=w".to_owned())));
        assert_eq!(parse_pair("k="), Ok(("k".to_owned(), String::new())));
        assert!(parse_pair("k").unwrap_err().contains("`k`"));
        assert!(parse_pair("=v").is_err());
    }

    #[test]
    fn cli_flags_accept_the_same_state_and_type_names_that_tables_display() {
        for choice in InstanceStateChoice::value_variants() {
            let state = api::InstanceState::from(*choice);
            let value = choice.to_possible_value().unwrap();
            assert_eq!(value.get_name(), short(state.as_str_name(), "INSTANCE_STATE"));
        }
        for choice in CommandTypeChoice::value_variants() {
            let kind = api::NodeCommandType::from(*choice);
            let value = choice.to_possible_value().unwrap();
            assert_eq!(value.get_name(), short(kind.as_str_name(), "NODE_COMMAND_TYPE"));
        }
    }
}
