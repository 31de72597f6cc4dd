use std::sync::Arc;

use navarch_proto::{
    api::FleetEvent,
    fleet::{Outcome, Rejection, RejectionCode},
};

use crate::{event::Event, ids::IdError};

/// The result of applying a log entry.
#[derive(Clone, Debug, PartialEq)]
pub struct Applied {
    /// The result to return to the caller that submitted the entry.
    pub outcome: Outcome,
    /// The events appended to the event log, in order.
    pub events: Vec<Arc<FleetEvent>>,
}

/// An entry that this build cannot apply. The replica must stop, because skipping the entry would
/// make its state diverge.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ApplyFault {
    /// The payload is not a proposal envelope.
    #[error(
        "log entry {index} is not a proposal envelope: {message}; the log is corrupt or was \
         written by another application, so rejoin this replica with an empty data directory"
    )]
    Undecodable {
        /// The entry's log index.
        index: u64,
        /// The decoder's error message.
        message: String,
    },
    /// The envelope format comes from a newer build.
    #[error(
        "log entry {index} has envelope format {format}, but this build supports format {known}; \
         upgrade this replica"
    )]
    UnknownFormat {
        /// The entry's log index.
        index: u64,
        /// The format version of the log entry.
        format: u32,
        /// The log entry format that this build supports.
        known: u32,
    },
    /// The proposal kind is missing or comes from a newer build.
    #[error("log entry {index} contains an unknown kind of proposal; upgrade this replica")]
    UnknownProposal {
        /// The entry's log index.
        index: u64,
    },
}

/// The rejection of a proposal, with an optional event for the event log.
///
/// If the proposal has a request id, its rejection is stored in the replicated state, so released
/// messages must not change. The exceptions are stale rejections and the checks that precede
/// `proposal::apply`, which are never stored.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub(crate) rejection: Rejection,
    pub(crate) event: Option<Box<Event>>,
}

impl Refusal {
    fn new(code: RejectionCode, message: impl Into<String>) -> Self {
        Self { rejection: Rejection { code: code.into(), message: message.into() }, event: None }
    }

    pub(crate) fn invalid(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Invalid, message)
    }

    pub(crate) fn not_found(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::NotFound, message)
    }

    pub(crate) fn revoked(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Revoked, message)
    }

    pub(crate) fn already_exists(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::AlreadyExists, message)
    }

    pub(crate) fn precondition(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Precondition, message)
    }

    pub(crate) fn stale(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Stale, message)
    }

    pub(crate) fn fenced(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Fenced, message)
    }

    pub(crate) fn exhausted(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Exhausted, message)
    }

    pub(crate) fn expired(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::Expired, message)
    }

    pub(crate) fn request_mismatch(message: impl Into<String>) -> Self {
        Self::new(RejectionCode::RequestMismatch, message)
    }

    /// Attaches an event, so that operators see the rejection in the event log.
    pub(crate) fn with_event(self, event: Event) -> Self {
        Self { event: Some(Box::new(event)), ..self }
    }
}

impl From<IdError> for Refusal {
    fn from(error: IdError) -> Self {
        Self::invalid(error.to_string())
    }
}
