//! The fleet in a browser, under `/ui/`: pages that are made here, whole, so that they can be read without script.
//!
//! | file | for |
//! |---|---|
//! | `fleet`, `pool`, `node`, `journal`, `replicas`, `sign_in` | one page each |
//! | `attention` | what wants a person |
//! | `square`, `chart` | a machine, and a pool's day, as pictures |
//! | `page` | the frame of all pages, and the fleet as the caller may see it |
//! | `shared` | the fleet's page, made once for all who watch it |
//! | `words` | figures, times and foreign texts |
//! | `session` | who looks |
//! | `form`, `actions` | forms that change something, by the same methods as everybody calls |
//! | `faults` | the confirmation before a node with an active fault is uncordoned |
//! | `assets` | style sheet and script |

mod actions;
mod assets;
mod attention;
mod chart;
mod faults;
mod fleet;
mod form;
mod journal;
mod node;
mod page;
mod pool;
mod replicas;
mod session;
mod shared;
mod sign_in;
mod square;
mod words;

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, Request, State},
    http::{HeaderMap, HeaderValue, StatusCode, Uri, header},
    middleware::{Next, from_fn},
    response::{IntoResponse as _, Redirect, Response},
    routing::get,
};
use maud::{Markup, html};
use navarch_proto::api::{GetNodeMetricsRequest, GetNodeMetricsResponse};
use serde::Deserialize;
use tonic::{Code, Status};

use self::{page::Seen, shared::SharedPages, words::in_query};
use super::{auth::authorizer::TokenGate, call::Api, dispatch::dispatcher::Dispatcher};

/// Nothing but our own style sheet, script and forms: a text that got out of its place can do nothing.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// What the pages are made of.
struct Ui {
    api: Arc<Api>,
    gate: Arc<TokenGate>,
    dispatcher: Dispatcher,
    shared: SharedPages,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
struct Named {
    id: String,
    name: String,
}

/// The routes of the pages.
pub fn ui(api: Arc<Api>, gate: Arc<TokenGate>, dispatcher: Dispatcher) -> Router {
    let pages = Router::new()
        .route("/ui/", get(show_fleet))
        .route("/ui/pool", get(show_pool).post(actions::of_pool))
        .route("/ui/node", get(show_node).post(actions::of_node))
        .route("/ui/journal", get(show_journal))
        .route("/ui/replicas", get(show_replicas))
        .route("/ui/sign-in", get(sign_in::show).post(sign_in::enter))
        .route("/ui/sign-out", axum::routing::post(sign_in::leave))
        .with_state(Arc::new(Ui { api, gate, dispatcher, shared: SharedPages::default() }))
        .layer(from_fn(with_policy));
    Router::new()
        .route("/", get(lead_browsers))
        .route("/ui", get(|| async { Redirect::permanent("/ui/") }))
        .route("/ui/assets/{file}", get(assets::serve))
        .merge(pages)
}

/// A browser that only knows the address gets the page; programs get what they always got.
async fn lead_browsers(uri: Uri, headers: HeaderMap) -> Response {
    let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    if accepts.is_some_and(|accepts| accepts.contains("text/html")) {
        return Redirect::to("/ui/").into_response();
    }
    navarch_connect::nothing_at(&uri).into_response()
}

async fn with_policy(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // Under `no-referrer` browsers say `Origin: null` with a form.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

impl Ui {
    /// The fleet as whoever calls may see it, or the way to sign in.
    #[allow(clippy::result_large_err, reason = "it is handed to axum as it is")]
    fn seen(&self, headers: &HeaderMap, uri: &Uri) -> Result<Seen, Response> {
        match session::admit(&self.gate, headers) {
            Ok(principal) => Ok(Seen::new(&self.api, principal)),
            Err(status) if status.code() == Code::Unauthenticated => {
                let to = uri.path_and_query().map_or("/ui/", |path| path.as_str());
                Err(Redirect::to(&format!("/ui/sign-in?to={}", in_query(to))).into_response())
            }
            Err(status) => Err(failed(&status)),
        }
    }
}

/// Why something was not done, or not shown.
fn failed(status: &Status) -> Response {
    let code = match status.code() {
        Code::NotFound => StatusCode::NOT_FOUND,
        Code::PermissionDenied | Code::Unauthenticated => StatusCode::FORBIDDEN,
        Code::Unavailable | Code::DeadlineExceeded => StatusCode::SERVICE_UNAVAILABLE,
        _ => StatusCode::BAD_REQUEST,
    };
    let main = html! {
        section class="card enter" {
            form class="stack" action="/ui/" method="get" {
                h1 { "That did not work" }
                p { (words::foreign(status.message())) }
                button class="main" { "To the fleet" }
            }
        }
    };
    (code, page::bare("That did not work", &main)).into_response()
}

fn not_there(what: &str, name: &str) -> Response {
    failed(&Status::not_found(format!("there is no {what} {name}")))
}

async fn show_fleet(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(look): Query<fleet::Look>,
) -> Result<Response, Response> {
    let seen = ui.seen(&headers, &uri)?;
    let wanted = look.find.trim().to_owned();
    if wanted.is_empty() {
        let path = uri.path_and_query().map_or("", |path| path.as_str());
        let page = ui.shared.get(&ui, (path, &headers), (seen, look)).await;
        return page.map(|page| page.into_response()).map_err(|status| failed(&status));
    }
    let has_gpu = |node: &&Arc<navarch_fleet::Node>| {
        node.inventory().gpus.iter().any(|gpu| gpu.uuid == wanted)
    };
    let node = seen.fleet.node(&wanted).or_else(|| seen.fleet.nodes().find(has_gpu));
    let part = || seen.fleet.nodes().find(|node| node.id.as_str().contains(&wanted));
    match (seen.fleet.pool(&wanted), node.or_else(part)) {
        (Some(pool), _) => Ok(Redirect::to(&words::pool_url(pool.name.as_str())).into_response()),
        (None, Some(node)) => Ok(Redirect::to(&words::node_url(node.id.as_str())).into_response()),
        (None, None) => Err(not_there("node, pool or GPU", &wanted)),
    }
}

async fn show_pool(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Markup, Response> {
    let seen = ui.seen(&headers, &uri)?;
    let pool = seen.fleet.pool(&named.name).cloned();
    let pool = pool.ok_or_else(|| not_there("pool", &named.name))?;
    Ok(pool::pool(&seen, &pool))
}

async fn show_node(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Markup, Response> {
    let seen = ui.seen(&headers, &uri)?;
    let node = seen.fleet.node(&named.id).cloned();
    let node = node.ok_or_else(|| not_there("node", &named.id))?;
    let request = GetNodeMetricsRequest { node_id: named.id };
    let path = "/navarch.OperatorService/GetNodeMetrics";
    // The leader alone knows them: without one the page says that nobody told.
    let figures: Result<GetNodeMetricsResponse, _> =
        actions::call(&ui, &seen.principal, (path, ""), &request).await;
    Ok(node::node(&seen, &node, &figures.unwrap_or_default()))
}

async fn show_journal(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    filter: Query<journal::Filter>,
) -> Result<Markup, Response> {
    Ok(journal::journal(&ui.seen(&headers, &uri)?, filter))
}

async fn show_replicas(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Markup, Response> {
    let seen = ui.seen(&headers, &uri)?;
    Ok(replicas::replicas(&seen, &replicas::list(&ui, &seen).await))
}
