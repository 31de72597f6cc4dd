//! Handlers for providers and their instance types.

pub(super) mod check_provider;
pub(super) mod providers;
