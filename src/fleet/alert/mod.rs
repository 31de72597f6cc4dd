//! Alerts, and the acknowledgments with which operators silence them.

pub(crate) mod acknowledgments;
pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod model;
pub(crate) mod problems;
