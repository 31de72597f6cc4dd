//! The simulated agents, clouds and hardware.

pub(super) mod agents;
pub(super) mod cloud;
pub(super) mod cost_report;
pub(super) mod hardware;
pub(super) mod work;
