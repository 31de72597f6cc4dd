use std::sync::Arc;

use navarch_fleet::{FleetState, LogTime, Scope, Token};
use navarch_proto::api::TokenRole;
use navarch_provider::join_key::JoinKey;
use percent_encoding::percent_decode_str;
use subtle::ConstantTimeEq as _;
use tonic::Status;

/// What the secrets of named tokens begin with, so that scanners of secrets find them.
pub(crate) const TOKEN_PREFIX: &str = "nvr_";
/// How the journal calls who has a named token.
const NAMED: &str = "token:";
/// What the secrets of nodes begin with.
pub(crate) const NODE_PREFIX: &str = "nvn_";
/// How a replica that relays a call names a node.
const NODE: &str = "node:";
/// How the journal calls a machine that was bought and has not registered yet.
const MACHINE: &str = "machine:";
/// How the journal calls who can read a replica's data directory.
const LOCAL: &str = "local:";

/// Who was admitted at the gate.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Principal {
    /// By the one token of all operators, or without any where none is set.
    Operator,
    /// By the one token of all agents.
    Agent,
    /// By `admin.token` of a replica: `local:<replica>`.
    Local(Arc<str>),
    /// By a token of its own.
    Named(Arc<Bearer>),
    /// By a token that is to register new machines with.
    Joiner(Arc<Bearer>),
    /// By the secret of a node: `node:<id>`.
    Node(Arc<str>),
    /// By the proof that it is the machine of an order: `machine:<order>`.
    Machine(Arc<str>),
}

/// Whoever has a named token.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Bearer {
    /// `token:<name>`.
    pub actor: String,
    pub role: TokenRole,
    pub scope: Scope,
    pub token_id: Arc<str>,
    /// BLAKE3 of the secret that was presented; none: another replica has seen it.
    hash: Option<[u8; 32]>,
    /// It was changed since, and still admits for a while.
    by_old_secret: bool,
}

impl Principal {
    /// How it is called in the journal, in request keys and in relayed calls.
    pub(crate) fn name(&self) -> &str {
        match self {
            Self::Operator => "operator",
            Self::Agent => "agent",
            Self::Local(actor) | Self::Node(actor) | Self::Machine(actor) => actor,
            Self::Named(bearer) | Self::Joiner(bearer) => &bearer.actor,
        }
    }

    /// What it may do; none: what agents do, and nothing else.
    pub(crate) fn role(&self) -> Option<TokenRole> {
        match self {
            Self::Operator | Self::Local(_) => Some(TokenRole::Admin),
            Self::Agent | Self::Joiner(_) | Self::Node(_) | Self::Machine(_) => None,
            Self::Named(bearer) => Some(bearer.role),
        }
    }

    /// The same, with the role of tokens that are to register machines with.
    pub(crate) fn token_role(&self) -> TokenRole {
        match self {
            Self::Joiner(bearer) => bearer.role,
            _ => self.role().unwrap_or_default(),
        }
    }

    /// In which pools.
    pub(crate) fn scope(&self) -> Scope {
        match self {
            Self::Operator | Self::Agent | Self::Local(_) | Self::Node(_) | Self::Machine(_) => {
                Scope::default()
            }
            Self::Named(bearer) | Self::Joiner(bearer) => bearer.scope.clone(),
        }
    }

    /// The token that the log checks before it takes what this caller proposes; empty: it has none of its own.
    pub(crate) fn token_id(&self) -> &str {
        match self {
            Self::Operator | Self::Agent | Self::Local(_) | Self::Node(_) | Self::Machine(_) => "",
            Self::Named(bearer) | Self::Joiner(bearer) => &bearer.token_id,
        }
    }

    /// How a replica that relays a call names it: a leader of the first release knows no names of people.
    pub(crate) fn relay_name(&self, level: u32) -> &str {
        match self {
            Self::Local(_) | Self::Named(_) if level == 0 => Self::Operator.name(),
            _ => self.name(),
        }
    }

    /// Whoever another replica has admitted, with the rights that it has now; `fleet` is asked for those with tokens alone.
    pub(crate) fn relayed(
        name: &str,
        fleet: impl FnOnce() -> (Arc<FleetState>, LogTime),
    ) -> Option<Self> {
        match name {
            "operator" => Some(Self::Operator),
            "agent" => Some(Self::Agent),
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

    /// Whether it may do whatever its role allows, in all pools and for all nodes.
    pub(crate) fn is_unlimited(&self) -> bool {
        match self {
            Self::Operator | Self::Local(_) => true,
            Self::Named(bearer) => bearer.scope.is_all(),
            Self::Agent | Self::Joiner(_) | Self::Node(_) | Self::Machine(_) => false,
        }
    }

    /// Whether it was admitted by a secret that was changed since. Whoever may have stolen one must not change tokens with it.
    pub(crate) fn is_by_old_secret(&self) -> bool {
        matches!(self, Self::Named(bearer) if bearer.by_old_secret)
    }

    /// The same, as another replica saw it.
    pub(crate) fn by_old_secret(self, by_old_secret: bool) -> Self {
        match self {
            Self::Named(bearer) if by_old_secret => {
                Self::Named(Arc::new(Bearer { by_old_secret, ..(*bearer).clone() }))
            }
            other => other,
        }
    }

    /// Whoever can read the data directory of the replica `replica`.
    pub(crate) fn local(replica: &str) -> Self {
        Self::Local(format!("{LOCAL}{replica}").into())
    }

    /// Whoever has the named token `presented`, `nvr_<id>_<secret>`.
    pub(crate) fn named(presented: &str, fleet: &FleetState, now: LogTime) -> Result<Self, Status> {
        let parts = presented.strip_prefix(TOKEN_PREFIX).and_then(|rest| rest.split_once('_'));
        let Some((id, secret)) = parts else {
            return Err(Status::unauthenticated("the bearer token is cut off; copy all of it"));
        };
        let hash = *blake3::hash(secret.as_bytes()).as_bytes();
        match fleet.token(id) {
            Some(token) if knows(token, &hash, now) => Ok(Self::bearer(token, Some(hash))),
            Some(token) if token.is_expired(now) && token.hash.ct_eq(&hash).into() => {
                let name = &token.name;
                Err(Status::unauthenticated(format!(
                    "token {name} has expired; an admin renews it with `navarch token rotate {name}`"
                )))
            }
            _ if id == "local" => Err(Status::unauthenticated(
                "this is admin.token of another replica, or from before this one was started: name the replica that it belongs to with \
                 --server",
            )),
            _ => Err(Status::unauthenticated(format!(
                "token {TOKEN_PREFIX}{} is not known here: it was revoked, its secret was changed, or it is another cluster's",
                id.escape_default()
            ))),
        }
    }

    pub(crate) fn bearer(token: &Token, hash: Option<[u8; 32]>) -> Self {
        let bearer = Arc::new(Bearer {
            actor: format!("{NAMED}{}", token.name),
            role: token.role,
            scope: token.scope.clone(),
            token_id: Arc::clone(&token.id),
            by_old_secret: hash.is_some_and(|hash| hash != token.hash),
            hash,
        });
        if token.role == TokenRole::Join { Self::Joiner(bearer) } else { Self::Named(bearer) }
    }

    /// The node whose secret was presented, `nvn_<secret>_<node id, percent-encoded>`.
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
                "the group does not know this secret of the node; its agent registers with the token that it was started with",
            )
        })
    }

    /// The machine that a proof is of.
    pub(crate) fn machine(proof: &str, key: Option<&JoinKey>) -> Result<Self, Status> {
        let Some(key) = key else {
            return Err(Status::unauthenticated(
                "this replica has no cluster.join_key, by which it would know machines that were bought",
            ));
        };
        match key.order_of(proof) {
            Some(order) => Ok(Self::Machine(format!("{MACHINE}{order}").into())),
            None => Err(Status::unauthenticated(
                "this is no machine of this group, or its replicas have different files as cluster.join_key",
            )),
        }
    }

    /// The order whose machine calls, before it has registered.
    pub(crate) fn order(&self) -> Option<&str> {
        match self {
            Self::Machine(actor) => actor.strip_prefix(MACHINE),
            _ => None,
        }
    }

    /// The node that speaks for itself, if it is one.
    pub(crate) fn node_id(&self) -> Option<&str> {
        match self {
            Self::Node(actor) => actor.strip_prefix(NODE),
            _ => None,
        }
    }

    /// That what admitted it still does: for answers that go on for long.
    pub(crate) fn check_still(&self, fleet: &FleetState, now: LogTime) -> Result<(), Status> {
        let Self::Named(bearer) = self else { return Ok(()) };
        let admits = |token: &&Arc<Token>| match &bearer.hash {
            Some(hash) => knows(token, hash, now),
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

/// Whether a node's agent is admitted by `token`.
pub fn is_node_secret(token: &str, fleet: &FleetState) -> bool {
    Principal::node(token, fleet).is_ok()
}

fn knows(token: &Token, hash: &[u8; 32], now: LogTime) -> bool {
    token.hashes(now).any(|known| known.ct_eq(hash).into())
}
