//! Session cookies for the web UI. A cookie proves that the browser signed in with a token, but
//! does not contain the token.
//!
//! The cookie is a MAC of the token's id and an expiry time. Its key is derived from the token's
//! hash and a key that only the replicas have. A session therefore ends when it expires or when the
//! token is revoked or rotated, and a backup is not enough to forge a cookie.

use axum::http::{HeaderMap, HeaderValue, Uri, header};
use navarch_fleet::LogTime;
use secrecy::{ExposeSecret as _, SecretString};
use subtle::ConstantTimeEq as _;
use tonic::Status;

use crate::auth::{
    authorizer::TokenAuthorizer,
    principal::{Principal, TOKEN_PREFIX},
};

/// The lifetime of a session.
const SESSION_MS: u64 = 12 * 3_600_000;
/// The cookie name for HTTPS. Browsers accept a `__Host-` cookie only over HTTPS and only from the
/// exact host.
const SECURE: &str = "__Host-navarch";
const PLAIN: &str = "navarch-session";
const CONTEXT: &str = "navarch 2026-12-24 session of a browser";

/// Authenticates a web UI request by its session cookie. No cookie is needed if authentication is
/// disabled.
pub(super) fn admit(gate: &TokenAuthorizer, headers: &HeaderMap) -> Result<Principal, Status> {
    let now = gate.api.store.log_time();
    if let Some(session) = cookie(headers, SECURE, PLAIN)
        && let Some(principal) = principal(gate, session, now)
    {
        return Ok(principal);
    }
    if gate.is_open() {
        gate.check_site(headers)?;
        return Ok(Principal::Operator);
    }
    Err(Status::unauthenticated("sign in first"))
}

/// Validates `token` and returns the `Set-Cookie` value for a new session.
pub(super) fn open(
    gate: &TokenAuthorizer,
    token: &str,
    is_secure: bool,
) -> Result<HeaderValue, Status> {
    let mut headers = HeaderMap::new();
    let bearer = HeaderValue::from_str(&format!("Bearer {}", token.trim()));
    headers.insert(
        header::AUTHORIZATION,
        bearer.map_err(|_| Status::unauthenticated("the entered token is not valid"))?,
    );
    let principal = gate.principal(&headers)?;
    if principal.role().is_none() {
        return Err(Status::permission_denied(
            "the entered token is for agents; sign in with a viewer, operator or admin token",
        ));
    }
    let who = match &principal {
        Principal::Named(bearer) => bearer.token_id.to_string(),
        Principal::Local(_) => "local".to_owned(),
        _ => "operator".to_owned(),
    };
    let secret = match &principal {
        Principal::Named(_) => {
            token.trim().strip_prefix(TOKEN_PREFIX).and_then(|rest| rest.split_once('_'))
        }
        _ => None,
    };
    let secret = secret.map_or_else(|| token.trim(), |(_, secret)| secret);
    let until = gate.api.store.log_time_ms() + SESSION_MS;
    let signature = signature(gate, &who, until, blake3::hash(secret.as_bytes()).as_bytes());
    let (name, secure) = if is_secure { (SECURE, "; Secure") } else { (PLAIN, "") };
    let age_s = SESSION_MS / 1_000;
    let cookie = format!(
        "{name}={who}.{until}.{signature}; Path=/; HttpOnly; SameSite=Lax; Max-Age={age_s}{secure}"
    );
    HeaderValue::from_str(&cookie)
        .map_err(|_| Status::internal("the session cookie is not a valid header value"))
}

/// Returns the `Set-Cookie` values that delete the session cookies.
pub(super) fn closed() -> [HeaderValue; 2] {
    const GONE: &str = "__Host-navarch=; Path=/; HttpOnly; SameSite=Lax; Max-Age=0; Secure";
    const GONE_PLAIN: &str = "navarch-session=; Path=/; HttpOnly; SameSite=Lax; Max-Age=0";
    [HeaderValue::from_static(GONE), HeaderValue::from_static(GONE_PLAIN)]
}

/// Returns the value of the cookie named by `secure` or, on a loopback host only, by `plain`.
pub(super) fn cookie<'a>(headers: &'a HeaderMap, secure: &str, plain: &str) -> Option<&'a str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs =
        cookies.flat_map(|value| value.split(';')).filter_map(|one| one.trim().split_once('='));
    let pairs: Vec<_> = pairs.collect();
    let named =
        |wanted: &str| pairs.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
    // The cookie without the `__Host-` prefix is accepted only on loopback, because another host in
    // the same domain could set it.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    named(secure).or_else(|| named(plain).filter(|_| is_loopback_origin(&format!("http://{host}"))))
}

/// Returns whether `origin` is `localhost` or a loopback address.
pub(super) fn is_loopback_origin(origin: &str) -> bool {
    let host = origin.parse::<Uri>().ok().and_then(|uri| uri.host().map(ToOwned::to_owned));
    let host = host.unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|one| one.is_loopback())
}

fn principal(gate: &TokenAuthorizer, session: &str, now: LogTime) -> Option<Principal> {
    let (who, rest) = session.split_once('.')?;
    let (until, given) = rest.split_once('.')?;
    let until = until.parse().ok().filter(|until| *until > now.as_ms())?;
    let is_of = |hash: &[u8; 32]| {
        bool::from(signature(gate, who, until, hash).as_bytes().ct_eq(given.as_bytes()))
    };
    let is_of_secret =
        |secret: &SecretString| is_of(blake3::hash(secret.expose_secret().as_bytes()).as_bytes());
    match who {
        "operator" => {
            let known = [&gate.tokens.operator, &gate.old.operator];
            known.into_iter().flatten().any(is_of_secret).then_some(Principal::Operator)
        }
        "local" => {
            let (secret, replica) = gate.local.as_ref()?;
            is_of_secret(secret).then(|| Principal::local(replica))
        }
        id => {
            let fleet = gate.api.store.view().fleet;
            let token = fleet.token(id)?;
            let hash = token.hashes(now).find(|hash| is_of(hash)).copied()?;
            Some(Principal::bearer(token, Some(hash)))
        }
    }
}

fn signature(gate: &TokenAuthorizer, who: &str, until: u64, hash: &[u8; 32]) -> String {
    let mut material = gate.session_key().to_vec();
    material.extend_from_slice(hash);
    let key = blake3::derive_key(CONTEXT, &material);
    blake3::keyed_hash(&key, format!("{who}.{until}").as_bytes()).to_hex().to_string()
}
