use std::time::Duration;

use http::{HeaderMap, HeaderName, HeaderValue, Method, Request, Uri, Version, header, uri};
use navarch_host::{ClientKind, Clock};
use secrecy::{ExposeSecret, SecretString};

use super::{ClientError, address::Address};

const REQUEST_ID: HeaderName = HeaderName::from_static("navarch-request-id");
const CONSISTENCY: HeaderName = HeaderName::from_static("navarch-consistency");
const SERVERS: HeaderName = HeaderName::from_static("navarch-servers");
const GRPC_TIMEOUT: HeaderName = HeaderName::from_static("grpc-timeout");
const APPLIED_INDEX: &str = "navarch-applied-index";
const LEADER: &str = "navarch-leader";

const USER_AGENT: &str = concat!("navarch/", env!("CARGO_PKG_VERSION"));

/// Maximum `grpc-timeout` value in milliseconds. The header allows at most 8 digits.
const MAX_TIMEOUT_MS: u128 = 99_999_999;

/// Returns the `authorization` header value for `token`.
pub(super) fn bearer(token: &SecretString) -> Result<HeaderValue, ClientError> {
    let text = format!("Bearer {}", token.expose_secret());
    let mut value = HeaderValue::try_from(text).map_err(|_| ClientError::BadToken)?;
    value.set_sensitive(true);
    Ok(value)
}

/// Generates a request ID: a version 7 UUID with a timestamp from `clock`.
pub(super) fn mint_request_id(clock: &Clock) -> String {
    let random: [u8; 10] = rand::random();
    uuid::Builder::from_unix_timestamp_millis(clock.wall_ms(), &random).into_uuid().to_string()
}

/// The metadata headers of one request attempt.
pub(super) struct Metadata<'a> {
    pub(super) authorization: Option<&'a HeaderValue>,
    pub(super) request_id: Option<&'a HeaderValue>,
    pub(super) restored: Option<HeaderValue>,
    pub(super) kind: ClientKind,
    pub(super) stale: bool,
    pub(super) timeout: Option<Duration>,
    /// Number of replicas that the client is configured with.
    pub(super) servers: usize,
}

/// Builds the HTTP request headers for calling `path` at `address`.
pub(super) fn request(address: &Address, path: &'static str, metadata: &Metadata) -> Request<()> {
    let mut parts = uri::Parts::default();
    parts.scheme = Some(if address.tls { uri::Scheme::HTTPS } else { uri::Scheme::HTTP });
    parts.authority = Some(address.authority.clone());
    parts.path_and_query = Some(uri::PathAndQuery::from_static(path));
    let mut request = Request::new(());
    *request.method_mut() = Method::POST;
    *request.version_mut() = Version::HTTP_2;
    // Building the URI cannot fail, because all of its parts are set.
    *request.uri_mut() = Uri::from_parts(parts).unwrap_or_default();
    let headers = request.headers_mut();
    headers.reserve(8);
    headers.insert(header::TE, HeaderValue::from_static("trailers"));
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static("application/grpc"));
    headers.insert(header::USER_AGENT, HeaderValue::from_static(USER_AGENT));
    headers.insert(SERVERS, metadata.servers.into());
    if let Some(authorization) = metadata.authorization {
        headers.insert(header::AUTHORIZATION, authorization.clone());
    }
    if let Some(id) = metadata.request_id {
        headers.insert(REQUEST_ID, unindexed(id.clone()));
    }
    if let Some(restored) = &metadata.restored {
        headers.insert(navarch_proto::lineage::HEADER, restored.clone());
    }
    if metadata.kind == ClientKind::NewAgent {
        headers.insert(ClientKind::NEW_AGENT_HEADER, unindexed(HeaderValue::from_static("1")));
    }
    if metadata.stale {
        headers.insert(CONSISTENCY, HeaderValue::from_static("stale"));
    }
    if let Some(value) = metadata.timeout.and_then(grpc_timeout) {
        headers.insert(GRPC_TIMEOUT, unindexed(value));
    }
    request
}

/// Excludes a rarely repeated header value from the replica's HPACK compression table (RFC 7541,
/// section 6.2.3).
fn unindexed(mut value: HeaderValue) -> HeaderValue {
    value.set_sensitive(true);
    value
}

/// Formats a `grpc-timeout` value in milliseconds, or in seconds if that would take more than 8
/// digits.
fn grpc_timeout(timeout: Duration) -> Option<HeaderValue> {
    let ms = timeout.as_millis();
    let text = if ms <= MAX_TIMEOUT_MS {
        format!("{}m", ms.max(1))
    } else {
        format!("{}S", timeout.as_secs().min(99_999_999))
    };
    HeaderValue::try_from(text).ok()
}

/// Parses the `navarch-applied-index` response header.
pub(super) fn applied_index(headers: &HeaderMap) -> Option<u64> {
    headers.get(APPLIED_INDEX)?.to_str().ok()?.parse().ok()
}

/// Returns the `navarch-leader` response header, unless it is empty.
pub(super) fn leader(headers: &HeaderMap) -> Option<&str> {
    headers.get(LEADER)?.to_str().ok().filter(|leader| !leader.is_empty())
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;

    #[test]
    fn grpc_timeout_header_has_at_most_eight_digits() {
        for (timeout, text) in [
            (Duration::ZERO, "1m"),
            (Duration::from_millis(1_500), "1500m"),
            (Duration::from_secs(200_000), "200000S"),
            (Duration::MAX, "99999999S"),
        ] {
            assert_eq!(grpc_timeout(timeout).unwrap(), text);
        }
    }

    #[test]
    fn request_ids_are_unique_and_use_the_injected_clock() {
        let clock = Clock::fake(FakeClock::new(0x0123_4567_89ab));
        let id = mint_request_id(&clock);
        assert!(id.starts_with("01234567-89ab-7"), "{id}");
        assert_ne!(id, mint_request_id(&clock));
    }
}
