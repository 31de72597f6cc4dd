//! What is known about a machine, whichever of its instance, node and scheduler node is asked.

pub(crate) mod apply;
pub(crate) mod memo;
pub(crate) mod presence;
