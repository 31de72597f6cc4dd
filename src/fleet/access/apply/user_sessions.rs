//! Sessions of users who signed in through an identity provider. Requires level 2.
//!
//! A session is a token whose id is derived from the identity provider's token. The session record
//! outlives the provider's token, so each such token can open only one session.

use std::sync::Arc;

use navarch_proto::fleet::{CreateToken, FleetSpec, SignInProof};

use crate::{
    access::model::Token,
    event::{Context, Event, EventKind, Subject},
    ids::check_text,
    outcome::Refusal,
    state::FleetState,
    time::LogTime,
};

const MAX_SESSIONS: usize = 10_000;
const MAX_SESSIONS_PER_USER: usize = 500;

pub(super) fn check(
    create: &CreateToken,
    proof: &SignInProof,
    state: &FleetState,
) -> Result<(), Refusal> {
    check_text("name of the user", &create.name)?;
    check_text("subject of the user", &proof.subject)?;
    if proof.spec_revision != state.spec_revision {
        return Err(Refusal::stale("the configuration has just changed; sign in again"));
    }
    if state.tokens.contains_key(create.id.as_str()) {
        return Err(Refusal::already_exists("this ID token was already used; get a new one"));
    }
    let kept = || state.user_sessions().filter(|one| !is_obsolete(one, state.log_time));
    let own = kept().filter(|one| *one.name == *create.name).count();
    if own >= MAX_SESSIONS_PER_USER || kept().count() >= MAX_SESSIONS {
        return Err(Refusal::exhausted(format!(
            "the limit of {MAX_SESSIONS_PER_USER} recent sessions per user, or {MAX_SESSIONS} in \
             all, is reached; reuse a session, or wait until some expire"
        )));
    }
    Ok(())
}

pub(super) fn is_obsolete(token: &Token, now: LogTime) -> bool {
    token.is_expired(now) && token.proof_until.is_some_and(|until| until <= now)
}

/// Ends the open sessions that `selects` accepts, and returns whether there were any.
pub(super) fn end(
    state: &mut FleetState,
    context: &mut Context<'_>,
    reason: &str,
    selects: impl Fn(&Token) -> bool,
) -> bool {
    let open = state.user_sessions().filter(|one| !one.is_expired(context.now) && selects(one));
    let open: Vec<_> = open.cloned().collect();
    for one in &open {
        context.emit(Event::new(EventKind::TokenRevoked, Subject::Token(&one.name)).reason(reason));
        let ended = Token { expires_at: Some(context.now), ..(**one).clone() };
        state.tokens.insert(Arc::clone(&one.id), Arc::new(ended));
    }
    !open.is_empty()
}

/// Ends the sessions of each identity provider that `spec` changes, as their roles may be outdated.
pub(crate) fn end_outdated(state: &mut FleetState, context: &mut Context<'_>, spec: &FleetSpec) {
    for issuer in &Arc::clone(&state.settings).issuers {
        if !spec.settings.as_ref().is_some_and(|new| new.issuers.contains(issuer)) {
            let is_own = |one: &Token| one.name.split('/').next() == Some(&issuer.name);
            end(state, context, "the settings of its identity provider changed", is_own);
        }
    }
}
