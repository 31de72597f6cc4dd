//! Alerts: conditions that need an operator's attention.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod model;
