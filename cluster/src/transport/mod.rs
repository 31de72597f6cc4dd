//! The gRPC transport between replicas.
//!
//! | module | purpose |
//! |---|---|
//! | `channels` | connections to other replicas, one per traffic type |
//! | `limits` | the message size limit |
//! | `messages` | protobuf encoding of Raft requests and responses |
//! | `network` | openraft's client for one replica |
//! | `append_stream` | pipelined log replication |
//! | `voters_logs` | the last log IDs that voters reported in an election |
//! | `snapshots` | chunked snapshot transfer |
//! | `service` | the gRPC service on the peer port |
//! | `heartbeats` | acknowledges heartbeats while the disk is slow |
//! | `listener` | the peer port's socket |
//! | `hello` | the call that identifies a peer |

mod append_stream;
mod channels;
mod heartbeats;
mod hello;
mod limits;
mod listener;
mod messages;
mod network;
mod service;
mod snapshots;
mod voters_logs;

#[cfg(test)]
mod messages_fuzz_test;

pub(crate) use channels::{Channels, Lane};
pub(crate) use hello::{answer_hello, send_hello};
pub(crate) use listener::PeerPort;
pub(crate) use network::NetworkFactory;
pub(crate) use service::{JoinDecision, PeerPortService};
pub(crate) use snapshots::Inbox;
pub(crate) use voters_logs::VoterLogIds;
