//! Switch paths and NVLink domains, and nodes that fail with their domain.

pub(crate) mod apply;
pub(crate) mod location;
mod outages;
mod queries;
