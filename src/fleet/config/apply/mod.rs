//! Applies proposals about the configuration.

pub(crate) mod apply_fleet_spec;
mod ownership;
mod retirement;
mod spec_check;
