//! Who looks at a page: the cookie proves that its browser had a token, and is none.
//!
//! It is a keyed hash of the token's public name and a time, under a key that only the replicas have and the hash of the token. So it
//! ends with the token, with a change of its secret, and by itself; what a backup holds does not make one.

use axum::http::{HeaderMap, HeaderValue, Uri, header};
use navarch_fleet::LogTime;
use secrecy::{ExposeSecret as _, SecretString};
use subtle::ConstantTimeEq as _;
use tonic::Status;

use crate::auth::{
    authorizer::TokenGate,
    principal::{Principal, TOKEN_PREFIX},
};

/// How long somebody stays signed in.
const LASTS_MS: u64 = 12 * 3_600_000;
/// Browsers take the first one from encrypted pages alone, and only from the host itself.
const SECURE: &str = "__Host-navarch";
const PLAIN: &str = "navarch-session";
const CONTEXT: &str = "navarch 2026-12-24 session of a browser";

/// Whoever a request comes from.
pub(super) fn admit(gate: &TokenGate, headers: &HeaderMap) -> Result<Principal, Status> {
    let now = LogTime::from_ms(gate.api.store.log_time_ms());
    if let Some(session) = cookie(headers)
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

/// The cookie for whoever has `token`.
pub(super) fn open(gate: &TokenGate, token: &str, is_secure: bool) -> Result<HeaderValue, Status> {
    let mut headers = HeaderMap::new();
    let bearer = HeaderValue::from_str(&format!("Bearer {}", token.trim()));
    headers.insert(
        header::AUTHORIZATION,
        bearer.map_err(|_| Status::unauthenticated("that is no token"))?,
    );
    let principal = gate.principal(&headers)?;
    if principal.role().is_none() {
        return Err(Status::permission_denied(
            "that token is for machines; sign in with one of a person",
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
    let until = gate.api.store.log_time_ms() + LASTS_MS;
    let proof = proof(gate, (&who, until), blake3::hash(secret.as_bytes()).as_bytes());
    let (name, secure) = if is_secure { (SECURE, "; Secure") } else { (PLAIN, "") };
    let age_s = LASTS_MS / 1_000;
    let cookie = format!(
        "{name}={who}.{until}.{proof}; Path=/; HttpOnly; SameSite=Lax; Max-Age={age_s}{secure}"
    );
    HeaderValue::from_str(&cookie).map_err(|_| Status::internal("the cookie is no header"))
}

/// What makes browsers forget it.
pub(super) fn closed() -> [HeaderValue; 2] {
    const GONE: &str = "__Host-navarch=; Path=/; HttpOnly; SameSite=Lax; Max-Age=0; Secure";
    const GONE_PLAIN: &str = "navarch-session=; Path=/; HttpOnly; SameSite=Lax; Max-Age=0";
    [HeaderValue::from_static(GONE), HeaderValue::from_static(GONE_PLAIN)]
}

fn cookie(headers: &HeaderMap) -> Option<&str> {
    let cookies = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs =
        cookies.flat_map(|value| value.split(';')).filter_map(|one| one.trim().split_once('='));
    let pairs: Vec<_> = pairs.collect();
    let named =
        |wanted: &str| pairs.iter().find(|(name, _)| *name == wanted).map(|(_, value)| *value);
    // Another host of the same domain could set the plain one.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).unwrap_or_default();
    named(SECURE).or_else(|| named(PLAIN).filter(|_| is_of_this_machine(&format!("http://{host}"))))
}

/// Whether a page's address is of the machine that the browser runs on.
pub(super) fn is_of_this_machine(origin: &str) -> bool {
    let host = origin.parse::<Uri>().ok().and_then(|uri| uri.host().map(ToOwned::to_owned));
    let host = host.unwrap_or_default();
    let address = host.trim_matches(['[', ']']).parse::<std::net::IpAddr>();
    host == "localhost" || address.is_ok_and(|one| one.is_loopback())
}

fn principal(gate: &TokenGate, session: &str, now: LogTime) -> Option<Principal> {
    let (who, rest) = session.split_once('.')?;
    let (until, given) = rest.split_once('.')?;
    let until = until.parse().ok().filter(|until| *until > now.as_ms())?;
    let is_of = |hash: &[u8; 32]| {
        bool::from(proof(gate, (who, until), hash).as_bytes().ct_eq(given.as_bytes()))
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

fn proof(gate: &TokenGate, (who, until): (&str, u64), hash: &[u8; 32]) -> String {
    let mut material = gate.session_key().to_vec();
    material.extend_from_slice(hash);
    let key = blake3::derive_key(CONTEXT, &material);
    blake3::keyed_hash(&key, format!("{who}.{until}").as_bytes()).to_hex().to_string()
}
