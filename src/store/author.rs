use std::net::IpAddr;

use navarch_host::planted::{self, Bug};
use navarch_proto::fleet::RequestKey;

/// The API caller on whose behalf a proposal is made.
#[derive(Clone, Copy, Debug, Default)]
pub struct Caller<'a> {
    /// The ID of the token that authorized the call, which the state machine checks again. Empty if
    /// the caller has no individual token.
    pub token_id: &'a str,
    /// The caller's IP address.
    pub origin: Option<IpAddr>,
}

/// The originator of a proposal. The event log records the author with each resulting change.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Author {
    /// `operator`, `agent:<node>`, `controller:<name>` or `replica:<name>`.
    pub actor: String,
    /// The leader session that fences a controller's proposal, or 0 for API calls.
    pub session: u64,
    /// The idempotency key. A retry with the same key returns the stored result and is not applied
    /// again.
    pub request: Option<RequestKey>,
}

impl Author {
    /// Returns the author for an API call, whose proposals are not tied to a leader session.
    pub fn caller(actor: impl Into<String>) -> Self {
        Self { actor: actor.into(), session: 0, request: None }
    }

    /// Returns the author for the named controller. Its proposals are rejected once a newer leader
    /// session has replaced `session`.
    pub fn controller(name: &str, session: u64) -> Self {
        let session = if planted::is(Bug::DropFence) { 0 } else { session };
        Self { actor: format!("controller:{name}"), session, request: None }
    }

    /// Sets the idempotency key, so that the proposal is applied at most once per `request`.
    #[must_use]
    pub fn under(mut self, request: RequestKey) -> Self {
        self.request = (!planted::is(Bug::ForgetRequestTable)).then_some(request);
        self
    }
}
