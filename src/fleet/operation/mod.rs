//! Repairs, drains and holds, and the gate that every disruptive step passes.
//!
//! Conditions say what is true about a node, holds say why it accepts no work, and an operation
//! says what Navarch is doing about it. The node's scheduling state and health are derived from them.

pub(crate) mod apply;
pub(crate) mod clocks;
pub(crate) mod codec;
pub(crate) mod draft;
pub(crate) mod gate;
pub(crate) mod hand_over;
pub(crate) mod hold;
mod host_repairs;
pub(crate) mod lifecycle;
mod maintenance;
pub(crate) mod model;
pub(crate) mod need;
pub(crate) mod projection;
mod queries;
pub(crate) mod repair_action;
pub(crate) mod repairs;
pub(crate) mod restarts;
mod takeover;
pub(crate) mod transition;
mod transition_codec;
