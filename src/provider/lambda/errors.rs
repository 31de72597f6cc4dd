use navarch_outbound::Reply;
use reqwest::StatusCode;
use serde::Deserialize;

use crate::{
    ProviderError,
    call_kind::{Kind, is_rejection, quote, rate_limited},
};

#[derive(Deserialize)]
struct ErrorBody {
    error: ErrorDetail,
}

#[derive(Deserialize)]
struct ErrorDetail {
    code: String,
    #[serde(default)]
    message: String,
    #[serde(default)]
    suggestion: Option<String>,
}

/// Returns whether Lambda itself reports that the object does not exist. A gateway can also return
/// 404.
pub(super) fn is_missing(reply: &Reply) -> bool {
    reply.status == StatusCode::NOT_FOUND
        && serde_json::from_slice::<ErrorBody>(&reply.body)
            .is_ok_and(|body| body.error.code == "global/object-does-not-exist")
}

/// Converts a Lambda error response to a provider error. Source: the error schemas in the API
/// specification.
pub(super) fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let Ok(ErrorBody { error }) = serde_json::from_slice(&reply.body) else {
        let error_text = format!("{}: {}", reply.status, quote(&reply.body));
        return match reply.status {
            StatusCode::TOO_MANY_REQUESTS => rate_limited(error_text, reply),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                ProviderError::Unauthorized(error_text)
            }
            _ => kind.unsettled(error_text),
        };
    };
    let suggestion = error.suggestion.map(|text| format!(" {text}")).unwrap_or_default();
    let error_text = quote(format!("{}: {}{suggestion}", error.code, error.message).as_bytes());
    if reply.status == StatusCode::TOO_MANY_REQUESTS {
        return rate_limited(error_text, reply);
    }
    match error.code.as_str() {
        "instance-operations/launch/insufficient-capacity" => ProviderError::Capacity(error_text),
        "global/quota-exceeded" => ProviderError::Quota(error_text),
        "global/invalid-api-key"
        | "global/account-inactive"
        | "global/invalid-address"
        | "global/forbidden" => ProviderError::Unauthorized(error_text),
        // Lambda uses `provider/...` codes when a data center did not respond, so the machine may
        // exist.
        code if reply.status.is_server_error() || code.starts_with("provider/") => {
            kind.unsettled(error_text)
        }
        _ if is_rejection(reply.status) && kind == Kind::Change => {
            ProviderError::Invalid(error_text)
        }
        _ => kind.unsettled(error_text),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lambda_error_codes_map_to_provider_errors() {
        let table = [
            (400, "instance-operations/launch/insufficient-capacity", "no capacity"),
            (400, "global/quota-exceeded", "quota exceeded"),
            (400, "global/invalid-parameters", "invalid request"),
            (404, "global/object-does-not-exist", "invalid request"),
            (401, "global/invalid-api-key", "refused"),
            (403, "global/forbidden", "refused"),
            (403, "global/account-inactive", "refused"),
            (400, "provider/internal-unavailable", "the request may or may not have taken effect"),
            (500, "global/internal-error", "the request may or may not have taken effect"),
            (429, "global/rate-limited", "rate limited"),
        ];
        for (status, code, expected) in table {
            let body = format!(r#"{{"error":{{"code":"{code}","message":"m","suggestion":"s"}}}}"#);
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                retry_after: None,
                location: None,
                date_ms: None,
                body: body.into_bytes(),
            };
            let error_text = refused(Kind::Change, &reply).to_string();
            assert!(error_text.starts_with(expected), "{status} {code}: {error_text}");
        }
    }
}
