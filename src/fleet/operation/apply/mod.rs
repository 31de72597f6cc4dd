//! Applies proposals about operations, holds and drains.

pub(crate) mod accept_drain;
pub(crate) mod finish_drain;
pub(crate) mod hand_overs;
pub(crate) mod holds;
pub(crate) mod lifecycle;
pub(crate) mod operations;
pub(crate) mod plans;
pub(crate) mod refuse_drain;
pub(crate) mod requests;
pub(crate) mod results;
pub(crate) mod stale_drains;
pub(crate) mod step_commands;
pub(crate) mod steps;
