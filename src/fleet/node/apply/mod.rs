//! Applies proposals about nodes and their commands.

pub(crate) mod acknowledge_command;
pub(crate) mod clear_lost;
pub(crate) mod command_records;
pub(crate) mod commands;
pub(crate) mod declare_lost;
pub(crate) mod expire_commands;
pub(crate) mod forget_node;
pub(crate) mod hand_out_commands;
pub(crate) mod mark_delivered;
pub(crate) mod queue_command;
pub(crate) mod record_digest;
pub(crate) mod record_scheduler_labels;
pub(crate) mod register_node;
pub(crate) mod scheduling;
