//! Handlers for the fleet's configuration, and the checks before it changes.

pub(super) mod apply_fleet;
pub(super) mod config_access;
pub(super) mod dropped_workloads;
pub(super) mod get_config;
pub(super) mod moved_providers;
pub(super) mod observe_mode;
mod pool_operator;
mod secrets;
mod shrinking_pools;
