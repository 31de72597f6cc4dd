//! The recipient of a Raft call, and the results and errors of such a call.

use openraft::{
    base::BoxStream,
    errors::{NetworkError, RPCError, Unreachable},
};
use tonic::{Code, Status};

use super::messages::AppendResult;
use crate::{
    codec::CodecError,
    types::{ReplicaInfo, TypeConfig},
};

pub(crate) type RpcError = RPCError<TypeConfig>;
pub(crate) type AppendResults<'s> = BoxStream<'s, Result<AppendResult, RpcError>>;

/// Another replica's ID and membership entry.
#[derive(Clone, Debug)]
pub(crate) struct Peer {
    pub(crate) id: u64,
    pub(crate) info: ReplicaInfo,
}

/// Converts a gRPC status to an openraft error. openraft retries an unreachable peer with backoff,
/// and other errors immediately.
pub(crate) fn rpc_error(peer: &Peer, status: &Status) -> RpcError {
    let message =
        format!("replica {} at {}: {}", peer.id, peer.info.address, crate::tls::describe(status));
    match status.code() {
        // `FailedPrecondition` means that the peer rejected the sender's or recipient's identity.
        // An immediate retry would fail again, so the peer is treated as unreachable.
        Code::Unavailable | Code::FailedPrecondition | Code::Unknown => {
            Unreachable::from_string(message).into()
        }
        _ => NetworkError::from_string(message).into(),
    }
}

pub(crate) fn codec_error(error: &CodecError) -> RpcError {
    NetworkError::new(error).into()
}
