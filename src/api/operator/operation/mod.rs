//! Handlers for repairs and other operations.

pub(super) mod operations;
pub(super) mod repair_node;
