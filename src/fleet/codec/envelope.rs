use navarch_proto::fleet::{Envelope, RequestKey, proposal::Kind};
use prost::Message as _;

use crate::{level::HIGHEST_LEVEL, outcome::ApplyFault};

/// The version of the log entry format that this build writes and reads.
pub const ENVELOPE_FORMAT: u32 = 1;

/// A decoded log entry whose format and proposal kind this build supports.
pub(crate) struct CheckedEnvelope {
    log_time_ms: u64,
    pub(crate) actor: String,
    pub(crate) session: u64,
    pub(crate) request: Option<RequestKey>,
    pub(crate) not_after_ms: u64,
    /// The id of the caller's token, or empty if the caller used no individual token.
    pub(crate) token_id: String,
    /// The caller's address, or empty if unknown.
    pub(crate) origin: String,
    pub(crate) kind: Kind,
}

impl CheckedEnvelope {
    /// Returns the log entry's timestamp. A new leader's first entry (`OpenSession`) carries a
    /// wall-clock time, so time may jump when the leader changes.
    pub(crate) fn stamp_ms(&self) -> u64 {
        match &self.kind {
            Kind::OpenSession(opening) => opening.wall_clock_ms,
            _ => self.log_time_ms,
        }
    }

    /// Returns the request id to record in the event log.
    pub(crate) fn request_id(&self) -> &str {
        match (&self.request, &self.kind) {
            (Some(key), _) => &key.request_id,
            (None, Kind::RegisterNode(register)) => &register.request_id,
            (None, _) => "",
        }
    }
}

/// Decodes a log entry's payload.
pub(crate) fn check_envelope(index: u64, payload: &[u8]) -> Result<CheckedEnvelope, ApplyFault> {
    let envelope = Envelope::decode(payload)
        .map_err(|error| ApplyFault::Undecodable { index, message: error.to_string() })?;
    if envelope.format != ENVELOPE_FORMAT {
        return Err(ApplyFault::UnknownFormat {
            index,
            format: envelope.format,
            known: ENVELOPE_FORMAT,
        });
    }
    let kind = envelope
        .proposal
        .and_then(|proposal| proposal.kind)
        .filter(is_known)
        .ok_or(ApplyFault::UnknownProposal { index })?;
    Ok(CheckedEnvelope {
        log_time_ms: envelope.log_time_ms,
        actor: envelope.actor,
        session: envelope.session,
        request: envelope.request,
        not_after_ms: envelope.not_after_ms,
        token_id: envelope.token_id,
        origin: envelope.origin,
        kind,
    })
}

/// Returns `false` for a `SetLevel` entry above the highest feature level that this build supports.
fn is_known(kind: &Kind) -> bool {
    !matches!(kind, Kind::SetLevel(raise) if raise.level > HIGHEST_LEVEL)
}
