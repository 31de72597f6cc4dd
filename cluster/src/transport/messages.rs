//! Converts Raft requests and responses to and from protobuf messages.

use navarch_proto::peer::{self, append_reply};
use openraft::raft::{AppendEntriesRequest, AppendError, VoteRequest, VoteResponse};

use crate::{
    codec::{
        CodecError, decode_entry, decode_log_id, decode_vote, encode_entry, encode_log_id,
        encode_vote,
    },
    types::{LogId, TypeConfig, Vote},
};

pub(crate) type AppendRequest = AppendEntriesRequest<TypeConfig>;
/// The result of an append. On success it is the last entry that both logs share.
pub(crate) type AppendResult = Result<Option<LogId>, AppendError<TypeConfig>>;

pub(crate) fn encode_append(
    request: &AppendRequest,
    envelope: Option<peer::Envelope>,
) -> peer::AppendCall {
    peer::AppendCall {
        envelope,
        vote: Some(encode_vote(&request.vote)),
        previous_log_id: request.prev_log_id.as_ref().map(encode_log_id),
        leader_commit: request.leader_commit.as_ref().map(encode_log_id),
        entries: request.entries.iter().map(encode_entry).collect(),
    }
}

pub(crate) fn decode_append(call: peer::AppendCall) -> Result<AppendRequest, CodecError> {
    let entries = call.entries.into_iter().map(decode_entry);
    Ok(AppendRequest {
        vote: required_vote(call.vote.as_ref(), "append")?,
        prev_log_id: call.previous_log_id.as_ref().map(decode_log_id),
        entries: entries.collect::<Result<_, _>>()?,
        leader_commit: call.leader_commit.as_ref().map(decode_log_id),
    })
}

pub(crate) fn encode_append_result(result: AppendResult) -> peer::AppendReply {
    let result = match result {
        Ok(matched) => append_reply::Result::Matched(peer::AppendMatch {
            log_id: matched.as_ref().map(encode_log_id),
        }),
        // openraft's hint about where the two logs diverge is not sent to the leader. It is only an
        // optimization, and the public `AppendReply` type must stay `Copy`.
        Err(AppendError::Conflict { log_id, hint: _ }) => {
            append_reply::Result::Conflict(encode_log_id(&log_id))
        }
        Err(AppendError::HigherVote(vote)) => append_reply::Result::HigherVote(encode_vote(&vote)),
    };
    peer::AppendReply { result: Some(result) }
}

pub(crate) fn decode_append_result(reply: &peer::AppendReply) -> Result<AppendResult, CodecError> {
    match &reply.result {
        Some(append_reply::Result::Matched(matched)) => {
            Ok(Ok(matched.log_id.as_ref().map(decode_log_id)))
        }
        Some(append_reply::Result::Conflict(log_id)) => {
            Ok(Err(AppendError::Conflict { log_id: decode_log_id(log_id), hint: None }))
        }
        Some(append_reply::Result::HigherVote(vote)) => {
            Ok(Err(AppendError::HigherVote(decode_vote(vote))))
        }
        None => Err(CodecError::Missing { message: "append reply", field: "result" }),
    }
}

pub(crate) fn encode_vote_request(
    request: &VoteRequest<TypeConfig>,
    envelope: peer::Envelope,
) -> peer::VoteCall {
    peer::VoteCall {
        envelope: Some(envelope),
        vote: Some(encode_vote(&request.vote)),
        last_log_id: request.last_log_id.as_ref().map(encode_log_id),
        leadership_transfer: request.leadership_transfer_from.is_some(),
        transferring_leader: request.leadership_transfer_from.as_ref().map(encode_vote),
    }
}

pub(crate) fn decode_vote_request(
    call: &peer::VoteCall,
) -> Result<VoteRequest<TypeConfig>, CodecError> {
    let vote = required_vote(call.vote.as_ref(), "vote request")?;
    Ok(VoteRequest {
        vote,
        last_log_id: call.last_log_id.as_ref().map(decode_log_id),
        leadership_transfer_from: call.transferring_leader.as_ref().map(decode_vote),
    })
}

pub(crate) fn encode_vote_response(response: &VoteResponse<TypeConfig>) -> peer::VoteReply {
    peer::VoteReply {
        vote: Some(encode_vote(&response.vote)),
        granted: response.vote_granted,
        last_log_id: response.last_log_id.as_ref().map(encode_log_id),
    }
}

pub(crate) fn decode_vote_response(
    reply: &peer::VoteReply,
) -> Result<VoteResponse<TypeConfig>, CodecError> {
    Ok(VoteResponse {
        vote: required_vote(reply.vote.as_ref(), "vote reply")?,
        vote_granted: reply.granted,
        last_log_id: reply.last_log_id.as_ref().map(decode_log_id),
    })
}

pub(crate) fn required_vote(
    vote: Option<&peer::Vote>,
    message: &'static str,
) -> Result<Vote, CodecError> {
    vote.map(decode_vote).ok_or(CodecError::Missing { message, field: "vote" })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn vote_request_for_a_leadership_transfer_names_the_old_leader_and_sets_the_legacy_flag() {
        let request = VoteRequest {
            leadership_transfer_from: Some(Vote::new_committed(4, 1)),
            ..VoteRequest::new(Vote::new(5, 2), None)
        };
        let call = encode_vote_request(&request, peer::Envelope::default());
        assert!(call.leadership_transfer);
        assert_eq!(decode_vote_request(&call).unwrap(), request);
    }
}
