//! The gRPC transport between replicas.
//!
//! | module | purpose |
//! |---|---|
//! | `channels` | connections to other replicas, one per traffic type |
//! | `limits` | the message size limit |
//! | `messages` | protobuf encoding of Raft requests and responses |
//! | `network` | openraft's client for one replica |
//! | `rpc` | the recipient and the errors of a Raft call |
//! | `append_stream` | pipelined log replication |
//! | `snapshots` | chunked snapshot transfer |
//! | `service` | the gRPC service on the peer port |
//! | `listener` | the peer port's socket |
//! | `connections` | the limits on the peer port's connections |
//! | `hello` | the call that identifies a peer |

mod append_stream;
mod channels;
mod connections;
mod hello;
mod limits;
mod listener;
mod lost_entries;
mod messages;
mod network;
mod rpc;
mod service;
mod snapshots;

#[cfg(test)]
mod messages_fuzz_test;

pub(crate) use channels::{Channels, Lane};
pub(crate) use hello::{answer_hello, hello_request, send_hello, send_hello_request};
pub(crate) use listener::PeerPort;
pub(crate) use network::NetworkFactory;
pub(crate) use service::{JoinDecision, PeerPortService};
pub(crate) use snapshots::Inbox;
