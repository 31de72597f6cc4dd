//! Circuit breakers, which block loss declarations and replacements.

pub(crate) mod apply;
pub(crate) mod codec;
pub(crate) mod model;
mod queries;
