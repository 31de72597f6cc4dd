//! Tests every protocol of the API port over real sockets, against a stub control plane.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "a failed assumption should fail the test"
)]

mod errors;
mod grpc;
mod http1;
mod http2;
mod listener;
mod messages;
mod peers;
#[allow(dead_code, reason = "the flood tests of the binary use the rest")]
mod raw;
mod refusals;
mod slow;
mod stream;
mod table;
mod toy;
mod unary;
