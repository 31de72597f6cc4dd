//! Sweeps of active health checks.

pub(crate) mod apply;
pub(crate) mod queries;
