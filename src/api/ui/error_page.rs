//! The pages for failed requests.

use axum::{
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use maud::html;
use tonic::{Code, Status};

use super::{format, page};

/// Renders the error page for a failed request.
pub(super) fn failed(status: &Status) -> Response {
    let code = match status.code() {
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
        Code::Unavailable | Code::DeadlineExceeded => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    };
    let main = html! {
        section class="card enter" {
            form class="stack" action="/ui/" method="get" {
                h1 { "Request failed" }
                p { (format::untrusted(status.message())) }
                button class="main" { "Back to the fleet" }
            }
        }
    };
    (code, page::bare("Request failed", &main)).into_response()
}

pub(super) fn not_found_page(what: &str, name: &str) -> Response {
    failed(&Status::not_found(format!("there is no {what} {name}")))
}
