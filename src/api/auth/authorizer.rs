use std::{net::IpAddr, sync::Arc, time::Duration};

use axum::response::Response;
use http::{HeaderMap, HeaderValue, header, request::Parts, uri::Authority};
use navarch_connect::{CallAuthorizer, listener::ClientAddress};
use navarch_fleet::{FleetState, role_word};
use navarch_provider::join_key::{JoinKey, PROOF_PREFIX};
use secrecy::{ExposeSecret as _, SecretString};
use subtle::ConstantTimeEq as _;
use tonic::{Code, Status};

use super::{
    principal::{NODE_PREFIX, Principal, TOKEN_PREFIX},
    remote_callers::LocalOnly,
};
use crate::{
    call::{Api, CallContext, Consistency},
    dispatch::routes,
    other_replicas::{ReplicaAddresses, address_count},
};

/// The timeout for calls that set no deadline.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(30);
/// The maximum length of a request id, in bytes.
const LONGEST_REQUEST_ID: usize = 128;
const REQUEST_ID: &str = "navarch-request-id";
const CONSISTENCY: &str = "navarch-consistency";

/// The shared bearer tokens that authenticate callers.
#[derive(Clone, Debug, Default)]
pub struct Tokens {
    /// The operator token, which may call every method. If absent, every caller is an operator.
    pub operator: Option<SecretString>,
    /// The agent token, which may call only the RPC methods that agents use.
    pub agent: Option<SecretString>,
}

/// Authenticates and authorizes calls from their headers, then records the deadline, request id and
/// consistency level for the handler.
pub struct TokenAuthorizer {
    pub(crate) tokens: Tokens,
    /// The shared tokens from before the last rotation, which are still accepted.
    pub(crate) old: Tokens,
    /// The local admin token from the data directory, and this replica's name.
    pub(crate) local: Option<(SecretString, String)>,
    /// Verifies the join credentials of instances that this group launched.
    join_key: Option<JoinKey>,
    pub(crate) api: Arc<Api>,
    replica_addresses: ReplicaAddresses,
    /// Whether every call must present a token.
    required: bool,
    /// Why other machines are refused, if they are.
    local_only: Option<LocalOnly>,
    /// Host names that a browser may use when authentication is disabled.
    site_names: Vec<String>,
    /// The key that signs browser sessions if the replica has no `cluster.join_key`. Such sessions
    /// expire when this process exits.
    fallback_session_key: [u8; 32],
}

impl TokenAuthorizer {
    /// Creates an authorizer that accepts `tokens`.
    pub fn new(api: Arc<Api>, tokens: Tokens) -> Self {
        Self {
            tokens,
            old: Tokens::default(),
            local: None,
            join_key: None,
            api,
            replica_addresses: ReplicaAddresses::default(),
            required: false,
            local_only: Some(LocalOnly::NoTokens),
            site_names: Vec::new(),
            fallback_session_key: rand::random(),
        }
    }

    /// Sets whether calls without a token are rejected.
    #[must_use]
    pub fn requiring_tokens(self, required: bool) -> Self {
        Self { required, ..self }
    }

    /// Sets whether other machines are refused, and why.
    #[must_use]
    pub fn with_local_only(self, local_only: Option<LocalOnly>) -> Self {
        Self { local_only, ..self }
    }

    /// Sets the addresses whose host names a browser may use when authentication is disabled.
    #[must_use]
    pub fn with_browser_hosts(self, addresses: &[&str]) -> Self {
        let hosts = addresses.iter().filter_map(|address| host_of(address));
        Self { site_names: hosts.collect(), ..self }
    }

    /// Returns whether authentication is disabled, which makes every admitted caller an admin.
    pub fn is_open(&self) -> bool {
        self.tokens.operator.is_none() && !self.required
    }

    /// Also accepts the tokens in `old`, so that rotating the shared tokens locks no client out.
    #[must_use]
    pub fn with_old_tokens(self, old: Tokens) -> Self {
        Self { old, ..self }
    }

    /// Accepts `secret` as the local admin token of `replica`, with full access.
    #[must_use]
    pub fn with_local_admin(self, secret: SecretString, replica: String) -> Self {
        Self { local: Some((secret, replica)), ..self }
    }

    /// Accepts join credentials that were derived from `key`.
    #[must_use]
    #[doc(hidden)]
    pub fn with_join_key(self, key: Option<JoinKey>) -> Self {
        Self { join_key: key, ..self }
    }

    /// Returns the key for browser sessions. Replicas that share `cluster.join_key` have the same
    /// key.
    pub(crate) fn session_key(&self) -> [u8; 32] {
        self.join_key.as_ref().map_or(self.fallback_session_key, JoinKey::session_key)
    }

    /// Sets the addresses that are unique to this replica, so that `navarch status` can warn about
    /// agents that know no other replica.
    #[must_use]
    pub fn with_replica_addresses(self, replica_addresses: ReplicaAddresses) -> Self {
        Self { replica_addresses, ..self }
    }

    fn context(&self, headers: &HeaderMap, principal: Principal) -> Result<CallContext, Status> {
        // The call starts with the default deadline. The dispatcher later applies the caller's
        // `grpc-timeout` header, to which Connect's timeout header is also converted.
        let deadline = self.api.clock().now() + DEFAULT_TIMEOUT;
        let given = headers.get(REQUEST_ID);
        let request_id = match given {
            Some(value) => accept_request_id(value)?,
            None => self.api.new_id().into(),
        };
        // A client that supplies a request id may have sent the request before, to any replica.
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
            address_count: address_count(headers),
            forwarded_by: None,
        })
    }
}

impl CallAuthorizer for TokenAuthorizer {
    fn admit(&self, parts: &mut Parts) -> Result<(), Status> {
        let admitted = self.admit_call(parts);
        if let Err(status) = &admitted {
            self.api.metrics.calls.refused(routes::method_name(parts.uri.path()), status.code());
            self.note_refusal(parts, status);
        }
        admitted
    }

    fn delay(&self, parts: &Parts, status: &Status) -> Duration {
        match parts.extensions.get::<ClientAddress>() {
            Some(from) if is_unknown_token(status) => {
                self.api.auth.failure_delay.delay(from.0, self.api.clock().now())
            }
            _ => Duration::ZERO,
        }
    }
}

impl TokenAuthorizer {
    /// Fails if the request comes from another machine, and this replica serves only its own.
    pub(crate) fn check_machine(&self, parts: &Parts) -> Result<(), Status> {
        let Some(local_only) = self.local_only else { return Ok(()) };
        let checked = local_only.check(parts);
        if checked.is_err()
            && is_agent_method(parts.uri.path())
            && self.api.store.view().fleet.node_count() > 0
        {
            // The silence of a refused agent says nothing about its machine.
            self.api.liveness.refused_connections().record_remote_agent();
        }
        checked
    }

    fn admit_call(&self, parts: &mut Parts) -> Result<(), Status> {
        self.check_machine(parts)?;
        let path = parts.uri.path();
        // The gRPC reflection and health services are not in Navarch's method table, and accept any
        // valid token.
        if routes::find(path).is_none() {
            return self.principal(&parts.headers).map(drop);
        }
        let mut context = self.admit_headers(path, &parts.headers)?;
        context.knows_one_replica = self.replica_addresses.is_only_known_replica(parts);
        context.origin = parts.extensions.get::<ClientAddress>().map(|address| address.0);
        parts.extensions.insert(context);
        Ok(())
    }

    /// Authenticates and authorizes a call to the method at `path`, over any transport.
    pub(crate) fn admit_headers(
        &self,
        path: &str,
        headers: &HeaderMap,
    ) -> Result<CallContext, Status> {
        let route = routes::find(path);
        let is_public = route.is_some_and(|route| route.is_public);
        let principal = if is_public { Principal::Anonymous } else { self.principal(headers)? };
        if !route.is_some_and(|route| route.admits(&principal)) {
            return Err(Status::permission_denied(match principal.role() {
                Some(role) => format!(
                    "{} has the role {}, which may not call {path}; ask an admin for a different \
                     role",
                    principal.name(),
                    role_word(role)
                ),
                None => format!(
                    "{} may not call {path}: an agent's credential does not allow this method",
                    principal.name()
                ),
            }));
        }
        self.context(headers, principal)
    }

    /// Returns the principal that the bearer token authenticates.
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
                    "this replica requires a token issued by its replica group; set \
                     NAVARCH_TOKEN_FILE, or send `authorization: Bearer <token>`",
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
        let now = self.api.store.log_time();
        self.look_up(|fleet| Principal::named(named, fleet, now))
    }

    /// Looks up a principal in the fleet state. A replica with empty or stale state cannot
    /// distinguish a wrong secret from a new one, so it returns `unavailable` and the caller tries
    /// another replica.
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
                "this replica may lack its group's latest state, so it cannot check the token; \
                 call another replica (result of the local token check: {})",
                refusal.message()
            ))
        })
    }

    /// Protects against DNS rebinding, in which a malicious site points its host name at this
    /// replica. Browsers may use only an IP address, `localhost` or a configured name. HTTP/2
    /// requests have no `Host` header, but browsers then verify the certificate.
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
            "request refused: a browser used the unknown host name {host:?} and no token is set; \
             use the replica's IP address, set server.external_address, or set a token"
        )))
    }

    /// Builds the error response for a rejected request on a plain HTTP route. If the token is
    /// unknown, the failure is counted and the response may be delayed, as for an RPC.
    pub(crate) async fn refuse(&self, parts: &Parts, status: Status) -> Response {
        self.note_refusal(parts, &status);
        self.api.clock().sleep(self.delay(parts, &status)).await;
        navarch_connect::refusal(status)
    }

    fn note_refusal(&self, parts: &Parts, status: &Status) {
        if is_unknown_token(status) {
            let from = parts.extensions.get::<ClientAddress>();
            self.api.auth.failures.note(from.map(|address| address.0));
        }
    }

    /// Accepts any valid token of this group.
    pub(crate) fn admit_any(&self, headers: &HeaderMap) -> Result<(), Status> {
        self.principal(headers).map(drop)
    }

    /// Accepts only callers that may read the whole fleet.
    pub(crate) fn admit_reader(&self, headers: &HeaderMap) -> Result<(), Status> {
        let principal = self.principal(headers)?;
        match principal.role() {
            Some(_) if principal.scope().is_all() => Ok(()),
            _ => Err(Status::permission_denied(format!(
                "{} is not authorized to read fleet-wide data",
                principal.name()
            ))),
        }
    }

    /// Returns the principal for the shared operator token or the shared agent token, if
    /// `presented` is one of them.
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
            "the bearer token is not valid for this cluster; check NAVARCH_AUTH_TOKEN",
        ))
    }
}

/// Returns whether the method at `path` is one that agents call.
pub fn is_agent_method(path: &str) -> bool {
    routes::find(path).is_some_and(|route| route.agents)
}

/// Returns whether a rejection was caused by an unknown token. This includes `unavailable`, which a
/// replica with stale state returns for such a token.
fn is_unknown_token(refusal: &Status) -> bool {
    matches!(refusal.code(), Code::Unauthenticated | Code::Unavailable)
}

/// Returns the lowercase host of a `host:port` address or a URL.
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
