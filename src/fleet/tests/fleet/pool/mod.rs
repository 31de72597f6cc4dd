//! Tests of pools.

mod apply;
mod external;
mod metrics;
mod spares;
