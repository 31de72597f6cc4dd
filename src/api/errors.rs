//! Converts internal errors to gRPC status codes.

use navarch_cluster::{ExportError, MembershipError};
use navarch_proto::{
    fleet::{Rejection, RejectionCode},
    peer::Effect,
};
use navarch_store::{ProposeError, ReadError};
use navarch_util::abridged;
use tonic::{Code, Status, metadata::AsciiMetadataValue};

/// Metadata key that records whether a call that failed with `unavailable` may have taken effect.
/// It is removed before the response is sent.
const EFFECT: &str = "navarch-internal-effect";
/// The call definitely had no effect.
pub(super) const EFFECT_NONE: &str = "none";
/// The call may have taken effect.
pub(super) const EFFECT_UNKNOWN: &str = "unknown";

/// Converts a failed Raft proposal to a gRPC status.
pub(super) fn from_propose(error: &ProposeError) -> Status {
    match error {
        ProposeError::Rejected { rejection, .. } => from_rejection(rejection),
        ProposeError::TooLarge { .. } => Status::resource_exhausted(error.to_string()),
        ProposeError::NotProposed { .. } => unavailable(error.to_string(), EFFECT_NONE),
        ProposeError::Unknown { .. } => unavailable(error.to_string(), EFFECT_UNKNOWN),
    }
}

/// Converts a failed linearizable read to a status.
pub(super) fn from_read(error: &ReadError) -> Status {
    Status::unavailable(format!(
        "{error}; try another replica, or send `navarch-consistency: stale` to read this \
         replica's local state"
    ))
}

/// Returns whether a failed call may have taken effect, and removes the internal metadata that
/// records this from the gRPC status.
pub(super) fn take_effect(status: &mut Status) -> Effect {
    match status.metadata_mut().remove(EFFECT) {
        None => Effect::Unspecified,
        Some(mark) if mark == EFFECT_UNKNOWN => Effect::Unknown,
        Some(_) => Effect::None,
    }
}

/// Shortens an error that quotes a long value. gRPC sends the message in a header, and a client
/// drops a response whose headers exceed its limit. The suggested limit is 8 KiB, and percent-encoding
/// can triple the size. Source: "gRPC over HTTP2", `doc/PROTOCOL-HTTP2.md` of gRPC.
pub(super) fn fit_into_header(status: Status) -> Status {
    const MAX_MESSAGE_BYTES: usize = 2_500;
    let message = abridged(status.message(), MAX_MESSAGE_BYTES);
    let details = bytes::Bytes::copy_from_slice(status.details());
    Status::with_details_and_metadata(status.code(), message, details, status.metadata().clone())
}

fn unavailable(message: String, effect: &'static str) -> Status {
    let mut status = Status::unavailable(message);
    status.metadata_mut().insert(EFFECT, AsciiMetadataValue::from_static(effect));
    status
}

/// Converts a state machine rejection to a status.
pub(super) fn from_rejection(rejection: &Rejection) -> Status {
    // A stored text cannot change, and one of them names a verb that has been renamed.
    let message = rejection.message.replace("`navarch node reset ", "`navarch node reset-secret ");
    Status::new(code(rejection.code()), message)
}

/// Completes a rejection that advises an uncordon to override a fault or a notice. The state machine
/// stores its rejections, so their texts cannot name the flag.
pub(super) fn with_clear_faults(status: Status) -> Status {
    let message = status.message();
    match status.code() == Code::FailedPrecondition && message.contains("`navarch uncordon ") {
        true => Status::failed_precondition(format!("{message}, with --clear-faults")),
        false => status,
    }
}

fn code(code: RejectionCode) -> Code {
    match code {
        RejectionCode::Unspecified => Code::Internal,
        RejectionCode::Invalid | RejectionCode::RequestMismatch => Code::InvalidArgument,
        RejectionCode::NotFound => Code::NotFound,
        RejectionCode::AlreadyExists => Code::AlreadyExists,
        RejectionCode::Precondition => Code::FailedPrecondition,
        RejectionCode::Stale | RejectionCode::Fenced => Code::Aborted,
        RejectionCode::Exhausted => Code::ResourceExhausted,
        RejectionCode::Revoked => Code::Unauthenticated,
        RejectionCode::Expired => Code::DeadlineExceeded,
    }
}

/// Converts a failed snapshot export to a status.
pub(super) fn from_export(error: &ExportError) -> Status {
    let message = error.to_string();
    match error {
        ExportError::Busy => Status::resource_exhausted(message),
        ExportError::Late => Status::deadline_exceeded(message),
        ExportError::NotFormed | ExportError::Stopping => unavailable(message, EFFECT_NONE),
        ExportError::Store(_) => Status::internal(message),
    }
}

/// Converts a failed Raft membership change to a status.
pub(super) fn from_membership(error: &MembershipError) -> Status {
    let message = error.to_string();
    match error {
        MembershipError::NotFound { .. } => Status::not_found(message),
        MembershipError::NotLeader { .. } | MembershipError::Stopping => {
            unavailable(message, EFFECT_NONE)
        }
        // Adding, promoting and removing a replica are idempotent, so a retry is safe.
        MembershipError::Unknown { .. } => unavailable(message, EFFECT_UNKNOWN),
        MembershipError::Unreachable { .. }
        | MembershipError::Refused { .. }
        | MembershipError::LastVoter { .. }
        | MembershipError::NoMajority { .. }
        | MembershipError::Behind { .. }
        | MembershipError::BadTarget { .. } => Status::failed_precondition(message),
        MembershipError::InProgress => Status::aborted(message),
    }
}
