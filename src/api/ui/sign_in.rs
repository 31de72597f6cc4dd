use std::sync::Arc;

use axum::{
    Extension, Form,
    extract::{Query, State},
    http::{HeaderMap, StatusCode, Uri, header},
    response::{IntoResponse as _, Redirect, Response},
};
use maud::{Markup, html};
use navarch_connect::listener::ClientAddress;
use serde::Deserialize;

use super::{Ui, actions::check_origin, format::untrusted, page::bare, session};

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Entry {
    token: String,
    /// The page to redirect to after signing in.
    to: String,
}

pub(super) async fn show(Query(entry): Query<Entry>) -> Markup {
    form(&entry.to, "")
}

fn form(to: &str, wrong: &str) -> Markup {
    let main = html! {
        section class="card enter" {
            form class="stack" action="/ui/sign-in" method="post" {
                h1 { "Sign in" }
                input type="hidden" name="to" value=(to);
                // Password managers expect a username field next to the password.
                input type="text" name="username" autocomplete="username" value="navarch" hidden;
                label { "Token" input type="password" name="token" required autofocus autocomplete="current-password" spellcheck="false" aria-describedby="hint"; }
                @if !wrong.is_empty() { p class="wrong" role="alert" { (untrusted(wrong)) } }
                p id="hint" { "An admin can create a token with " code { "navarch token create" } ". You stay signed in for 12 hours." }
                button class="main" { "Sign in" }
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
            // Only UI paths are allowed, to prevent an open redirect such as `//other.example`.
            let is_ours = entry.to.starts_with("/ui/") && !entry.to.contains(['\\', '\r', '\n']);
            let to = if is_ours { entry.to.as_str() } else { "/ui/" };
            ([(header::SET_COOKIE, cookie)], Redirect::to(to)).into_response()
        }
        Err(status) => {
            let from = from.map(|Extension(ClientAddress(address))| address);
            ui.api.auth.failures.note(from);
            if let Some(from) = from {
                let clock = ui.api.clock();
                clock.sleep(ui.api.auth.failure_delay.delay(from, clock.now())).await;
            }
            (StatusCode::FORBIDDEN, form(&entry.to, status.message())).into_response()
        }
    }
}

pub(super) async fn leave(uri: Uri, headers: HeaderMap) -> Response {
    if let Err(status) = check_origin(&headers, &uri) {
        return super::failed(&status);
    }
    let mut response = Redirect::to("/ui/sign-in").into_response();
    for cookie in session::closed() {
        response.headers_mut().append(header::SET_COOKIE, cookie);
    }
    response
}
