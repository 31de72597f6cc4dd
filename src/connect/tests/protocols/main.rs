//! The public port as clients see it: every protocol over real sockets, against a toy control plane.

#![allow(
    clippy::unwrap_used,
    clippy::expect_used,
    reason = "an assumption that fails is a test that fails"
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
