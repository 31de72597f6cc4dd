//! Backoffs after a provider's refusals, and the removal of providers.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod model;
mod queries;
