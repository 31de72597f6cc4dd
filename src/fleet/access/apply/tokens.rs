//! Creation, rotation and revocation of API tokens. Requires level 1.

use std::sync::Arc;

use navarch_proto::{
    api::TokenRole,
    fleet::{Accepted, CreateToken, RevokeToken, RotateToken},
};

use super::user_sessions;
use crate::{
    access::{
        model::{JoinTerms, OldSecret, Token, role_word},
        scope::Scope,
    },
    event::{Context, Event, EventKind, Subject},
    ids::{PoolName, check_text},
    limits::{MAX_TOKEN_NAME_BYTES, MAX_TOKEN_POOLS, MAX_TOKENS},
    outcome::Refusal,
    state::FleetState,
    time::{LogTime, ms_or_zero},
    wording::wording,
};

/// Creates a token from the hash of its secret.
pub(crate) fn create(
    proposal: &CreateToken,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let (name, proof) = (proposal.name.as_str(), proposal.sign_in.as_ref());
    match proof {
        Some(proof) => user_sessions::check(proposal, proof, state)?,
        None => check_name(name, state.level())?,
    }
    let role = role(proposal.role, state.level())?;
    let scope = scope(&proposal.pools, role, state.level())?;
    check_text("token id", &proposal.id)?;
    if proposal.id.is_empty() {
        return Err(Refusal::invalid(wording!(state.level(), empty_token_id())));
    }
    if by_name(state, name).is_some() {
        return Err(Refusal::already_exists(wording!(state.level(), duplicate_token_name(name))));
    }
    if state.tokens.contains_key(proposal.id.as_str()) {
        return Err(Refusal::already_exists(wording!(state.level(), duplicate_token_id())));
    }
    if proof.is_none() && state.tokens().count() >= MAX_TOKENS {
        return Err(Refusal::exhausted(wording!(state.level(), token_limit_reached())));
    }
    let expires_at = expiry(proposal.expires_ms, context.now, state.level())?;
    let token = Token {
        id: Arc::from(proposal.id.as_str()),
        name: Arc::from(name),
        role,
        scope,
        join: join_terms(proposal, role, state.level())?,
        hash: hash(&proposal.secret_hash)?,
        old: None,
        proof_until: proof.map(|proof| LogTime::from_ms(proof.valid_until_ms.max(1))),
        expires_at,
        created_at: context.now,
        secret_at: context.now,
        created_by: Arc::from(context.actor),
    };
    let event = Event::new(EventKind::TokenCreated, Subject::Token(name))
        .change("role", "", role_word(role))
        .change("pools", "", proposal.pools.join(", "))
        .change("subject", "", proof.map_or("", |proof| &proof.subject))
        .change("expires_ms", "", proposal.expires_ms);
    context.emit(event);
    let kept = std::mem::take(&mut state.tokens).into_iter();
    state.tokens = kept.filter(|(_, one)| !user_sessions::is_obsolete(one, context.now)).collect();
    state.tokens.insert(Arc::clone(&token.id), Arc::new(token));
    Ok(Accepted::default())
}

/// Replaces a token's secret. The old one stays valid for a grace period.
pub(crate) fn rotate(
    proposal: &RotateToken,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let token = named(state, &proposal.name)?;
    let expires_at = match (proposal.keep_end, proposal.keep_lifetime) {
        (true, _) => token.expires_at,
        (false, true) => token.renewed_until(context.now),
        (false, false) => expiry(proposal.expires_ms, context.now, state.level())?,
    };
    let until = context.now.plus_ms(proposal.keep_old_ms);
    let rotated = Token {
        hash: hash(&proposal.secret_hash)?,
        old: (proposal.keep_old_ms > 0).then_some(OldSecret { hash: token.hash, until }),
        expires_at,
        secret_at: context.now,
        ..(*token).clone()
    };
    let event = Event::new(EventKind::TokenRotated, Subject::Token(&token.name))
        .change("expires_ms", ms_or_zero(token.expires_at), ms_or_zero(expires_at))
        .change("old_admits_until_ms", "", until.as_ms());
    context.emit(event);
    state.tokens.insert(Arc::clone(&token.id), Arc::new(rotated));
    Ok(Accepted::default())
}

/// Revokes a token, all sessions of a user, or the session that is named `/ID`.
pub(crate) fn revoke(
    proposal: &RevokeToken,
    state: &mut FleetState,
    context: &mut Context<'_>,
) -> Result<Accepted, Refusal> {
    let name = proposal.name.as_str();
    let is_named = |one: &Token| *one.name == *name || name.strip_prefix('/') == Some(&one.id);
    if user_sessions::end(state, context, &proposal.reason, is_named) {
        return Ok(Accepted::default());
    }
    let token = named(state, &proposal.name)?;
    let event = Event::new(EventKind::TokenRevoked, Subject::Token(&token.name))
        .reason(&proposal.reason)
        .change("role", role_word(token.role), "");
    context.emit(event);
    state.tokens.remove(&token.id);
    Ok(Accepted::default())
}

/// Validates a token name, which appears as `token:<name>` in events and commands.
fn check_name(name: &str, level: u32) -> Result<(), Refusal> {
    let is_plain = |sign: char| sign.is_alphanumeric() || "-_.@".contains(sign);
    if name.is_empty() || name.len() > MAX_TOKEN_NAME_BYTES || !name.chars().all(is_plain) {
        return Err(Refusal::invalid(wording!(level, invalid_token_name(name))));
    }
    Ok(())
}

fn role(value: i32, level: u32) -> Result<TokenRole, Refusal> {
    match TokenRole::try_from(value) {
        Ok(TokenRole::Unknown) | Err(_) => {
            Err(Refusal::invalid(wording!(level, invalid_role(value))))
        }
        Ok(role) => Ok(role),
    }
}

fn join_terms(
    proposal: &CreateToken,
    role: TokenRole,
    level: u32,
) -> Result<Option<JoinTerms>, Refusal> {
    check_text("nodes of the token", &proposal.nodes)?;
    if role == TokenRole::Join {
        let nodes = if proposal.nodes.is_empty() { "*" } else { &proposal.nodes };
        let uses_left = (proposal.uses > 0).then_some(proposal.uses);
        return Ok(Some(JoinTerms { nodes: Arc::from(nodes), uses_left }));
    }
    if proposal.nodes.is_empty() && proposal.uses == 0 {
        return Ok(None);
    }
    Err(Refusal::invalid(wording!(level, join_terms_without_join_role())))
}

/// Builds a token's scope. The pools need not be configured yet.
fn scope(names: &[String], role: TokenRole, level: u32) -> Result<Scope, Refusal> {
    if role == TokenRole::Admin && !names.is_empty() {
        return Err(Refusal::invalid(wording!(level, admin_token_with_pools())));
    }
    if names.len() > MAX_TOKEN_POOLS {
        return Err(Refusal::invalid(wording!(level, too_many_token_pools(names.len()))));
    }
    let pools = names.iter().map(|name| PoolName::new(name)).collect::<Result<Vec<_>, _>>()?;
    Ok(Scope::new(pools))
}

fn hash(bytes: &[u8]) -> Result<[u8; 32], Refusal> {
    <[u8; 32]>::try_from(bytes).map_err(|_| {
        Refusal::invalid(format!("the secret's hash has {} bytes; BLAKE3 gives 32", bytes.len()))
    })
}

fn expiry(expires_ms: u64, now: LogTime, level: u32) -> Result<Option<LogTime>, Refusal> {
    let expires_at = LogTime::optional(expires_ms);
    if expires_at.is_some_and(|at| at <= now) {
        return Err(Refusal::invalid(wording!(level, token_expiry_in_past())));
    }
    Ok(expires_at)
}

fn by_name<'a>(state: &'a FleetState, name: &str) -> Option<&'a Arc<Token>> {
    state.tokens().find(|token| *token.name == *name)
}

fn named(state: &FleetState, name: &str) -> Result<Arc<Token>, Refusal> {
    by_name(state, name)
        .cloned()
        .ok_or_else(|| Refusal::not_found(wording!(state.level(), token_not_found(name))))
}
