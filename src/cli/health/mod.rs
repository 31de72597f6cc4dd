//! Commands for GPU records and health policies.

pub(crate) mod gpu;
mod gpu_rows;
mod incident_rows;
pub(crate) mod policy;
