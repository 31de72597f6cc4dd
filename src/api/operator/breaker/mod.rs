//! Handlers for breakers.

pub(crate) mod list_breakers;
pub(super) mod override_breaker;
