//! Tests of the `navarch` binary and of the workspace as a whole. They share one test binary,
//! because each binary links all of Navarch.

#![allow(clippy::unwrap_used, clippy::expect_used, reason = "a test fails by panicking")]

mod architecture;
mod cli;
mod cli_calls;
mod embedded;
mod file_limits;
mod floods;
mod fuzz_calls;
mod glossary;
mod group;
#[allow(dead_code, reason = "the flood tests use only a part of this client")]
#[path = "../src/connect/tests/protocols/raw.rs"]
mod raw;
#[path = "released/library.rs"]
mod released_library;
mod sim;
