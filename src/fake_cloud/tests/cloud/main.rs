//! Tests of the fake cloud and the HTTP provider over real loopback connections.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "helpers of tests, which clippy does not know for tests"
)]

mod agents;
mod canned;
mod control;
mod faults;
mod in_process;
mod malformed_responses;
mod protocol;
mod provider;
mod restart;
mod support;
