//! Serves the style sheet and script. Their URLs contain a content hash, so browsers can cache them
//! indefinitely.

use std::sync::LazyLock;

use axum::{
    extract::Path,
    http::{StatusCode, header},
    response::{IntoResponse, Response},
};

const STYLE: &str = concat!(
    include_str!("assets/style.css"),
    include_str!("assets/tables.css"),
    include_str!("assets/media.css")
);
const SCRIPT: &str = include_str!("assets/page.js");

static STYLE_URL: LazyLock<String> = LazyLock::new(|| url("style", "css", STYLE));
static SCRIPT_URL: LazyLock<String> = LazyLock::new(|| url("page", "js", SCRIPT));

fn url(name: &str, kind: &str, text: &str) -> String {
    let hash = blake3::hash(text.as_bytes()).to_hex();
    format!("/ui/assets/{name}-{}.{kind}", &hash[..12])
}

pub(super) fn style_url() -> &'static str {
    &STYLE_URL
}

pub(super) fn script_url() -> &'static str {
    &SCRIPT_URL
}

pub(super) async fn serve(Path(file): Path<String>) -> Response {
    // Any content hash in the URL is accepted, because during an upgrade the page may come from a
    // replica with different assets.
    let (kind, text) = match file.as_str() {
        file if file.starts_with("style") => ("text/css; charset=utf-8", STYLE),
        file if file.starts_with("page") => ("text/javascript; charset=utf-8", SCRIPT),
        _ => return (StatusCode::NOT_FOUND, "no such file\n").into_response(),
    };
    let is_ours = [style_url(), script_url()].iter().any(|url| url.ends_with(&file));
    let keep = if is_ours { "public, max-age=31536000, immutable" } else { "no-store" };
    ([(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, keep)], text).into_response()
}
