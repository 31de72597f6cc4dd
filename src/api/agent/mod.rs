//! Handlers for `navarch.ControlPlaneService`, which agents and the Go implementation's CLI call.

mod ack_command;
pub(super) mod clock_skew;
pub(super) mod command_parameters;
mod drain_outcome;
mod duplicate_node;
mod events;
mod get_instance;
mod get_node;
mod get_node_commands;
mod gpu_driver;
mod heartbeat;
pub(super) mod incomplete_registrations;
mod issue_command;
mod list_instances;
mod list_nodes;
pub(super) mod machine_checks;
pub(super) mod majorities;
mod memos;
mod node_secret;
pub(super) mod pending_reports;
mod poll_commands;
pub(super) mod rebalancer;
mod register_node;
mod renew_node;
mod report_evidence;
mod report_health;
mod terminated_machine;
mod unchanged_reports;
mod uncordon;

pub(super) use self::{
    ack_command::ack_command,
    get_instance::{get_instance, require_instance},
    get_node::get_node,
    get_node_commands::get_node_commands,
    heartbeat::heartbeat,
    issue_command::issue_command,
    list_instances::list_instances,
    list_nodes::list_nodes,
    machine_checks::get_machine_checks,
    poll_commands::{poll_commands, to_message},
    register_node::register_node,
    renew_node::renew_node,
    report_evidence::report_evidence,
    report_health::report_health,
};
