//! Protobuf encoding of openraft's types, used both on disk and between replicas.
//!
//! | module | purpose |
//! |---|---|
//! | `log_id` | log IDs and votes |
//! | `entry` | log entries |
//! | `membership` | replicas, memberships and snapshot metadata |
//! | `error` | decoding errors |
//!
//! Encoding cannot fail. Decoding rejects missing fields and unknown payloads.

mod entry;
mod error;
mod log_id;
mod membership;

#[cfg(test)]
mod codec_test;

pub(crate) use entry::{decode_entry, encode_entry};
pub(crate) use error::CodecError;
pub(crate) use log_id::{decode_log_id, decode_vote, encode_log_id, encode_vote};
pub(crate) use membership::{
    decode_membership, decode_snapshot_meta, encode_membership, encode_snapshot_meta,
};
