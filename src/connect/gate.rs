use std::time::Duration;

use http::request::Parts;
use tonic::Status;

/// Authorizes a call of any protocol from its headers, before the body is read, so that
/// unauthorized callers cannot make the replica buffer or parse anything.
pub trait CallAuthorizer: Send + Sync + 'static {
    /// Accepts or rejects the call. Values inserted into `parts.extensions` reach the handler in
    /// `tonic::Request::extensions`.
    ///
    /// # Errors
    ///
    /// Returns the status to send to the caller, which the bridge converts to the caller's
    /// protocol.
    fn admit(&self, parts: &mut Parts) -> Result<(), Status>;

    /// Returns how long to delay the response to a call that was rejected with `status`.
    fn delay(&self, _parts: &Parts, _status: &Status) -> Duration {
        Duration::ZERO
    }
}

/// An authorizer that accepts every call, for a replica without tokens.
#[derive(Clone, Copy, Debug, Default)]
pub struct OpenGate;

impl CallAuthorizer for OpenGate {
    fn admit(&self, _parts: &mut Parts) -> Result<(), Status> {
        Ok(())
    }
}
