//! Sweeps of active health checks.

pub(crate) mod apply;
mod before_return;
pub(crate) mod queries;
