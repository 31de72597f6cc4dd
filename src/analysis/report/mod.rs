//! Reports that are computed from the stored records.

pub(crate) mod forecast;
pub(crate) mod hardware;
pub mod incident_text;
pub(crate) mod reliability;
pub(crate) mod statistics;
pub(crate) mod suspects;
