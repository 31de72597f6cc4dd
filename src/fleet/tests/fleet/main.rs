//! Tests of the whole fleet state machine: fixed scenarios, and property tests on random proposal
//! sequences.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod access;
mod assertions;
mod breaker;
mod config;
mod cost;
mod generator;
mod group;
mod harness;
mod health;
mod incident;
mod instance;
mod node;
mod operation;
mod pause;
mod pool;
mod problem;
mod proposal;
mod replay;
mod topology;
