use std::time::Duration;

use navarch_outbound::{Loss, Reply};
use reqwest::StatusCode;
use serde::de::DeserializeOwned;

use super::ProviderError;
pub(crate) use navarch_outbound::quote;

/// The wait after a refusal for too many calls that does not name one.
const DEFAULT_RETRY_AFTER: Duration = Duration::from_secs(5);

/// What a request can have done.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// Buys or gives back: silence leaves its effect unknown.
    Change,
    /// Changes nothing.
    Read,
}

impl Kind {
    /// The error for an answer that settles nothing.
    pub(crate) fn unsettled(self, message: String) -> ProviderError {
        match self {
            Self::Change => ProviderError::Ambiguous(message),
            Self::Read => ProviderError::Unanswered(message),
        }
    }

    /// The error for an exchange that did not come to its end.
    pub(crate) fn lost(self, loss: Loss) -> ProviderError {
        match loss {
            Loss::NotSent(message) => ProviderError::Unreachable(message),
            Loss::Lost(message) => self.unsettled(message),
        }
    }

    /// Reads a JSON answer.
    pub(crate) fn decode<T: DeserializeOwned>(self, reply: &Reply) -> Result<T, ProviderError> {
        serde_json::from_slice(&reply.body).map_err(|error| {
            let body = quote(&reply.body);
            self.unsettled(format!(
                "{} with a body that is not the protocol's ({error}): {body}",
                reply.status
            ))
        })
    }
}

/// Whether a status says that the request was not carried out. That is true of the 4xx codes (RFC 9110, section 15.5), except for
/// those that can follow an effect: 408, 409, 425 (RFC 8470), and 499, with which proxies report a call that they cancelled.
pub(crate) fn is_rejection(status: StatusCode) -> bool {
    status.is_client_error() && !matches!(status.as_u16(), 408 | 409 | 425 | 499)
}

/// Converts the error of a call that follows an accepted change. It says nothing about whether that change took effect.
pub(crate) fn after_acceptance(error: ProviderError) -> ProviderError {
    match error {
        ProviderError::Ambiguous(_) => error,
        _ => ProviderError::Ambiguous(format!("it was accepted, but a later call failed: {error}")),
    }
}

/// The refusal of one call too many.
pub(crate) fn rate_limited(message: String, reply: &Reply) -> ProviderError {
    let retry_after = reply.retry_after.unwrap_or(DEFAULT_RETRY_AFTER);
    ProviderError::RateLimited { message, retry_after }
}
