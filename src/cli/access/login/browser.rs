//! Receives an authorization code from the user's browser on loopback (RFC 8252, 7.3).

use std::{
    collections::HashMap,
    io::{self, IsTerminal as _},
    process::Stdio,
    time::Duration,
};

use axum::{Router, extract::Query, routing::get};
use navarch_proto::api::{BeginSignInRequest, SignInRequest};
use navarch_util::one_line;
use tokio::{net::TcpListener, process::Command, sync::mpsc};

use crate::{
    failure::{Failure, FailureKind},
    invocation::Invocation,
    output::message,
};

const WAIT: Duration = Duration::from_mins(10);

/// Has the user sign in with a browser, then stores the authorization code, PKCE verifier and
/// redirect URI in `request`.
pub(super) async fn authorize(
    request: &mut SignInRequest,
    port: u16,
    invocation: &Invocation,
) -> Result<(), Failure> {
    let failed = |error| {
        Failure::refused(format!("cannot listen on port {port}: {error}"))
            .help("choose another --port, or use --device")
    };
    let listener = TcpListener::bind(("127.0.0.1", port)).await.map_err(failed)?;
    request.redirect_uri = format!("http://{}/callback", listener.local_addr().map_err(failed)?);
    request.code_verifier = super::new_code_verifier();
    let state = navarch_identity::challenge(&request.code_verifier);
    let begin = BeginSignInRequest {
        issuer: request.issuer.clone(),
        redirect_uri: request.redirect_uri.clone(),
        code_challenge: state.clone(),
    };
    let url = one_line(&super::begin(begin, invocation).await?.url);
    let (sender, mut responses) = mpsc::channel(1);
    let callback = async move |Query(query): Query<HashMap<String, String>>| {
        if query.get("state") != Some(&state) {
            return "This response belongs to another sign-in. Open the link shown in your \
                terminal.";
        }
        let _ = sender.try_send(query);
        "You can close this page. Your terminal shows the result of the sign-in."
    };
    let server = axum::serve(listener, Router::new().route("/callback", get(callback)));
    invocation.spawner.spawn("sign-in callback", async { drop(server.await) });
    message(&format!("Sign in with a browser on this machine:\n{url}"));
    if io::stderr().is_terminal() && navarch_config::is_protected_url(&url) {
        // A failure to start the browser is ignored, because the user can open the printed link.
        let _ = Command::new("xdg-open")
            .arg(&url)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
    }
    let response = invocation.clock.timeout(WAIT, responses.recv()).await.ok().flatten();
    let mut response = response.ok_or_else(|| {
        Failure::refused("the sign-in was not completed within 10 minutes")
            .help("on a machine without a browser, use --device")
    })?;
    request.code = response.remove("code").ok_or_else(|| {
        let why = response
            .get("error_description")
            .or(response.get("error"))
            .map_or("no reason was given", String::as_str);
        Failure::new(
            FailureKind::NotAllowed,
            format!("the identity provider refused: {}", one_line(why)),
        )
    })?;
    Ok(())
}
