//! Tests of nodes and their commands.

mod commands;
pub(crate) mod lifecycle;
mod liveness;
mod memory;
mod names;
mod registrations;
mod status;
