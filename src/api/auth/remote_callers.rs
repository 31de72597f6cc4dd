//! Refuses the callers on other machines while the replica cannot serve them safely.

use std::sync::Arc;

use axum::{
    Router,
    extract::{Request, State},
    middleware::{Next, from_fn_with_state},
    response::Response,
};
use http::request::Parts;
use navarch_connect::listener::ClientAddress;
use tonic::Status;

use super::authorizer::TokenAuthorizer;

/// The headers with which a reverse proxy names its client: that of RFC 7239, and its forerunners.
const PROXY_HEADERS: [&str; 3] = ["forwarded", "x-forwarded-for", "x-real-ip"];

/// Why a replica serves only its own machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LocalOnly {
    /// It has no tokens, so every caller would be an admin.
    NoTokens,
    /// It has no TLS, so its tokens would cross the network unencrypted.
    NoTls,
}

impl LocalOnly {
    /// Returns the cause.
    pub fn cause(self) -> &'static str {
        match self {
            Self::NoTokens => "it requires no token",
            Self::NoTls => "its tokens would cross the network unencrypted",
        }
    }

    /// Returns the settings with which the replica serves other machines.
    pub fn remedy(self) -> &'static str {
        match self {
            Self::NoTokens => {
                "give it NAVARCH_AUTH_TOKEN and server.tls (`navarch init` creates both), or set \
                 NAVARCH_REQUIRE_TOKEN=false to make every caller an admin"
            }
            Self::NoTls => {
                "set server.tls (`navarch tls init` creates certificates), or set \
                 NAVARCH_ALLOW_PLAINTEXT_CLIENTS=true"
            }
        }
    }

    /// Fails unless the request comes from this machine.
    pub(super) fn check(self, parts: &Parts) -> Result<(), Status> {
        let client = parts.extensions.get::<ClientAddress>();
        let is_loopback = client.is_some_and(|address| address.0.to_canonical().is_loopback());
        // A proxy on this machine may provide TLS, but it does not make its clients admins.
        let is_proxied = self == Self::NoTokens
            && PROXY_HEADERS.iter().any(|name| parts.headers.contains_key(*name));
        if is_loopback && !is_proxied {
            return Ok(());
        }
        Err(Status::permission_denied(format!(
            "this replica accepts only direct calls on a loopback address, because {}; {}",
            self.cause(),
            self.remedy()
        )))
    }
}

/// Limits plain HTTP `routes` to the machines that may call the API.
pub fn for_api_callers(routes: Router, gate: Arc<TokenAuthorizer>) -> Router {
    routes.route_layer(from_fn_with_state(gate, admit))
}

async fn admit(State(gate): State<Arc<TokenAuthorizer>>, request: Request, next: Next) -> Response {
    let (parts, body) = request.into_parts();
    match gate.check_machine(&parts) {
        Ok(()) => next.run(Request::from_parts(parts, body)).await,
        Err(status) => navarch_connect::refusal(status),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_callers_are_local_and_a_proxy_does_not_replace_tokens() {
        let admits = |limit: LocalOnly, from: &str, header: &str| {
            let request = http::Request::builder().header(header, "192.0.2.9");
            let request = request.extension(ClientAddress(from.parse().unwrap()));
            limit.check(&request.body(()).unwrap().into_parts().0).is_ok()
        };
        for limit in [LocalOnly::NoTokens, LocalOnly::NoTls] {
            for from in ["127.0.0.1", "127.0.0.9", "::1", "::ffff:127.0.0.1"] {
                assert!(admits(limit, from, "host"), "{from}");
            }
            for from in ["192.0.2.2", "fe80::1", "::ffff:10.0.0.1"] {
                assert!(!admits(limit, from, "host"), "{from}");
            }
        }
        for header in PROXY_HEADERS {
            assert!(!admits(LocalOnly::NoTokens, "127.0.0.1", header));
            assert!(admits(LocalOnly::NoTls, "127.0.0.1", header));
        }
    }
}
