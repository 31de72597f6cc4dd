//! Tests of nodes and their commands.

mod commands;
mod coverage;
pub(crate) mod lifecycle;
mod liveness;
mod memory;
mod names;
mod registrations;
mod status;
