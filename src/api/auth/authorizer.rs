use std::{net::IpAddr, sync::Arc, time::Duration};

use axum::response::Response;
use http::{HeaderMap, HeaderValue, header, request::Parts, uri::Authority};
use navarch_connect::{Gate, listener::ClientAddress};
use navarch_fleet::{FleetState, LogTime, role_word};
use navarch_provider::join_key::{JoinKey, PROOF_PREFIX};
use secrecy::{ExposeSecret as _, SecretString};
use subtle::ConstantTimeEq as _;
use tonic::{Code, Status};

use super::principal::{NODE_PREFIX, Principal, TOKEN_PREFIX};
use crate::{
    call::{Api, CallContext, Consistency},
    dispatch::routes,
    other_replicas::OwnNames,
};

/// A call without a deadline of its own gets this one.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// Longest request id that is taken, in bytes.
const LONGEST_REQUEST_ID: usize = 128;
const REQUEST_ID: &str = "navarch-request-id";
const CONSISTENCY: &str = "navarch-consistency";

/// The secrets that admit callers.
#[derive(Clone, Debug, Default)]
pub struct Tokens {
    /// Admits everything; absent: everybody is an operator.
    pub operator: Option<SecretString>,
    /// Admits the node calls only.
    pub agent: Option<SecretString>,
}

/// Admits calls by their heads: token, then what the token may call; then notes deadline, request id and
/// consistency for whoever carries the call out.
pub struct TokenGate {
    pub(crate) tokens: Tokens,
    /// Those before the last change, which admit as well.
    pub(crate) old: Tokens,
    /// Of whoever can read the data directory, and this replica's name.
    pub(crate) local: Option<(SecretString, String)>,
    /// By which machines prove that they were bought for this group.
    join_key: Option<JoinKey>,
    pub(crate) api: Arc<Api>,
    own_names: OwnNames,
    /// Nobody is admitted without a token.
    required: bool,
    /// Hosts by which a browser may call without one.
    site_names: Vec<String>,
    /// Under which sessions of browsers are made where the group has no key of its own: they end with this process.
    own_key: [u8; 32],
}

impl TokenGate {
    /// A gate that admits bearers of `tokens`.
    pub fn new(api: Arc<Api>, tokens: Tokens) -> Self {
        Self {
            tokens,
            old: Tokens::default(),
            local: None,
            join_key: None,
            api,
            own_names: OwnNames::default(),
            required: false,
            site_names: Vec::new(),
            own_key: rand::random(),
        }
    }

    /// The same, which admits nobody without a token, if `required` says so.
    #[must_use]
    pub fn requiring_tokens(self, required: bool) -> Self {
        Self { required, ..self }
    }

    /// With the addresses by whose hosts browsers may call without a token.
    #[must_use]
    pub fn called(self, addresses: &[&str]) -> Self {
        let hosts = addresses.iter().filter_map(|address| host_of(address));
        Self { site_names: hosts.collect(), ..self }
    }

    /// Whether whoever reaches the port is an admin.
    pub fn is_open(&self) -> bool {
        self.tokens.operator.is_none() && !self.required
    }

    /// The same, which admits bearers of `old` as well: a change of the tokens then refuses nobody.
    #[must_use]
    pub fn admitting_also(self, old: Tokens) -> Self {
        Self { old, ..self }
    }

    /// The same, which admits the bearer of `secret` to everything, as whoever can read the directory of `replica`.
    #[must_use]
    pub fn with_local_admin(self, secret: SecretString, replica: String) -> Self {
        Self { local: Some((secret, replica)), ..self }
    }

    /// The same, which admits machines that `key` proves to be bought.
    #[must_use]
    #[doc(hidden)]
    pub fn with_join_key(self, key: Option<JoinKey>) -> Self {
        Self { join_key: key, ..self }
    }

    /// Under what sessions of browsers are made: the same on all replicas that share `cluster.join_key`.
    pub(crate) fn session_key(&self) -> [u8; 32] {
        self.join_key.as_ref().map_or(self.own_key, JoinKey::session_key)
    }

    /// With the names that lead to this replica alone: an agent that knows no other one is told of in the status.
    #[must_use]
    pub fn named(self, own_names: OwnNames) -> Self {
        Self { own_names, ..self }
    }

    fn context(&self, headers: &HeaderMap, principal: Principal) -> Result<CallContext, Status> {
        // Connect clients have a header of their own for it: `dispatcher` reads the gRPC form that both end in.
        let deadline = self.api.clock().now() + DEFAULT_TIMEOUT;
        let given = headers.get(REQUEST_ID);
        let request_id = match given {
            Some(value) => accept_request_id(value)?,
            None => self.api.new_id().into(),
        };
        // A client that names its request may have sent it before, here or elsewhere.
        let may_be_retry = given.is_some();
        let consistency = match headers.get(CONSISTENCY).map(HeaderValue::as_bytes) {
            None | Some(b"linearizable") => Consistency::Linearizable,
            Some(b"stale") => Consistency::Stale,
            Some(other) => {
                return Err(Status::invalid_argument(format!(
                    "{CONSISTENCY}: {:?} is neither `linearizable` nor `stale`",
                    String::from_utf8_lossy(other)
                )));
            }
        };
        Ok(CallContext {
            principal,
            origin: None,
            request_id,
            deadline,
            consistency,
            may_be_retry,
            knows_one_replica: false,
        })
    }
}

impl Gate for TokenGate {
    fn admit(&self, parts: &mut Parts) -> Result<(), Status> {
        let admitted = self.admit_call(parts);
        if let Err(status) = &admitted {
            self.api.calls.refused(parts.uri.path(), status.code());
            self.note_refusal(parts, status);
        }
        admitted
    }

    fn delay(&self, parts: &Parts, status: &Status) -> Duration {
        match parts.extensions.get::<ClientAddress>() {
            Some(from) if is_unknown_token(status) => {
                self.api.strangers.delay(from.0, self.api.clock().now())
            }
            _ => Duration::ZERO,
        }
    }
}

impl TokenGate {
    fn admit_call(&self, parts: &mut Parts) -> Result<(), Status> {
        let path = parts.uri.path();
        // Reflection and health are not in the table: any token admits them.
        if routes::find(path).is_none() {
            return self.principal(&parts.headers).map(drop);
        }
        let mut context = self.admit_headers(path, &parts.headers)?;
        context.knows_one_replica = self.own_names.are_all_that(parts);
        context.origin = parts.extensions.get::<ClientAddress>().map(|address| address.0);
        parts.extensions.insert(context);
        Ok(())
    }

    /// Admits a call of the method at `path`, however it came in.
    pub(crate) fn admit_headers(
        &self,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<CallContext, Status> {
        let principal = self.principal(headers)?;
        if !routes::find(path).is_some_and(|route| route.admits(&principal)) {
            return Err(Status::permission_denied(match principal.role() {
                Some(role) => format!(
                    "{} is {}, which does not admit {path}; an admin can give you another role",
                    principal.name(),
                    role_word(role)
                ),
                None => {
                    format!("{} may not call {path}, which is not for agents", principal.name())
                }
            }));
        }
        self.context(headers, principal)
    }

    /// Whoever the bearer token names.
    pub(crate) fn principal(&self, headers: &HeaderMap) -> Result<Principal, Status> {
        let presented = headers.get(header::AUTHORIZATION).and_then(bearer);
        if let Some(shared) = presented.and_then(|token| self.shared(token)) {
            return Ok(shared);
        }
        let named = presented.and_then(|token| std::str::from_utf8(token).ok());
        if let Some(node) = named.filter(|token| token.starts_with(NODE_PREFIX)) {
            return self.look_up(|fleet| Principal::node(node, fleet));
        }
        if let Some(proof) = named.filter(|token| token.starts_with(PROOF_PREFIX)) {
            return Principal::machine(proof, self.join_key.as_ref());
        }
        let Some(named) = named.filter(|token| token.starts_with(TOKEN_PREFIX)) else {
            if self.required && self.tokens.operator.is_none() {
                return Err(Status::unauthenticated(
                    "this replica answers nobody without a token of its group; set NAVARCH_TOKEN_FILE, or send \
                     `authorization: Bearer <token>`",
                ));
            }
            if self.is_open() {
                self.check_site(headers)?;
            }
            return self.tokens.admit(headers);
        };
        if let Some((secret, replica)) = &self.local
            && same(secret, named.as_bytes())
        {
            return Ok(Principal::local(replica));
        }
        let now = LogTime::from_ms(self.api.store.log_time_ms());
        self.look_up(|fleet| Principal::named(named, fleet, now))
    }

    /// A replica with no state, or with old state, cannot tell a wrong secret from a new one. Its caller must try another replica.
    fn look_up(
        &self,
        find: impl FnOnce(&FleetState) -> Result<Principal, Status>,
    ) -> Result<Principal, Status> {
        let fleet = self.api.store.view().fleet;
        find(&fleet).map_err(|refusal| {
            if fleet.log_time_ms() > 0 && !self.api.replica().is_cut_off() {
                return refusal;
            }
            Status::unavailable(format!(
                "this replica may lack its group's latest state, so it cannot check the token; call another replica (here: {})",
                refusal.message()
            ))
        })
    }

    /// A page of a stranger can have its own name point here, and then call from the browser of whoever looks at it as if it were
    /// ours. So browsers, which say that they are, may call by an address, as `localhost`, and by names that we have. Over HTTP/2, which
    /// has no `Host`, they check a certificate.
    pub(crate) fn check_site(&self, headers: &HeaderMap) -> Result<(), Status> {
        let agent = headers.get(header::USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
        let is_browser = headers.contains_key(header::ORIGIN) || agent.starts_with(b"Mozilla/");
        let host = headers.get(header::HOST).and_then(|host| host.to_str().ok()).and_then(host_of);
        let Some(host) = host.filter(|_| is_browser) else { return Ok(()) };
        let is_address = host.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
        if is_address || host == "localhost" || self.site_names.contains(&host) {
            return Ok(());
        }
        Err(Status::permission_denied(format!(
            "a browser calls this replica as {host:?}, which is no name of its own, and no token is set; call it by its address, \
             set server.external_address, or set a token"
        )))
    }

    /// The answer to a refusal of this gate on a plain HTTP route. An unknown token is counted and delayed, as in a call.
    pub(crate) async fn refuse(&self, parts: &Parts, status: Status) -> Response {
        self.note_refusal(parts, &status);
        self.api.clock().sleep(self.delay(parts, &status)).await;
        navarch_connect::refusal(status)
    }

    fn note_refusal(&self, parts: &Parts, status: &Status) {
        if is_unknown_token(status) {
            let from = parts.extensions.get::<ClientAddress>();
            self.api.refusals.note(from.map(|address| address.0));
        }
    }

    /// Admits whoever has any token of this group.
    pub(crate) fn admit_any(&self, headers: &HeaderMap) -> Result<(), Status> {
        self.principal(headers).map(drop)
    }

    /// Admits whoever may read all of the fleet.
    pub(crate) fn admit_reader(&self, headers: &HeaderMap) -> Result<(), Status> {
        let principal = self.principal(headers)?;
        match principal.role() {
            Some(_) if principal.scope().is_all() => Ok(()),
            _ => Err(Status::permission_denied(format!(
                "{} may not read the whole fleet",
                principal.name()
            ))),
        }
    }

    /// Whoever has a token that all operators, or all agents, share.
    fn shared(&self, presented: &[u8]) -> Option<Principal> {
        let is = |secret: &Option<SecretString>| {
            secret.as_ref().is_some_and(|secret| same(secret, presented))
        };
        if is(&self.tokens.operator) || is(&self.old.operator) {
            return Some(Principal::Operator);
        }
        (is(&self.tokens.agent) || is(&self.old.agent)).then_some(Principal::Agent)
    }
}

impl Tokens {
    fn admit(&self, headers: &HeaderMap) -> Result<Principal, Status> {
        let Some(operator) = &self.operator else {
            return Ok(Principal::Operator);
        };
        let Some(presented) = headers.get(header::AUTHORIZATION).and_then(bearer) else {
            return Err(Status::unauthenticated(
                "no bearer token; send `authorization: Bearer <token>` (NAVARCH_AUTH_TOKEN)",
            ));
        };
        if same(operator, presented) {
            return Ok(Principal::Operator);
        }
        if self.agent.as_ref().is_some_and(|agent| same(agent, presented)) {
            return Ok(Principal::Agent);
        }
        Err(Status::unauthenticated(
            "the bearer token is not this cluster's; check NAVARCH_AUTH_TOKEN",
        ))
    }
}

/// The gate answers `unavailable` only to a token that a replica with old state does not know.
fn is_unknown_token(refusal: &Status) -> bool {
    matches!(refusal.code(), Code::Unauthenticated | Code::Unavailable)
}

/// Of `host:port` or a URL, in lower case.
fn host_of(address: &str) -> Option<String> {
    let address = address.split_once("://").map_or(address, |(_, rest)| rest);
    let authority: Authority = address.trim_end_matches('/').parse().ok()?;
    Some(authority.host().to_lowercase())
}

fn bearer(value: &HeaderValue) -> Option<&[u8]> {
    let (scheme, token) = value.as_bytes().split_at_checked(7)?;
    scheme.eq_ignore_ascii_case(b"bearer ").then_some(token)
}

fn same(secret: &SecretString, presented: &[u8]) -> bool {
    secret.expose_secret().as_bytes().ct_eq(presented).into()
}

fn accept_request_id(value: &HeaderValue) -> Result<Arc<str>, Status> {
    match value.to_str() {
        Ok(id) if !id.is_empty() && id.len() <= LONGEST_REQUEST_ID => Ok(id.into()),
        _ => Err(Status::invalid_argument(format!(
            "{REQUEST_ID} must be 1 to {LONGEST_REQUEST_ID} printable ASCII characters"
        ))),
    }
}

#[cfg(test)]
#[path = "authorizer_test.rs"]
mod tests;
