use navarch_outbound::Reply;
use reqwest::StatusCode;
use serde::Deserialize;

use crate::{
    ProviderError,
    call_kind::{Kind, is_rejection, quote, rate_limited},
};

/// The body of a Kubernetes error response. Source: "Status v1 meta", Kubernetes API reference.
#[derive(Deserialize)]
struct Status {
    message: String,
}

/// Converts a Kubernetes error response to a provider error.
pub(super) fn refused(kind: Kind, reply: &Reply) -> ProviderError {
    let status: Option<Status> = serde_json::from_slice(&reply.body).ok();
    let message =
        status.map_or_else(|| quote(&reply.body), |status| quote(status.message.as_bytes()));
    let message = format!("{}: {message}", reply.status);
    match reply.status {
        // "exceeded quota" is the wording of Kubernetes' `ResourceQuota` admission plugin.
        StatusCode::FORBIDDEN if message.contains("exceeded quota") => {
            ProviderError::Quota(message)
        }
        StatusCode::BAD_REQUEST | StatusCode::UNPROCESSABLE_ENTITY => {
            ProviderError::Invalid(message)
        }
        StatusCode::TOO_MANY_REQUESTS => rate_limited(message, reply),
        // Status 410 means that a slow listing's continue token has expired.
        StatusCode::GONE => kind.unsettled(message),
        status if is_rejection(status) => ProviderError::Unauthorized(message),
        _ => kind.unsettled(message),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn kubernetes_errors_map_to_provider_errors() {
        let table = [
            (
                403,
                "pods \"i-1\" is forbidden: exceeded quota: gpus, requested: requests.nvidia.com/gpu=8",
                "quota exceeded",
            ),
            (403, "pods is forbidden: User \"x\" cannot create resource \"pods\"", "refused"),
            (401, "Unauthorized", "refused"),
            (404, "namespaces \"gpus\" not found", "refused"),
            (422, "Pod \"i-1\" is invalid", "invalid request"),
            (429, "too many requests", "rate limited"),
            (500, "etcdserver: request timed out", "the request may or may not have taken effect"),
        ];
        for (status, message, expected) in table {
            let body = serde_json::json!({ "kind": "Status", "message": message }).to_string();
            let reply = Reply {
                status: StatusCode::from_u16(status).unwrap(),
                retry_after: None,
                location: None,
                date_ms: None,
                body: body.into_bytes(),
            };
            let error = refused(Kind::Change, &reply).to_string();
            assert!(error.starts_with(expected) && error.contains(message), "{error}");
        }
    }
}
