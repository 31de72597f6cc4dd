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

/// Returns whether Compute Engine itself reports that a resource does not exist. A proxy or a wrong
/// URL can also cause a 404.
pub(super) fn is_missing(reply: &Reply) -> bool {
    reply.status == StatusCode::NOT_FOUND
        && serde_json::from_slice::<ErrorBody>(&reply.body)
            .is_ok_and(|body| body.error.errors.iter().any(|one| one.reason == "notFound"))
}

/// Converts a Compute Engine error response to a provider error. Source: "Troubleshooting API
/// errors", Compute Engine.
pub(super) fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let body: Result<ErrorBody, _> = serde_json::from_slice(&reply.body);
    let (reason, message) = match body {
        Ok(ErrorBody { error }) => {
            let reason = error.errors.into_iter().next().map(|one| one.reason);
            (reason.unwrap_or_default(), quote(error.message.as_bytes()))
        }
        Err(_) => (String::new(), quote(&reply.body)),
    };
    let error_text = format!("{reason} ({}): {message}", reply.status);
    match (reason.as_str(), reply.status) {
        // Google also uses status 403 for rate limits, so check the reason first.
        ("rateLimitExceeded" | "userRateLimitExceeded" | "concurrentOperationQuotaExceeded", _)
        | (_, StatusCode::TOO_MANY_REQUESTS) => rate_limited(error_text, reply),
        ("quotaExceeded", _) => ProviderError::Quota(error_text),
        (_, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) => {
            ProviderError::Unauthorized(error_text)
        }
        (_, status)
            if status.is_client_error()
                && is_full_reservation(&String::from_utf8_lossy(&reply.body)) =>
        {
            ProviderError::Capacity(error_text)
        }
        // A resource that the request refers to is missing or invalid.
        (_, StatusCode::BAD_REQUEST | StatusCode::NOT_FOUND | StatusCode::PRECONDITION_FAILED)
            if kind == Kind::Change =>
        {
            ProviderError::Invalid(error_text)
        }
        _ => kind.unsettled(error_text),
    }
}

/// Google reports a full reservation under general codes, such as `CONDITION_NOT_MET`.
fn is_full_reservation(message: &str) -> bool {
    message.contains("does not have available resources for the request")
}

/// Converts the error code of a failed operation to a provider error. Source: `GetErrorInfo` in the
/// GCE provider of cluster-autoscaler.
pub(super) fn failed(code: &str, message: &str) -> ProviderError {
    let error_text = quote(format!("{code}: {message}").as_bytes());
    match code {
        "ZONE_RESOURCE_POOL_EXHAUSTED"
        | "ZONE_RESOURCE_POOL_EXHAUSTED_WITH_DETAILS"
        | "RESOURCE_POOL_EXHAUSTED"
        | "STOCKOUT"
        | "INSUFFICIENT_CAPACITY"
        | "RESERVATION_CAPACITY_EXCEEDED"
        | "UNSUPPORTED_OPERATION" => ProviderError::Capacity(error_text),
        _ if code.contains("IP_SPACE_EXHAUSTED") || is_full_reservation(message) => {
            ProviderError::Capacity(error_text)
        }
        // A rate limit is reported as a quota error, which is not retried, because a retry with the
        // same request ID would return the same failed operation.
        "LIMIT_EXCEEDED" | "RESOURCE_OPERATION_RATE_EXCEEDED" => ProviderError::Quota(error_text),
        _ if code.contains("QUOTA") => ProviderError::Quota(error_text),
        "PERMISSIONS_ERROR" => ProviderError::Unauthorized(error_text),
        "INTERNAL_ERROR" | "RESOURCE_ALREADY_EXISTS" => ProviderError::Ambiguous(error_text),
        _ => ProviderError::Invalid(error_text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn gcp_error_reasons_map_to_provider_errors() {
        let table = [
            (403, "rateLimitExceeded", "rate limited"),
            (403, "quotaExceeded", "quota exceeded"),
            (403, "forbidden", "refused"),
            (401, "authError", "refused"),
            (404, "notFound", "invalid request"),
            (409, "alreadyExists", "the request may or may not have taken effect"),
            (503, "backendError", "the request may or may not have taken effect"),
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
            let error_text = refused(Kind::Change, &reply).to_string();
            assert!(error_text.starts_with(expected), "{status} {reason}: {error_text}");
        }
        assert!(matches!(failed("ZONE_RESOURCE_POOL_EXHAUSTED", ""), ProviderError::Capacity(_)));
    }

    #[test]
    fn gcp_capacity_and_quota_errors_are_not_classified_as_invalid_requests() {
        let full = "Specified reservation 'r' does not have available resources for the request.";
        for (code, message, expected) in [
            ("CONDITION_NOT_MET", full, "no capacity"),
            ("CONDITION_NOT_MET", "a constraint is violated", "invalid request"),
            ("INSUFFICIENT_CAPACITY", "", "no capacity"),
            ("IP_SPACE_EXHAUSTED_WITH_DETAILS", "", "no capacity"),
            ("QUOTA_EXCEEDED", "", "quota exceeded"),
            ("RESOURCE_OPERATION_RATE_EXCEEDED", "", "quota exceeded"),
        ] {
            assert!(failed(code, message).to_string().starts_with(expected), "{code} {message}");
        }
        let body = format!(r#"{{"error":{{"message":"{full}"}}}}"#).into_bytes();
        let status = StatusCode::PRECONDITION_FAILED;
        let reply = Reply { status, retry_after: None, location: None, date_ms: None, body };
        assert!(matches!(refused(Kind::Change, &reply), ProviderError::Capacity(_)));
    }
}
