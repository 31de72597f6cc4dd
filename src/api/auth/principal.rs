use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Scope, Token};
use navarch_proto::api::TokenRole;
use navarch_provider::join_key::JoinKey;
use navarch_store::Author;
use percent_encoding::percent_decode_str;
use subtle::ConstantTimeEq as _;
use tonic::Status;

/// The prefix of named tokens, which lets secret scanners recognize them.
pub(crate) const TOKEN_PREFIX: &str = "nvr_";
/// The prefix of a caller's name in the event log, if the caller used a named token.
const NAMED: &str = "token:";
/// The prefix of a single sign-on session's id in forwarded calls. The user's name would be
/// ambiguous, because a user can have several sessions.
const SESSION: &str = "session:";
/// The prefix of every single sign-on session id. The ids of named tokens are hexadecimal.
pub(crate) const SESSION_ID: &str = "sso";
/// The prefix of node secrets.
pub(crate) const NODE_PREFIX: &str = "nvn_";
/// The prefix of a node's caller name in calls that are forwarded to the leader.
const NODE: &str = "node:";
/// The prefix of the caller name of launched instances that have not registered yet.
const MACHINE: &str = "machine:";
/// The name prefix of callers that use a replica's local admin token.
const LOCAL: &str = "local:";

/// Returns the author under which an agent's call appears in the event log.
pub(crate) fn agent_author(node_id: &str) -> Author {
    Author::caller(format!("agent:{node_id}"))
}

/// An authenticated caller.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    /// A caller with the shared operator token, or any caller if authentication is disabled.
    Operator,
    /// A caller of a method that needs no token.
    Anonymous,
    /// A caller with the shared agent token.
    Agent,
    /// A caller with a replica's `admin.token`, named `local:<replica>`.
    Local(Arc<str>),
    /// A caller with a named token.
    Named(Arc<Bearer>),
    /// A caller with a join token, which can only register new nodes.
    Joiner(Arc<Bearer>),
    /// A caller with a node's secret, named `node:<id>`.
    Node(Arc<str>),
    /// A caller with an instance's join credential, named `machine:<instance id>`.
    Machine(Arc<str>),
}

/// The identity and permissions of a caller with a named token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bearer {
    /// The actor name, `token:<name>` or `user:<issuer>/<name>`.
    pub actor: String,
    /// The name that identifies a single sign-on session in forwarded calls. `None` for other
    /// tokens.
    session: Option<String>,
    pub role: TokenRole,
    pub scope: Scope,
    pub token_id: Arc<str>,
    /// The BLAKE3 hash of the presented secret, or `None` if another replica authenticated the
    /// caller.
    hash: Option<[u8; 32]>,
    /// Whether the presented secret has been rotated and is in its grace period.
    by_old_secret: bool,
}

impl Principal {
    /// Returns the caller's name in the event log, in idempotency keys and in forwarded calls.
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Operator => "operator",
            Self::Agent => "agent",
            Self::Anonymous => "anonymous",
            Self::Local(actor) | Self::Node(actor) | Self::Machine(actor) => actor,
            Self::Named(bearer) | Self::Joiner(bearer) => &bearer.actor,
        }
    }

    /// Returns the caller's role (viewer, operator or admin), or `None` for callers limited to
    /// agent methods.
    pub(crate) fn role(&self) -> Option<TokenRole> {
        match self {
            Self::Operator | Self::Local(_) => Some(TokenRole::Admin),
            Self::Anonymous | Self::Agent | Self::Joiner(_) | Self::Node(_) | Self::Machine(_) => {
                None
            }
            Self::Named(bearer) => Some(bearer.role),
        }
    }

    /// Returns the caller's token role, including the role of a join token.
    pub(crate) fn token_role(&self) -> TokenRole {
        match self {
            Self::Joiner(bearer) => bearer.role,
            _ => self.role().unwrap_or_default(),
        }
    }

    /// Returns the pools that the caller may access.
    pub(crate) fn scope(&self) -> Scope {
        match self {
            Self::Operator
            | Self::Anonymous
            | Self::Agent
            | Self::Local(_)
            | Self::Node(_)
            | Self::Machine(_) => Scope::default(),
            Self::Named(bearer) | Self::Joiner(bearer) => bearer.scope.clone(),
        }
    }

    /// Returns the id of the named token, which is checked again when the Raft log entry of the
    /// call is applied. Empty for other callers.
    pub(crate) fn token_id(&self) -> &str {
        match self {
            Self::Operator
            | Self::Anonymous
            | Self::Agent
            | Self::Local(_)
            | Self::Node(_)
            | Self::Machine(_) => "",
            Self::Named(bearer) | Self::Joiner(bearer) => &bearer.token_id,
        }
    }

    /// Returns the caller's name in a forwarded call.
    pub(crate) fn relay_name(&self) -> &str {
        match self {
            Self::Named(bearer) => bearer.session.as_ref().unwrap_or(&bearer.actor),
            _ => self.name(),
        }
    }

    /// Returns the principal that another replica authenticated, with its current permissions.
    /// Calls `fleet` only for named tokens.
    pub(crate) fn relayed(
        name: &str,
        fleet: impl FnOnce() -> (Arc<FleetState>, LogTime),
    ) -> Option<Self> {
        match name {
            "operator" => Some(Self::Operator),
            "agent" => Some(Self::Agent),
            "anonymous" => Some(Self::Anonymous),
            _ if name.starts_with(SESSION) => {
                let (fleet, now) = fleet();
                let session = fleet.token(name.strip_prefix(SESSION)?)?;
                (!session.is_expired(now)).then(|| Self::bearer(session, None))
            }
            _ if name.starts_with(LOCAL) => Some(Self::Local(Arc::from(name))),
            _ if name.starts_with(NODE) => Some(Self::Node(Arc::from(name))),
            _ if name.starts_with(MACHINE) => Some(Self::Machine(Arc::from(name))),
            _ => {
                let (named, (fleet, now)) = (name.strip_prefix(NAMED)?, fleet());
                let token = fleet.tokens().find(|token| *token.name == *named)?;
                (!token.is_expired(now)).then(|| Self::bearer(token, None))
            }
        }
    }

    /// Returns whether the caller signed in through an identity provider.
    pub(crate) fn is_session(&self) -> bool {
        matches!(self, Self::Named(bearer) if bearer.session.is_some())
    }

    /// Returns whether the caller's role applies to all pools and nodes.
    pub(crate) fn is_unlimited(&self) -> bool {
        match self {
            Self::Operator | Self::Local(_) => true,
            Self::Named(bearer) => bearer.scope.is_all(),
            Self::Anonymous | Self::Agent | Self::Joiner(_) | Self::Node(_) | Self::Machine(_) => {
                false
            }
        }
    }

    /// Returns whether the caller used a secret that has since been rotated. Such a secret may be
    /// stolen, so it cannot be used to change tokens.
    pub(crate) fn is_by_old_secret(&self) -> bool {
        matches!(self, Self::Named(bearer) if bearer.by_old_secret)
    }

    /// Marks the caller as using a rotated secret, as reported by the forwarding replica.
    pub(crate) fn by_old_secret(self, by_old_secret: bool) -> Self {
        match self {
            Self::Named(bearer) if by_old_secret => {
                Self::Named(Arc::new(Bearer { by_old_secret, ..(*bearer).clone() }))
            }
            other => other,
        }
    }

    /// Returns the principal for the local admin token of `replica`.
    pub(crate) fn local(replica: &str) -> Self {
        Self::Local(format!("{LOCAL}{replica}").into())
    }

    /// Authenticates the named token `presented`, which has the form `nvr_<id>_<secret>`.
    pub(crate) fn named(presented: &str, fleet: &FleetState, now: LogTime) -> Result<Self, Status> {
        let parts = presented.strip_prefix(TOKEN_PREFIX).and_then(|rest| rest.split_once('_'));
        let Some((id, secret)) = parts else {
            return Err(Status::unauthenticated(
                "the bearer token is truncated; copy the whole token",
            ));
        };
        let hash = *blake3::hash(secret.as_bytes()).as_bytes();
        match fleet.token(id) {
            Some(token) if accepts_hash(token, &hash, now) => Ok(Self::bearer(token, Some(hash))),
            // Ended sessions are deleted, so only the id prefix shows that this token was a
            // session.
            _ if id.starts_with(SESSION_ID) => Err(Status::unauthenticated(
                "this session has ended; sign in again with `navarch login`",
            )),
            Some(token) if token.is_expired(now) && token.hash.ct_eq(&hash).into() => {
                let name = &token.name;
                Err(Status::unauthenticated(format!(
                    "token {name} has expired; an admin can renew it with `navarch token rotate \
                     {name}`"
                )))
            }
            _ if id == "local" => Err(Status::unauthenticated(
                "this admin.token belongs to another replica, or predates this replica's last \
                 start: select the token's replica with --server",
            )),
            _ => Err(Status::unauthenticated(format!(
                "token {TOKEN_PREFIX}{} is not recognized: it was revoked or rotated, or belongs \
                 to another cluster",
                id.escape_default()
            ))),
        }
    }

    pub(crate) fn bearer(token: &Token, hash: Option<[u8; 32]>) -> Self {
        let bearer = Arc::new(Bearer {
            actor: format!("{}{}", token.proof_until.map_or(NAMED, |_| "user:"), token.name),
            session: token.proof_until.map(|_| format!("{SESSION}{}", token.id)),
            role: token.role,
            scope: token.scope.clone(),
            token_id: Arc::clone(&token.id),
            by_old_secret: hash.is_some_and(|hash| hash != token.hash),
            hash,
        });
        if token.role == TokenRole::Join { Self::Joiner(bearer) } else { Self::Named(bearer) }
    }

    /// Authenticates a node secret of the form `nvn_<secret>_<node id, percent-encoded>`.
    pub(crate) fn node(presented: &str, fleet: &FleetState) -> Result<Self, Status> {
        let parts = presented.strip_prefix(NODE_PREFIX).and_then(|rest| rest.split_once('_'));
        let node = parts.and_then(|(secret, id)| {
            let id = percent_decode_str(id).decode_utf8().ok()?;
            let (node, hash) = (fleet.node(&id)?, blake3::hash(secret.as_bytes()));
            let is_known = node.secrets().any(|known| known.ct_eq(hash.as_bytes()).into());
            is_known.then(|| Self::Node(format!("{NODE}{id}").into()))
        });
        node.ok_or_else(|| {
            Status::unauthenticated(
                "the replica group does not know this node secret; the agent will register again \
                 with the token it was started with",
            )
        })
    }

    /// Authenticates an instance by its join credential.
    pub(crate) fn machine(proof: &str, key: Option<&JoinKey>) -> Result<Self, Status> {
        let Some(key) = key else {
            return Err(Status::unauthenticated(
                "this replica has no cluster.join_key, so it cannot verify join credentials",
            ));
        };
        match key.instance_of_credential(proof) {
            Some(instance_id) => Ok(Self::Machine(format!("{MACHINE}{instance_id}").into())),
            None => Err(Status::unauthenticated(
                "the join credential is not from this replica group, or the replicas have \
                 different cluster.join_key files",
            )),
        }
    }

    /// Returns the instance id if the caller authenticated with a join credential.
    pub(crate) fn instance_id(&self) -> Option<&str> {
        match self {
            Self::Machine(actor) => actor.strip_prefix(MACHINE),
            _ => None,
        }
    }

    /// Returns the node id if the caller authenticated with a node secret.
    pub(crate) fn node_id(&self) -> Option<&str> {
        match self {
            Self::Node(actor) => actor.strip_prefix(NODE),
            _ => None,
        }
    }

    /// Checks that the caller's token is still valid. Used by long-running streams.
    pub(crate) fn revalidate(&self, fleet: &FleetState, now: LogTime) -> Result<(), Status> {
        let Self::Named(bearer) = self else { return Ok(()) };
        let admits = |token: &&Arc<Token>| match &bearer.hash {
            Some(hash) => accepts_hash(token, hash, now),
            None => !token.is_expired(now),
        };
        match fleet.token(&bearer.token_id).filter(admits) {
            Some(_) => Ok(()),
            None => Err(Status::unauthenticated(format!(
                "the token of {} was revoked or changed, or has expired, since this call began",
                bearer.actor
            ))),
        }
    }
}

/// Returns whether `token` is the valid secret of a node.
pub fn is_node_secret(token: &str, fleet: &FleetState) -> bool {
    Principal::node(token, fleet).is_ok()
}

fn accepts_hash(token: &Token, hash: &[u8; 32], now: LogTime) -> bool {
    token.hashes(now).any(|known| known.ct_eq(hash).into())
}
