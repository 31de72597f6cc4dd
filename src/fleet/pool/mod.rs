//! Pools: their targets, metrics and spares.

pub(crate) mod apply;
pub(crate) mod backoffs;
pub(crate) mod codec;
pub(crate) mod cooldown;
pub(crate) mod external;
pub(crate) mod launch_group;
pub(crate) mod membership;
pub(crate) mod metrics;
pub(crate) mod mode;
pub(crate) mod model;
mod queries;
pub(crate) mod spares;
