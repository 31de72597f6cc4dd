//! Handlers for nodes, their metrics and their commands.

pub(super) mod forget_node;
pub(super) mod get_command;
pub(super) mod get_node_metrics;
pub(super) mod list_commands;
pub(super) mod long_maintenance;
pub(super) mod resolve_nodes;
