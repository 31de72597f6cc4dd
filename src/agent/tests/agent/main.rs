//! Tests of the agent against scripted replicas.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod dcgm;
mod events;
#[path = "../../../client/tests/client/fake_replica/mod.rs"]
mod fake_replica;
mod lifecycle;
mod notices;
mod repairs;
