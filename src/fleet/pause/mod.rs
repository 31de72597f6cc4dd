//! Pauses by an operator, of one pool or of the whole fleet.

pub(crate) mod apply;
pub(crate) mod model;
mod queries;
