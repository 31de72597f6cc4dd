//! Tests of circuit breakers.

pub(crate) mod apply;
mod model;
