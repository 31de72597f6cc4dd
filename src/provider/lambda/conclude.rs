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

/// What an answer that is not the wished one means. Source: the error schemas of the API's description.
pub(super) fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let Ok(ErrorBody { error }) = serde_json::from_slice(&reply.body) else {
        let said = format!("{}: {}", reply.status, quote(&reply.body));
        return match reply.status {
            StatusCode::TOO_MANY_REQUESTS => rate_limited(said, reply),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => ProviderError::Unauthorized(said),
            _ => kind.unsettled(said),
        };
    };
    let suggestion = error.suggestion.map(|text| format!(" {text}")).unwrap_or_default();
    let said = quote(format!("{}: {}{suggestion}", error.code, error.message).as_bytes());
    if reply.status == StatusCode::TOO_MANY_REQUESTS {
        return rate_limited(said, reply);
    }
    match error.code.as_str() {
        "instance-operations/launch/insufficient-capacity" => ProviderError::Capacity(said),
        "global/quota-exceeded" => ProviderError::Quota(said),
        "global/invalid-api-key" | "global/account-inactive" | "global/invalid-address" => {
            ProviderError::Unauthorized(said)
        }
        // Its words for a data centre that did not answer: `provider/...`. The machine may be there.
        code if reply.status.is_server_error() || code.starts_with("provider/") => {
            kind.unsettled(said)
        }
        _ if is_rejection(reply.status) && kind == Kind::Change => ProviderError::Invalid(said),
        _ => kind.unsettled(said),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without it an order could be given up that had bought a machine, or one be asked for ever that no key will ever buy.
    #[test]
    fn errors_mean_what_the_api_says() {
        let table = [
            (400, "instance-operations/launch/insufficient-capacity", "no capacity"),
            (400, "global/quota-exceeded", "quota exceeded"),
            (400, "global/invalid-parameters", "invalid order"),
            (404, "global/object-does-not-exist", "invalid order"),
            (401, "global/invalid-api-key", "refused"),
            (403, "global/account-inactive", "refused"),
            (400, "provider/internal-unavailable", "unknown whether it took effect"),
            (500, "global/internal-error", "unknown whether it took effect"),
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
            let said = refused(Kind::Change, &reply).to_string();
            assert!(said.starts_with(expected), "{status} {code}: {said}");
        }
    }
}
