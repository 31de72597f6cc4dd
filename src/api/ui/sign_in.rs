use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse as _, Redirect, Response},
};
use maud::{Html, html};
use navarch_connect::listener::ClientAddress;
use navarch_proto::api::{SignOutRequest, SignOutResponse};
use serde::Deserialize;

use super::{
    actions::{OPERATOR, call, check_origin},
    error_page::failed,
    format::{in_query, untrusted},
    page::bare,
    session,
    state::Ui,
};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    token: String,
    /// The page to redirect to after signing in.
    to: String,
}

pub(super) async fn show(State(ui): State<Arc<Ui>>, Query(entry): Query<Entry>) -> Html {
    form(&ui, &entry.to, "")
}

/// Returns the path to redirect to after signing in. Only UI paths are allowed, to prevent an open
/// redirect such as `//other.example`.
pub(super) fn destination(to: &str) -> &str {
    if to.starts_with("/ui/") && to.bytes().all(|byte| byte.is_ascii_graphic() && byte != b'\\') {
        to
    } else {
        "/ui/"
    }
}

pub(super) fn form(ui: &Ui, to: &str, wrong: &str) -> Html {
    let fleet = ui.api.store.view().fleet;
    let issuers = &fleet.settings().issuers;
    let main = html! {
        section class="card enter" {
            form class="stack" action="/ui/sign-in" method="post" {
                h1 { "Sign in" }
                @if !wrong.is_empty() { p class="wrong" role="alert" { (untrusted(wrong)) } }
                @for issuer in issuers {
                    a class="provider" href={ "/ui/sso?issuer=" (in_query(&issuer.name)) "&to=" (in_query(to)) } { "Continue with " (issuer.name) }
                }
                input type="hidden" name="to" value=(to);
                // Password managers expect a username field next to the password.
                input type="text" name="username" autocomplete="username" value="navarch" hidden;
                label { (if issuers.is_empty() { "Token" } else { "Or use a token" }) input type="password" name="token" required autofocus[issuers.is_empty()] autocomplete="current-password" spellcheck="false" aria-describedby="hint"; }
                p id="hint" { "An admin can create a token with " code { "navarch token create" } ". You stay signed in for 12 hours." }
                button class=[issuers.is_empty().then_some("main")] { "Sign in" }
            }
        }
    };
    bare("Sign in", &main)
}

pub(super) async fn enter(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    from: Option<Extension<ClientAddress>>,
    Form(entry): Form<Entry>,
) -> Response {
    let opened = check_origin(&headers, &uri).and_then(|origin| {
        let is_secure = origin.starts_with("https:");
        if !is_secure && !session::is_loopback_origin(&origin) {
            return Err(tonic::Status::failed_precondition(
                "a token entered here would cross the network unencrypted: set server.tls, and \
                 open this page over https",
            ));
        }
        session::open(&ui.gate, &entry.token, is_secure)
    });
    match opened {
        Ok(cookie) => {
            ([(header::SET_COOKIE, cookie)], Redirect::to(destination(&entry.to))).into_response()
        }
        Err(status) => {
            let from = from.map(|Extension(ClientAddress(address))| address);
            ui.api.auth.penalize(from, ui.api.clock()).await;
            (StatusCode::FORBIDDEN, form(&ui, &entry.to, status.message())).into_response()
        }
    }
}

pub(super) async fn leave(State(ui): State<Arc<Ui>>, uri: Uri, headers: HeaderMap) -> Response {
    if let Err(status) = check_origin(&headers, &uri) {
        return failed(&status);
    }
    let mut response = Redirect::to("/ui/sign-in").into_response();
    if let Ok(principal) = session::admit(&ui.gate, &headers)
        && principal.is_session()
    {
        let ended: Result<SignOutResponse, _> =
            call(&ui, &principal, &format!("{OPERATOR}/SignOut"), "", &SignOutRequest {}).await;
        if let Err(status) = ended {
            response = form(
                &ui,
                "",
                &format!(
                    "This browser is signed out, but the server could not end the session: {}",
                    status.message()
                ),
            )
            .into_response();
        }
    }
    for cookie in session::closed() {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}
