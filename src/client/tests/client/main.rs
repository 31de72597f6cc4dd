//! Tests of the client against scripted replicas.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod calls;
mod failover;
mod fake_replica;
