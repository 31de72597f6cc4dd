//! Handlers for named tokens. The client generates each secret and sends only its hash, so secrets
//! never reach the group.

use navarch_fleet::{LogTime, Scope, Token};
use navarch_proto::{
    api::{
        CreateTokenRequest, CreateTokenResponse, ListTokensRequest, ListTokensResponse,
        RevokeTokenRequest, RevokeTokenResponse, RotateTokenRequest, RotateTokenResponse,
        TokenInfo, TokenRole, WhoAmIRequest, WhoAmIResponse,
    },
    fleet::{CreateToken, RevokeToken, RotateToken, proposal::Kind},
};
use tonic::Status;

use crate::call::{Answer, Call};

/// Creates a named token from the hash of its secret.
pub(crate) async fn create_token(
    call: Call,
    request: CreateTokenRequest,
) -> Result<Answer<CreateTokenResponse>, Status> {
    require_current_secret(&call)?;
    let author = call.operator_once("CreateToken", &request);
    let expires_ms = expiry(&call, request.expires_in_ms);
    let create = CreateToken {
        id: request.id,
        name: request.name,
        role: request.role,
        secret_hash: request.secret_hash.into(),
        expires_ms,
        pools: request.pools,
        nodes: request.nodes,
        uses: request.uses,
        sign_in: None,
    };
    let committed = call.propose(Kind::CreateToken(create), &author).await?;
    let expires_at = LogTime::optional(expires_ms).map(LogTime::to_timestamp);
    Ok(Answer { message: CreateTokenResponse { expires_at }, index: committed.index })
}

/// Rejects a caller that uses a rotated secret, which may have been stolen.
fn require_current_secret(call: &Call) -> Result<(), Status> {
    if call.context.principal.is_by_old_secret() {
        return Err(Status::permission_denied(format!(
            "the secret of {} was rotated, and the old secret cannot change tokens; use the new \
             one",
            call.context.principal.name()
        )));
    }
    Ok(())
}

/// Replaces a token's secret. Callers other than admins may rotate only their own token and cannot
/// extend its lifetime.
pub(crate) async fn rotate_token(
    call: Call,
    request: RotateTokenRequest,
) -> Result<Answer<RotateTokenResponse>, Status> {
    require_current_secret(&call)?;
    let author = call.operator_once("RotateToken", &request);
    let principal = &call.context.principal;
    let is_admin = principal.role() == Some(TokenRole::Admin);
    if !is_admin && author.actor != format!("token:{}", request.name) {
        return Err(Status::permission_denied(format!(
            "{} may rotate its own token only; an admin can rotate others",
            author.actor
        )));
    }
    if !is_admin && !request.keep_lifetime {
        return Err(Status::permission_denied(
            "only an admin can set a token's expiry; omit --expires to rotate only the secret",
        ));
    }
    let expires_ms = expiry(&call, request.expires_in_ms);
    let rotate = RotateToken {
        keep_lifetime: request.keep_lifetime,
        keep_end: !is_admin,
        name: request.name.clone(),
        secret_hash: request.secret_hash.into(),
        keep_old_ms: request.keep_old_ms,
        expires_ms,
    };
    let committed = call.propose(Kind::RotateToken(rotate), &author).await?;
    let fleet = call.api.store.view().fleet;
    let token = fleet.tokens().find(|token| *token.name == *request.name);
    let expires_at = token.and_then(|token| token.expires_at).map(LogTime::to_timestamp);
    Ok(Answer { message: RotateTokenResponse { expires_at }, index: committed.index })
}

/// Revokes a named token.
pub(crate) async fn revoke_token(
    call: Call,
    request: RevokeTokenRequest,
) -> Result<Answer<RevokeTokenResponse>, Status> {
    require_current_secret(&call)?;
    let author = call.operator_once("RevokeToken", &request);
    let revoke = RevokeToken { name: request.name, reason: request.reason };
    let committed = call.propose(Kind::RevokeToken(revoke), &author).await?;
    Ok(Answer { message: RevokeTokenResponse {}, index: committed.index })
}

/// Lists all tokens and open sessions, sorted by name and without their secret hashes.
pub(crate) async fn list_tokens(
    call: Call,
    _: ListTokensRequest,
) -> Result<Answer<ListTokensResponse>, Status> {
    let view = call.view().await?;
    let sessions = view.fleet.user_sessions().filter(|one| !one.is_expired(call.now()));
    let mut tokens: Vec<_> = view.fleet.tokens().chain(sessions).map(|token| info(token)).collect();
    tokens.sort_by(|one, other| one.name.cmp(&other.name));
    Ok(Answer { message: ListTokensResponse { tokens }, index: view.index })
}

/// Returns the caller's identity and permissions.
pub(crate) async fn who_am_i(
    call: Call,
    _: WhoAmIRequest,
) -> Result<Answer<WhoAmIResponse>, Status> {
    let (view, principal) = (call.api.store.view(), &call.context.principal);
    let message = WhoAmIResponse {
        actor: principal.name().to_owned(),
        role: principal.token_role().into(),
        pools: names(&principal.scope()),
        token: view.fleet.token(principal.token_id()).map(|token| info(token)),
    };
    Ok(Answer { message, index: view.index })
}

fn names(scope: &Scope) -> Vec<String> {
    scope.pools().iter().map(ToString::to_string).collect()
}

pub(crate) fn info(token: &Token) -> TokenInfo {
    TokenInfo {
        pools: names(&token.scope),
        nodes: token.join.as_ref().map(|join| join.nodes.to_string()).unwrap_or_default(),
        uses_left: token.join.as_ref().and_then(|join| join.uses_left),
        id: token.id.to_string(),
        name: token.name.to_string(),
        role: token.role.into(),
        created_at: Some(token.created_at.to_timestamp()),
        created_by: token.created_by.to_string(),
        expires_at: token.expires_at.map(LogTime::to_timestamp),
        old_admits_until: token.old.map(|old| old.until.to_timestamp()),
    }
}

/// Converts a token lifetime to an expiry time on the replicated clock. 0 means that the token
/// never expires.
fn expiry(call: &Call, expires_in_ms: u64) -> u64 {
    if expires_in_ms == 0 { 0 } else { call.api.store.log_time_ms().saturating_add(expires_in_ms) }
}
