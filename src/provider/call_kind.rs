use std::time::Duration;

use navarch_outbound::{Reply, TransportError};
use reqwest::StatusCode;
use serde::de::DeserializeOwned;
use serde_json::Value;

use super::ProviderError;
pub(crate) use navarch_outbound::quote;

/// Retry delay after a rate-limit response that does not specify one.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(5);

/// Whether a provider request has side effects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// The request modifies a machine, so without a response its effect is unknown.
    Change,
    /// The request is read-only.
    Read,
}

impl Kind {
    /// Returns the error for an inconclusive response: `Ambiguous` for a write, or `Unanswered` for
    /// a read.
    pub(crate) fn unsettled(self, message: String) -> ProviderError {
        match self {
            Self::Change => ProviderError::Ambiguous(message),
            Self::Read => ProviderError::Unanswered(message),
        }
    }

    /// Converts a transport error into a provider error.
    pub(crate) fn lost(self, loss: TransportError) -> ProviderError {
        match loss {
            TransportError::NotSent(message) => ProviderError::Unreachable(message),
            TransportError::Lost(message) => self.unsettled(message),
        }
    }

    /// Decodes a JSON response body.
    pub(crate) fn decode<T: DeserializeOwned>(self, reply: &Reply) -> Result<T, ProviderError> {
        serde_json::from_slice(&reply.body).map_err(|error| self.unexpected(reply, &error))
    }

    /// Decodes a response body in the JSON mapping of Protocol Buffers, in which a field that is
    /// `null` is unset. Source: <https://protobuf.dev/programming-guides/json/>.
    pub(crate) fn decode_proto<T: DeserializeOwned>(
        self,
        reply: &Reply,
    ) -> Result<T, ProviderError> {
        let mut body = self.decode(reply)?;
        remove_null_fields(&mut body);
        serde_json::from_value(body).map_err(|error| self.unexpected(reply, &error))
    }

    fn unexpected(self, reply: &Reply, error: &serde_json::Error) -> ProviderError {
        let body = quote(&reply.body);
        self.unsettled(format!("{} with an unexpected body ({error}): {body}", reply.status))
    }
}

fn remove_null_fields(value: &mut Value) {
    match value {
        Value::Object(fields) => {
            fields.retain(|_, field| !field.is_null());
            fields.values_mut().for_each(remove_null_fields);
        }
        Value::Array(items) => items.iter_mut().for_each(remove_null_fields),
        _ => {}
    }
}

/// Returns whether an HTTP status means that the request was not executed. This is true of 4xx
/// codes (RFC 9110, section 15.5), except those that can follow a side effect: 408, 409, 425 (RFC
/// 8470), and 499, which proxies use for a canceled call.
pub(crate) fn is_rejection(status: StatusCode) -> bool {
    status.is_client_error() && !matches!(status.as_u16(), 408 | 409 | 425 | 499)
}

/// Converts an error that follows an accepted write, such as a launch, to `Ambiguous`, because the
/// write may have taken effect.
pub(crate) fn after_acceptance(error: ProviderError) -> ProviderError {
    match error {
        ProviderError::Ambiguous(_) => error,
        _ => ProviderError::Ambiguous(format!(
            "the request was accepted, but a later call failed: {error}"
        )),
    }
}

/// Builds a rate-limit error with the reply's retry delay or the default one.
pub(crate) fn rate_limited(message: String, reply: &Reply) -> ProviderError {
    let retry_after = reply.retry_after.unwrap_or(DEFAULT_RETRY_AFTER);
    ProviderError::RateLimited { message, retry_after }
}
