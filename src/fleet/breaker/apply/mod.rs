//! Applies proposals about circuit breakers.

pub(crate) mod breaker_changes;
pub(crate) mod override_breaker;
pub(crate) mod record_breaker;
