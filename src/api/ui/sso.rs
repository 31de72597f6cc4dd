//! Signs a browser in through an identity provider. A cookie holds the PKCE verifier meanwhile, so
//! any replica can finish the sign-in, but only for the browser that began it.

use std::sync::Arc;

use axum::{
    extract::{Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{AppendHeaders, IntoResponse as _, Redirect, Response},
};
use navarch_identity::challenge;
use navarch_proto::api::{BeginSignInRequest, BeginSignInResponse, SignInRequest, SignInResponse};
use serde::Deserialize;
use tonic::Status;

use super::{
    actions::{OPERATOR, call},
    format::in_query,
    page::CALL_TIMEOUT,
    session,
    sign_in::{destination, form},
    state::Ui,
};
use crate::{
    auth::principal::{Principal, TOKEN_PREFIX},
    errors::from_read,
};

const SECURE: &str = "__Host-navarch-sso";
const PLAIN: &str = "navarch-sso";
const WAIT_SECONDS: u32 = 600;

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Parameters {
    issuer: String,
    to: String,
    code: String,
    state: String,
    error: String,
    error_description: String,
}

/// The address at which the browser reaches this replica.
struct Site {
    redirect_uri: String,
    is_secure: bool,
}

impl Site {
    /// Determines from the request the address at which the browser reaches this replica. Only
    /// loopback hosts may use plain HTTP. For other hosts, a proxy must provide TLS if the replica
    /// does not.
    fn of(ui: &Ui, uri: &Uri, headers: &HeaderMap) -> Self {
        let host = uri
            .authority()
            .map(|one| one.as_str())
            .or_else(|| headers.get(header::HOST)?.to_str().ok())
            .unwrap_or_default();
        let has_tls = ui
            .api
            .auth
            .settings
            .get()
            .is_some_and(|all| all.certificates.iter().any(|(port, _)| *port == "api"));
        let is_secure = has_tls || !session::is_loopback_origin(&format!("http://{host}"));
        let scheme = if is_secure { "https" } else { "http" };
        Self { redirect_uri: format!("{scheme}://{host}/ui/sso/callback"), is_secure }
    }

    fn cookie(&self, value: &str, seconds: u32) -> (header::HeaderName, String) {
        let (name, secure) = if self.is_secure { (SECURE, "; Secure") } else { (PLAIN, "") };
        (
            header::SET_COOKIE,
            format!("{name}={value}; Path=/; HttpOnly; SameSite=Lax; Max-Age={seconds}{secure}"),
        )
    }
}

fn random() -> String {
    hex::encode(rand::random::<[u8; 32]>())
}

fn refused(ui: &Ui, to: &str, status: &Status) -> Response {
    (StatusCode::FORBIDDEN, form(ui, to, status.message())).into_response()
}

pub(super) async fn begin(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(query): Query<Parameters>,
) -> Response {
    let (site, verifier) = (Site::of(&ui, &uri, &headers), random());
    let cookie = site.cookie(
        &format!("{verifier}:{}:{}", in_query(&query.issuer), in_query(&query.to)),
        WAIT_SECONDS,
    );
    let request = BeginSignInRequest {
        issuer: query.issuer,
        redirect_uri: site.redirect_uri,
        code_challenge: challenge(&verifier),
    };
    match call(&ui, &Principal::Anonymous, &format!("{OPERATOR}/BeginSignIn"), "", &request).await {
        Ok(BeginSignInResponse { url, .. }) => ([cookie], Redirect::to(&url)).into_response(),
        Err(status) => refused(&ui, &query.to, &status),
    }
}

pub(super) async fn finish(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(query): Query<Parameters>,
) -> Response {
    let mut parts = session::cookie(&headers, SECURE, PLAIN).unwrap_or_default().split(':');
    let [verifier, issuer, to] = [(); 3].map(|()| parts.next().unwrap_or_default());
    let (site, to) = (
        Site::of(&ui, &uri, &headers),
        percent_encoding::percent_decode_str(to).decode_utf8_lossy(),
    );
    let opened = async {
        if verifier.is_empty() || query.state != challenge(verifier) {
            return Err(Status::unauthenticated(
                "this sign-in has expired, or began in another browser or without HTTPS; try again",
            ));
        }
        if query.code.is_empty() {
            return Err(Status::unauthenticated(format!(
                "the identity provider refused: {} {}",
                query.error, query.error_description
            )));
        }
        let secret = random();
        let request = SignInRequest {
            issuer: issuer.to_owned(),
            secret_hash: blake3::hash(secret.as_bytes()).as_bytes().to_vec(),
            code: query.code,
            code_verifier: verifier.to_owned(),
            redirect_uri: site.redirect_uri.clone(),
            ..Default::default()
        };
        let response: SignInResponse =
            call(&ui, &Principal::Anonymous, &format!("{OPERATOR}/SignIn"), "", &request).await?;
        ui.api
            .store
            .linearizable_view(ui.api.clock().now() + CALL_TIMEOUT)
            .await
            .map_err(|error| from_read(&error))?;
        session::open(
            &ui.gate,
            &format!("{TOKEN_PREFIX}{}_{secret}", response.session.unwrap_or_default().id),
            site.is_secure,
        )
    };
    match opened.await {
        Ok(cookie) => (
            [(header::SET_COOKIE, cookie)],
            AppendHeaders([site.cookie("", 0)]),
            Redirect::to(destination(&to)),
        )
            .into_response(),
        Err(status) => refused(&ui, &to, &status),
    }
}
