use std::sync::Arc;

use navarch_proto::api::TokenRole;

use super::scope::Scope;
use crate::time::LogTime;

/// Returns the role's user-facing name.
pub fn role_word(role: TokenRole) -> &'static str {
    match role {
        TokenRole::Unknown => "unknown",
        TokenRole::Viewer => "viewer",
        TokenRole::Operator => "operator",
        TokenRole::Admin => "admin",
        TokenRole::Join => "join",
    }
}

/// An API token. Only a hash of its secret is stored.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Token {
    /// The public part of the token, used for lookup.
    pub id: Arc<str>,
    /// The token holder's name in the event log.
    pub name: Arc<str>,
    /// The role that the token grants.
    pub role: TokenRole,
    /// The pools that the token applies to.
    pub scope: Scope,
    /// The restrictions of a join token, or `None` for other roles.
    pub join: Option<JoinTerms>,
    /// BLAKE3 of the secret.
    pub hash: [u8; 32],
    /// The previous secret, which stays valid for a grace period after rotation.
    pub old: Option<OldSecret>,
    /// The token's expiry time, if any.
    pub expires_at: Option<LogTime>,
    /// The token's creation time.
    pub created_at: LogTime,
    /// The time at which the current secret was set.
    pub secret_at: LogTime,
    /// The actor that created the token.
    pub created_by: Arc<str>,
    /// For a user's session, the time until which the identity provider's token is valid.
    pub proof_until: Option<LogTime>,
}

/// Restrictions on the new nodes that a join token may register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinTerms {
    /// A pattern for node ids, where `*` matches any text.
    pub nodes: Arc<str>,
    /// The remaining number of uses, or `None` if unlimited.
    pub uses_left: Option<u32>,
}

impl JoinTerms {
    /// Returns whether `node_id` matches the pattern.
    pub fn has(&self, node_id: &str) -> bool {
        let Some((first, rest)) = self.nodes.split_once('*') else {
            return *self.nodes == *node_id;
        };
        let Some(mut left) = node_id.strip_prefix(first) else { return false };
        let mut parts: Vec<&str> = rest.split('*').collect();
        let last = parts.pop().unwrap_or_default();
        for part in parts {
            let Some((_, after)) = left.split_once(part) else { return false };
            left = after;
        }
        left.ends_with(last)
    }
}

/// A token's previous secret after rotation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OldSecret {
    /// The BLAKE3 hash of the secret.
    pub hash: [u8; 32],
    /// The time until which the secret is accepted.
    pub until: LogTime,
}

impl Token {
    /// Returns whether the token has expired.
    pub fn is_expired(&self, now: LogTime) -> bool {
        self.expires_at.is_some_and(|at| at <= now)
    }

    /// Returns the expiry time for a secret set at `now` with the same lifetime as the current one.
    pub(crate) fn renewed_until(&self, now: LogTime) -> Option<LogTime> {
        let lifetime = self.expires_at?.as_ms().saturating_sub(self.secret_at.as_ms());
        Some(now.plus_ms(lifetime))
    }

    /// Returns the hashes of the secrets that are valid at `now`.
    pub fn hashes(&self, now: LogTime) -> impl Iterator<Item = &[u8; 32]> {
        let old = self.old.as_ref().filter(|old| old.until > now).map(|old| &old.hash);
        let present = (!self.is_expired(now)).then_some(&self.hash);
        present.into_iter().chain(old.filter(|_| present.is_some()))
    }
}
