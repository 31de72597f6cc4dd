/// An error from decoding a malformed or incomplete protobuf message.
#[derive(Debug, thiserror::Error)]
pub(crate) enum CodecError {
    /// The bytes are not valid protobuf.
    #[error("malformed protobuf: {0}")]
    Malformed(#[from] prost::DecodeError),
    /// A required field is missing.
    #[error("{message} is missing the field {field}")]
    Missing {
        /// The name of the protobuf message.
        message: &'static str,
        /// The field's name.
        field: &'static str,
    },
    /// The payload is absent or of a kind that this version does not know.
    #[error(
        "Raft log entry {index} has a payload of an unknown kind: a newer version wrote it; start \
         that version"
    )]
    UnknownPayload {
        /// The entry's log index.
        index: u64,
    },
    /// The membership has a voter without a member entry, or an empty voter set.
    #[error("invalid membership: {0}")]
    InvalidMembership(String),
}
