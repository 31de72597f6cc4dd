use navarch_proto::peer::{self, entry::Payload as Kind};
use openraft::vote::RaftLeaderId as _;

use super::{CodecError, decode_membership, encode_membership};
use crate::types::{Entry, LeaderId, LogEntryPayload, LogId, Payload};

/// Encodes a log entry as a protobuf message without copying the proposal's bytes.
pub(crate) fn encode_entry(entry: &Entry) -> peer::Entry {
    let kind = match &entry.payload {
        LogEntryPayload::Blank => Kind::Blank(peer::Blank {}),
        LogEntryPayload::Normal(payload) => Kind::Normal(payload.0.clone()),
        LogEntryPayload::Membership(membership) => Kind::Membership(encode_membership(membership)),
    };
    peer::Entry {
        term: entry.log_id.leader_id.term,
        leader_id: entry.log_id.leader_id.node_id,
        index: entry.log_id.index,
        payload: Some(kind),
    }
}

/// Decodes a log entry from a protobuf message without copying the proposal's bytes.
pub(crate) fn decode_entry(message: peer::Entry) -> Result<Entry, CodecError> {
    let index = message.index;
    let payload = match message.payload {
        Some(Kind::Blank(peer::Blank {})) => LogEntryPayload::Blank,
        Some(Kind::Normal(bytes)) => LogEntryPayload::Normal(Payload(bytes)),
        Some(Kind::Membership(membership)) => {
            LogEntryPayload::Membership(decode_membership(membership)?)
        }
        None => return Err(CodecError::UnknownPayload { index }),
    };
    let log_id = LogId::new(LeaderId::new(message.term, message.leader_id), index);
    Ok(Entry { log_id, payload })
}
