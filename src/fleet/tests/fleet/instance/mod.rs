//! Tests of instances.

mod adopted_machines;
mod failures;
mod launches;
pub(crate) mod lifecycle;
mod machines;
mod replacements;
