//! Tests of configuration changes.

mod history;
mod retirement;
