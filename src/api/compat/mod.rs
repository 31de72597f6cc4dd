//! What only older feature levels and programs of earlier releases need.

pub(crate) mod incomplete_registrations;
pub(crate) mod repair_request;
