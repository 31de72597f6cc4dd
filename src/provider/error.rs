use std::time::Duration;

/// The failure of a provider call. The variants differ in whether the call took effect and whether
/// it can be retried.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ProviderError {
    /// The provider has no capacity for this type in this location (`insufficient_capacity`).
    #[error("no capacity: {0}")]
    Capacity(String),
    /// The account's quota is exhausted (`quota_exceeded`).
    #[error("quota exceeded: {0}")]
    Quota(String),
    /// The request is invalid and can never succeed (`invalid_request`).
    #[error("invalid request: {0}")]
    Invalid(String),
    /// The provider's rate limit was exceeded.
    #[error("rate limited, retry in {} s: {message}", retry_after.as_secs())]
    RateLimited {
        /// The provider's error message.
        message: String,
        /// The retry delay that the provider requested.
        retry_after: Duration,
    },
    /// The provider rejected the request because of its credentials, URL or content (401, 403 and
    /// most other 4xx codes).
    #[error("refused: {0}")]
    Unauthorized(String),
    /// The request was not sent, because the connection failed.
    #[error("cannot reach the provider: {0}")]
    Unreachable(String),
    /// A read-only request got no usable response. Nothing was changed.
    #[error("no usable response from the provider: {0}")]
    Unanswered(String),
    /// The request may or may not have taken effect.
    #[error("the request may or may not have taken effect: {0}")]
    Ambiguous(String),
}

/// How a caller should proceed after a [`ProviderError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RetryAdvice {
    /// The launch request had no effect and never will. Its instance has failed, and a fallback
    /// needs a new request with a new key.
    Final,
    /// This attempt had no effect. Retry the same request after the given delay. Earlier attempts
    /// with the same key may still have taken effect.
    Wait(Duration),
    /// The request may have taken effect. Before launching a substitute, retry with the same key
    /// and bytes, or list machines by label.
    Ambiguous,
}

/// Retry delay used when the provider does not specify one.
const DEFAULT_WAIT: Duration = Duration::from_secs(5);

impl ProviderError {
    /// Returns whether and when to retry after this error, as defined by the HTTP provider
    /// protocol.
    pub fn conclusion(&self) -> RetryAdvice {
        match self {
            Self::Capacity(_) | Self::Quota(_) | Self::Invalid(_) => RetryAdvice::Final,
            Self::RateLimited { retry_after, .. } => RetryAdvice::Wait(*retry_after),
            Self::Unauthorized(_) | Self::Unreachable(_) | Self::Unanswered(_) => {
                RetryAdvice::Wait(DEFAULT_WAIT)
            }
            Self::Ambiguous(_) => RetryAdvice::Ambiguous,
        }
    }
}
