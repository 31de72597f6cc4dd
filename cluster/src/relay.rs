//! Forwards leader-only calls from a follower to the leader, over a single hop.
//!
//! | module | purpose |
//! |---|---|
//! | `handler` | the trait that handles relayed calls |
//! | `client` | the follower side: one stream to the leader, with batched calls |
//! | `gather` | delays routine calls, so that they share a message |
//! | `server` | the leader side: concurrent handling, with batched responses |
//! | `batch` | message size limits |

mod batch;
mod client;
mod gather;
mod handler;
mod server;

pub(crate) use client::{RelayClient, Urgency};
pub use handler::RelayHandler;
pub(crate) use server::serve;
