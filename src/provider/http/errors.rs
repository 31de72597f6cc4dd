use navarch_outbound::Reply;
use reqwest::StatusCode;
use serde::Deserialize;

use crate::{
    ProviderError,
    call_kind::{Kind, is_rejection, quote, rate_limited},
};

impl Kind {
    /// Returns whether an HTTP status means that this request was not executed.
    fn is_refusal(self, status: StatusCode) -> bool {
        status == StatusCode::UNAUTHORIZED || self == Self::Change && is_rejection(status)
    }

    /// Converts an unexpected HTTP response to a provider error.
    pub(super) fn refused(self, reply: &Reply) -> ProviderError {
        let (code, message) = error_of(&reply.body);
        let error_text = format!("{}: {message}", reply.status);
        if reply.status.is_redirection() {
            let to = quote(reply.location.as_deref().unwrap_or("nowhere").as_bytes());
            return self.unsettled(format!(
                "{error_text} (redirect to {to}, which is not followed: set the provider's url)"
            ));
        }
        match reply.status {
            StatusCode::TOO_MANY_REQUESTS => rate_limited(error_text, reply),
            // The idempotency key was used with a different body, so a machine may already exist
            // for that key.
            StatusCode::CONFLICT => self.unsettled(error_text),
            status if status.is_client_error() || status.is_server_error() => match code.as_str() {
                "insufficient_capacity" => ProviderError::Capacity(error_text),
                "quota_exceeded" => ProviderError::Quota(error_text),
                "invalid_request" => ProviderError::Invalid(error_text),
                _ if self.is_refusal(reply.status) => ProviderError::Unauthorized(error_text),
                _ => self.unsettled(error_text),
            },
            _ => self.unsettled(error_text),
        }
    }
}

#[derive(Deserialize)]
struct ErrorBody {
    error: ErrorDetail,
}

#[derive(Deserialize)]
struct ErrorDetail {
    code: String,
    #[serde(default)]
    message: String,
}

/// Returns the code and message of an error body. Any other body yields an empty code and its first
/// bytes as the message.
fn error_of(body: &[u8]) -> (String, String) {
    match serde_json::from_slice::<ErrorBody>(body) {
        Ok(ErrorBody { error }) => {
            let message = format!("{}: {}", error.code, error.message);
            (error.code, quote(message.as_bytes()))
        }
        Err(_) => (String::new(), quote(body)),
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::RetryAdvice;

    fn reply(status: u16, code: &str) -> Reply {
        Reply {
            status: StatusCode::from_u16(status).unwrap(),
            retry_after: Some(Duration::from_secs(9)),
            location: None,
            date_ms: None,
            body: format!(r#"{{"error":{{"code":"{code}","message":"m"}}}}"#).into_bytes(),
        }
    }

    #[test]
    fn http_errors_map_to_the_retry_advice_defined_by_the_protocol() {
        let nine = Duration::from_secs(9);
        let five = Duration::from_secs(5);
        let table = [
            (503, "insufficient_capacity", RetryAdvice::Final),
            (403, "quota_exceeded", RetryAdvice::Final),
            (422, "invalid_request", RetryAdvice::Final),
            (500, "insufficient_capacity", RetryAdvice::Final),
            (429, "rate_limited", RetryAdvice::Wait(nine)),
            (429, "quota_exceeded", RetryAdvice::Wait(nine)),
            (401, "unauthorized", RetryAdvice::Wait(five)),
            (409, "idempotency_mismatch", RetryAdvice::Ambiguous),
            (409, "invalid_request", RetryAdvice::Ambiguous),
            (500, "internal", RetryAdvice::Ambiguous),
            (502, "", RetryAdvice::Ambiguous),
            (503, "maintenance", RetryAdvice::Ambiguous),
            (504, "", RetryAdvice::Ambiguous),
            (404, "", RetryAdvice::Wait(five)),
            (403, "forbidden", RetryAdvice::Wait(five)),
            (400, "VcpuLimitExceeded", RetryAdvice::Wait(five)),
            (408, "", RetryAdvice::Ambiguous),
            (302, "", RetryAdvice::Ambiguous),
            (202, "", RetryAdvice::Ambiguous),
        ];
        for (status, code, expected) in table {
            let error = Kind::Change.refused(&reply(status, code));
            assert_eq!(error.conclusion(), expected, "{status} {code}: {error}");
        }
    }

    #[test]
    fn failed_provider_read_is_never_classified_as_having_an_unknown_outcome() {
        for status in [302, 404, 409, 500, 503] {
            let error = Kind::Read.refused(&reply(status, "internal"));
            assert!(matches!(error, ProviderError::Unanswered(_)), "{error:?}");
        }
    }
}
