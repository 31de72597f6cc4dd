//! Single sign-on. An identity provider's ID token is exchanged for a session, which the group can
//! revoke and which works while the provider is down.

use navarch_fleet::FleetState;
use navarch_identity::{IdentityProviders, Progress, User};
use navarch_proto::{
    api::{
        BeginSignInRequest, BeginSignInResponse, SignInRequest, SignInResponse, SignOutRequest,
        SignOutResponse,
    },
    fleet::{CreateToken, Issuer, RevokeToken, SignInProof, proposal::Kind},
};
use navarch_store::Author;
use subtle::ConstantTimeEq as _;
use tonic::{Code, Status};

use super::tokens::info;
use crate::{
    auth::principal::SESSION_ID,
    call::{Answer, Call},
};

const SESSION_MS: u64 = 8 * 3_600_000;

pub(crate) async fn begin_sign_in(
    call: Call,
    request: BeginSignInRequest,
) -> Result<Answer<BeginSignInResponse>, Status> {
    let view = call.view().await?;
    let message = providers(&call)?.begin(issuer(&view.fleet, &request.issuer)?, &request).await?;
    Ok(Answer { message, index: view.index })
}

pub(crate) async fn sign_in(
    call: Call,
    request: SignInRequest,
) -> Result<Answer<SignInResponse>, Status> {
    let answer = |slow_down| {
        let view = call.api.store.view();
        let mut open = view.fleet.user_sessions().filter(|one| !one.is_expired(call.now()));
        let session =
            open.find(|one| one.hash[..].ct_eq(&request.secret_hash).into()).map(|one| info(one));
        Answer { message: SignInResponse { session, slow_down }, index: view.index }
    };
    // The identity provider's credential works only once, so a retry gets the first attempt's
    // session.
    let earlier = answer(false);
    if earlier.message.session.is_some() {
        return Ok(earlier);
    }
    let fleet = call.api.store.view().fleet;
    match providers(&call)?.verify(issuer(&fleet, &request.issuer)?, &request).await {
        Ok(Progress::Pending { slow_down }) => Ok(answer(slow_down)),
        Ok(Progress::Done(user)) => {
            open_session(&call, user, &request.secret_hash, fleet.spec_revision()).await?;
            Ok(answer(false))
        }
        Err(status) => {
            if status.code() == Code::Unauthenticated {
                call.api.auth.penalize(call.context.origin, call.api.clock()).await;
            }
            Err(status)
        }
    }
}

async fn open_session(
    call: &Call,
    user: User,
    secret_hash: &[u8],
    spec_revision: u64,
) -> Result<(), Status> {
    let (author, now_ms) = (Author::caller(format!("user:{}", user.name)), call.now().as_ms());
    let proof = SignInProof {
        subject: user.subject,
        valid_until_ms: now_ms + user.valid_for_ms,
        spec_revision,
    };
    let create = CreateToken {
        id: format!("{SESSION_ID}{}", user.token_id),
        name: user.name,
        role: user.rule.role,
        pools: user.rule.pools,
        secret_hash: secret_hash.to_vec().into(),
        expires_ms: now_ms + SESSION_MS,
        sign_in: Some(proof),
        ..CreateToken::default()
    };
    call.propose(Kind::CreateToken(create), &author).await.map(drop)
}

pub(crate) async fn sign_out(
    call: Call,
    request: SignOutRequest,
) -> Result<Answer<SignOutResponse>, Status> {
    let principal = &call.context.principal;
    if !principal.is_session() {
        return Err(Status::failed_precondition(format!(
            "{} did not sign in through an identity provider, so there is no session to end",
            principal.name()
        )));
    }
    let revoke =
        RevokeToken { name: format!("/{}", principal.token_id()), reason: "signed out".to_owned() };
    let committed =
        call.propose(Kind::RevokeToken(revoke), &call.operator_once("SignOut", &request)).await?;
    Ok(Answer { message: SignOutResponse {}, index: committed.index })
}

fn providers(call: &Call) -> Result<&IdentityProviders, Status> {
    call.api
        .auth
        .identity
        .get()
        .ok_or_else(|| Status::failed_precondition("this replica was built without single sign-on"))
}

fn issuer<'a>(fleet: &'a FleetState, name: &str) -> Result<&'a Issuer, Status> {
    match (&fleet.settings().issuers[..], name) {
        ([], _) => Err(Status::failed_precondition(
            "single sign-on is not configured; an admin can add `identity.issuers`",
        )),
        ([only], "") => Ok(only),
        (all, _) => all.iter().find(|one| one.name == name).ok_or_else(|| {
            let names: Vec<_> = all.iter().map(|one| one.name.as_str()).collect();
            Status::invalid_argument(format!(
                "the sign-in request names no known identity provider; name one of these \
                 issuers: {}",
                names.join(", ")
            ))
        }),
    }
}
