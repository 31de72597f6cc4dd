//! `navarch login` and `navarch logout`. Only the replicas talk to the identity provider.

mod browser;
pub(crate) mod saved;

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Args;
use navarch_client::{
    CallOptions, Client, ClientOptions, Rpc,
    rpc::{BeginSignIn, SignIn, SignOut, WhoAmI},
};
use navarch_host::FileLimit;
use navarch_proto::api::{
    BeginSignInRequest, BeginSignInResponse, SignInRequest, SignInResponse, WhoAmIResponse,
};
use navarch_util::one_line;
use serde_json::json;
use tonic::Code;

use super::token::{Secret, print_identity};
use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::message,
};

/// `navarch login`
#[derive(Clone, Debug, Args)]
pub(crate) struct LoginArguments {
    /// Name of the provider in `identity.issuers` [default: the only one]
    #[arg(long, value_name = "NAME")]
    issuer: Option<String>,
    /// Print a code to enter in a browser on any machine, for example when you use SSH
    #[arg(long, conflicts_with = "port")]
    device: bool,
    /// For automation: sign in with the ID token in this file, or - for standard input
    #[arg(long, value_name = "FILE", conflicts_with_all = ["device", "port"])]
    jwt_file: Option<PathBuf>,
    /// Port of the redirect URI `http://127.0.0.1:PORT/callback`; 0 selects a free one
    #[arg(long, default_value_t = 8251)]
    port: u16,
}

impl LoginArguments {
    pub(crate) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let has_other_token = invocation.settings.token.take().is_some();
        let mut secret = Secret::new(None);
        let mut request = SignInRequest {
            issuer: self.issuer.unwrap_or_default(),
            secret_hash: secret.hash(),
            ..Default::default()
        };
        let response = if self.device {
            device_sign_in(request, invocation).await?
        } else {
            match &self.jwt_file {
                Some(path) => request.id_token = read_jwt(path)?,
                None => browser::authorize(&mut request, self.port, invocation).await?,
            }
            call::<SignIn>(request, invocation).await?
        };
        let session = response
            .session
            .ok_or_else(|| Failure::refused("the sign-in was not approved in time; try again"))?;
        secret.id.clone_from(&session.id);
        saved::write(&invocation.settings.endpoints, &secret.text())?;
        if has_other_token {
            message(
                "warning: a token is set by a flag, the environment or the context file; it takes \
                 precedence, so unset it to use this session",
            );
        }
        wait_for_replicas(&secret, invocation).await;
        let (actor, pools) = (format!("user:{}", session.name), session.pools.clone());
        print_identity(
            &WhoAmIResponse { actor, pools, role: session.role, token: Some(session) },
            invocation,
        )
    }
}

/// Waits briefly until every replica knows the session, so that a script's next command works.
async fn wait_for_replicas(secret: &Secret, invocation: &Invocation) {
    let options =
        ClientOptions { token: Some(secret.text().into()), ..invocation.client_options() };
    let waits = invocation.settings.endpoints.chunks(1).map(async |endpoint| {
        let Ok(client) = Client::new(endpoint, options.clone()) else { return };
        while client.call::<WhoAmI>(Default::default(), &invocation.call_options()).await.is_err() {
            invocation.clock.sleep(Duration::from_millis(100)).await;
        }
    });
    let _ =
        invocation.clock.timeout(Duration::from_secs(2), futures::future::join_all(waits)).await;
}

async fn call<R: Rpc>(
    request: R::Request,
    invocation: &Invocation,
) -> Result<R::Response, Failure> {
    // Each sign-in attempt gets a long timeout, so that the CLI does not retry while the replica is
    // still waiting for the identity provider.
    let options =
        CallOptions { attempt_timeout: Duration::from_secs(20), ..invocation.call_options() };
    match invocation.client()?.call::<R>(request, &options).await {
        Ok(answer) => Ok(answer.message),
        Err(error) => Err(Failure::new(
            FailureKind::from(error.failure()),
            one_line(&format!("cannot sign in: {error}")),
        )),
    }
}

async fn begin(
    request: BeginSignInRequest,
    invocation: &Invocation,
) -> Result<BeginSignInResponse, Failure> {
    call::<BeginSignIn>(request, invocation).await
}

fn new_code_verifier() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}

/// Signs in with the OAuth device grant, and polls until the user approves (RFC 8628, 3.5).
async fn device_sign_in(
    request: SignInRequest,
    invocation: &Invocation,
) -> Result<SignInResponse, Failure> {
    let (issuer, code_verifier) = (request.issuer.clone(), new_code_verifier());
    let code_challenge = navarch_identity::challenge(&code_verifier);
    let start = BeginSignInRequest { issuer, code_challenge, ..Default::default() };
    let grant = begin(start, invocation).await?;
    message(&one_line(&format!("Open {} and enter the code {}", grant.url, grant.user_code)));
    let request = SignInRequest { device_code: grant.device_code, code_verifier, ..request };
    let deadline = invocation.clock.now() + Duration::from_secs(grant.expires_in_seconds.into());
    let mut interval = Duration::from_secs(grant.interval_seconds.into());
    loop {
        invocation.clock.sleep(interval).await;
        let response = call::<SignIn>(request.clone(), invocation).await?;
        if response.session.is_some() || invocation.clock.now() >= deadline {
            return Ok(response);
        }
        if response.slow_down {
            interval += Duration::from_secs(5);
        }
    }
}

fn read_jwt(path: &Path) -> Result<String, Failure> {
    let failed = |why: String| Failure::usage(format!("--jwt-file {}: {why}", path.display()));
    let limit = navarch_identity::MAX_TOKEN_BYTES;
    let file_limit = FileLimit::bytes(limit as u64, "check that it contains only an ID token");
    let (_, text) = crate::file_argument::read_limited(path, file_limit)?;
    let token: String = text.split_whitespace().collect();
    if token.is_empty() || !token.is_ascii() {
        return Err(failed(format!("expected an ID token of 1 to {limit} ASCII characters")));
    }
    Ok(token)
}

pub(crate) async fn logout(invocation: &mut Invocation) -> Result<(), Failure> {
    invocation.settings.token = saved::read(&invocation.settings.endpoints);
    if invocation.settings.token.is_none() {
        return invocation.printer.result(
            "no sign-in session is saved for these replicas",
            "",
            &json!({"signed_out": false}),
        );
    }
    let ended =
        invocation.client()?.call::<SignOut>(Default::default(), &invocation.call_options()).await;
    if let Some(error) = ended.err().filter(|error| error.code() != Code::Unauthenticated) {
        return Err(Failure::from_call("sign out", &error));
    }
    saved::remove(&invocation.settings.endpoints);
    invocation.printer.result("signed out", "", &json!({"signed_out": true}))
}
