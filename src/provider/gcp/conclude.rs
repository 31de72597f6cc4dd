use navarch_outbound::Reply;
use reqwest::StatusCode;
use serde::Deserialize;

use crate::{
    ProviderError,
    call_kind::{Kind, quote, rate_limited},
};

#[derive(Deserialize)]
struct ErrorBody {
    error: ErrorDetail,
}

#[derive(Deserialize)]
struct ErrorDetail {
    #[serde(default)]
    message: String,
    #[serde(default)]
    errors: Vec<Reason>,
}

#[derive(Deserialize)]
struct Reason {
    #[serde(default)]
    reason: String,
}

/// What an error answer means. Source: "Troubleshooting API errors", Compute Engine.
pub(super) fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let body: Result<ErrorBody, _> = serde_json::from_slice(&reply.body);
    let (reason, message) = match body {
        Ok(ErrorBody { error }) => {
            let reason = error.errors.into_iter().next().map(|one| one.reason);
            (reason.unwrap_or_default(), quote(error.message.as_bytes()))
        }
        Err(_) => (String::new(), quote(&reply.body)),
    };
    let said = format!("{reason} ({}): {message}", reply.status);
    match (reason.as_str(), reply.status) {
        // It says 403 for too many calls as well.
        ("rateLimitExceeded" | "userRateLimitExceeded" | "concurrentOperationQuotaExceeded", _)
        | (_, StatusCode::TOO_MANY_REQUESTS) => rate_limited(said, reply),
        ("quotaExceeded", _) => ProviderError::Quota(said),
        (_, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => ProviderError::Unauthorized(said),
        // What an order names is not there, or is not as it should be.
        (_, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::PRECONDITION_FAILED)
            if kind == Kind::Change =>
        {
            ProviderError::Invalid(said)
        }
        _ => kind.unsettled(said),
    }
}

/// What the error of a finished operation means: it had no effect.
pub(super) fn failed(code: &str, message: &str) -> ProviderError {
    let said = quote(format!("{code}: {message}").as_bytes());
    match code {
        "ZONE_RESOURCE_POOL_EXHAUSTED"
        | "ZONE_RESOURCE_POOL_EXHAUSTED_WITH_DETAILS"
        | "RESOURCE_POOL_EXHAUSTED"
        | "STOCKOUT"
        | "RESERVATION_CAPACITY_EXCEEDED"
        | "UNSUPPORTED_OPERATION" => ProviderError::Capacity(said),
        "QUOTA_EXCEEDED" | "LIMIT_EXCEEDED" => ProviderError::Quota(said),
        "PERMISSIONS_ERROR" => ProviderError::Unauthorized(said),
        "INTERNAL_ERROR" | "RESOURCE_ALREADY_EXISTS" => ProviderError::Ambiguous(said),
        _ => ProviderError::Invalid(said),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it too many calls would look like missing rights, and an order be given up that had bought a machine.
    #[test]
    fn errors_mean_what_the_api_says() {
        let table = [
            (403, "rateLimitExceeded", "rate limited"),
            (403, "quotaExceeded", "quota exceeded"),
            (403, "forbidden", "refused"),
            (401, "authError", "refused"),
            (404, "notFound", "invalid order"),
            (409, "alreadyExists", "unknown whether it took effect"),
            (503, "backendError", "unknown whether it took effect"),
        ];
        for (status, reason, expected) in table {
            let body = format!(
                r#"{{"error":{{"code":{status},"message":"m","errors":[{{"reason":"{reason}","message":"m"}}]}}}}"#
            );
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                retry_after: None,
                location: None,
                date_ms: None,
                body: body.into_bytes(),
            };
            let said = refused(Kind::Change, &reply).to_string();
            assert!(said.starts_with(expected), "{status} {reason}: {said}");
        }
        assert!(matches!(failed("ZONE_RESOURCE_POOL_EXHAUSTED", ""), ProviderError::Capacity(_)));
    }
}
