//! The path from a log entry to its domain. Each handler validates before it changes any state.

pub(crate) mod dispatch;
mod drop_expired;
mod entry;
mod record_observed;
pub(crate) mod shared;
