//! The web UI, served under `/ui/`. Pages are rendered on the server and work without JavaScript.
//!
//! | module | purpose |
//! |---|---|
//! | `fleet`, `pool`, `nodes`, `node`, `operations`, `events`, `config`, `replicas`, `sign_in` | one page each |
//! | `incidents`, `reliability` | the records of outages, and their report |
//! | `node_filter`, `bulk` | the search of the node table, and actions on many nodes |
//! | `gpus` | the table of a node's GPUs |
//! | `repair` | the repairs that a node allows, and their preview |
//! | `sso` | signing in through an identity provider |
//! | `problems`, `attention` | the problems, and the nodes that are out of service |
//! | `lifecycle` | the details of a node's state, and the buttons of its operation |
//! | `topology` | nodes' locations |
//! | `square`, `chart` | the node status square and the 24-hour pool chart |
//! | `page` | the common page layout and the caller's view of the fleet |
//! | `state`, `error_page` | the state that the handlers share, and the pages for failed requests |
//! | `shared`, `page_cache` | a cache of the fleet page, shared between viewers |
//! | `format` | formatting of numbers, times and untrusted text |
//! | `session` | session cookies |
//! | `form`, `actions` | forms that make changes through the regular API methods |
//! | `faults` | the confirmation before a node's faults are cleared |
//! | `assets` | the style sheet and script |

mod actions;
mod assets;
mod attention;
mod bulk;
mod chart;
mod config;
mod error_page;
mod events;
mod faults;
mod fleet;
mod form;
mod format;
mod gpus;
mod hardware;
mod incidents;
mod jobs;
mod lifecycle;
mod node;
mod node_filter;
mod nodes;
mod operations;
mod page;
mod page_cache;
mod pause;
mod pool;
mod problems;
mod reliability;
mod repair;
mod replicas;
mod rollouts;
mod session;
mod shared;
mod sign_in;
mod square;
mod sso;
mod state;
mod topology;

use std::sync::Arc;

use axum::{
    Router,
    extract::{Query, Request, State},
    http::{HeaderMap, HeaderValue, Uri, header},
    middleware::{Next, from_fn},
    response::{IntoResponse as _, Redirect, Response},
    routing::get,
};
use maud::Html;
use navarch_proto::api::{GetNodeMetricsRequest, GetNodeMetricsResponse};
use tonic::Status;

use self::{
    error_page::{failed, not_found_page},
    form::Named,
    format::in_query,
    page_cache::SharedPages,
    state::Ui,
};
use super::{auth::authorizer::TokenAuthorizer, call::Api, dispatch::dispatcher::Dispatcher};

/// The Content Security Policy. It allows only the UI's own styles, script and forms, so injected
/// markup cannot run.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; connect-src 'self'; form-action 'self'; \
                      base-uri 'none'; frame-ancestors 'none'";

/// Returns the routes of the web UI.
pub fn ui(api: Arc<Api>, gate: Arc<TokenAuthorizer>, dispatcher: Dispatcher) -> Router {
    let pages = Router::new()
        .route("/ui/", get(show_fleet))
        .route("/ui/pool", get(show_pool).post(actions::of_pool))
        .route("/ui/node", get(show_node).post(actions::of_node))
        .route("/ui/job", get(jobs::show))
        .route("/ui/repair", get(repair::show))
        .route("/ui/problem", axum::routing::post(actions::of_problem))
        .route("/ui/ticket", get(incidents::download_ticket))
        .route("/ui/pause", axum::routing::post(actions::of_fleet))
        .route("/ui/rollout", axum::routing::post(actions::of_rollout))
        .route("/ui/nodes", get(nodes::show).post(bulk::submit))
        .route("/ui/operations", get(operations::show))
        .route("/ui/incidents", get(incidents::show_list))
        .route("/ui/incident", get(incidents::show_one).post(actions::of_incident))
        .route("/ui/reliability", get(reliability::show))
        .route("/ui/config", get(config::show))
        .route("/ui/sso", get(sso::begin))
        .route("/ui/sso/callback", get(sso::finish))
        .route("/ui/journal", get(show_journal))
        .route("/ui/replicas", get(show_replicas))
        .route("/ui/sign-in", get(sign_in::show).post(sign_in::enter))
        .route("/ui/sign-out", axum::routing::post(sign_in::leave))
        .with_state(Arc::new(Ui { api, gate, dispatcher, shared: SharedPages::default() }))
        .layer(from_fn(with_policy));
    Router::new()
        .route("/", get(redirect_browsers))
        .route("/ui", get(|| async { Redirect::permanent("/ui/") }))
        .route("/ui/assets/{file}", get(assets::serve))
        .merge(pages)
}

/// Redirects browsers from `/` to the web UI. Other clients get a hint.
async fn redirect_browsers(headers: HeaderMap) -> Response {
    let accepts = headers.get(header::ACCEPT).and_then(|value| value.to_str().ok());
    if accepts.is_some_and(|accepts| accepts.contains("text/html")) {
        return Redirect::to("/ui/").into_response();
    }
    navarch_connect::refusal(Status::not_found(
        "nothing is served at /; the web UI is at /ui/, and /openapi.json describes the API",
    ))
}

async fn with_policy(request: Request, next: Next) -> Response {
    let mut response = next.run(request).await;
    let headers = response.headers_mut();
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // With `no-referrer`, browsers would send `Origin: null` on form posts and fail the origin
        // check.
        (header::REFERRER_POLICY, "same-origin"),
        (header::CACHE_CONTROL, "no-store"),
    ] {
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}

async fn show_fleet(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(params): Query<fleet::FleetParams>,
) -> Result<Response, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let wanted = params.find.trim().to_owned();
    if wanted.is_empty() {
        let path = uri.path_and_query().map_or("", |path| path.as_str());
        let page = ui.shared.get(&ui, path, &headers, ctx, params).await;
        return page.map(|page| page.into_response()).map_err(|status| failed(&status));
    }
    let target = match (ctx.fleet.pool(&wanted), ctx.fleet.node(&wanted)) {
        (Some(_), _) => format::pool_url(&wanted),
        (None, Some(_)) => format::node_url(&wanted),
        (None, None) if ctx.has_leader() && jobs::explain(&ui, &ctx, &wanted).await.is_ok() => {
            jobs::url(&wanted)
        }
        (None, None) => format!("/ui/nodes?q={}", in_query(&wanted)),
    };
    Ok(Redirect::to(&target).into_response())
}

async fn show_pool(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let pool = ctx.fleet.pool(&named.name).cloned();
    let pool = pool.ok_or_else(|| not_found_page("pool", &named.name))?;
    Ok(pool::pool(&ctx, &pool, named.by == "topology"))
}

async fn show_node(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    Query(named): Query<Named>,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    let node = ctx.fleet.node(&named.id).cloned();
    let node = node.ok_or_else(|| not_found_page("node", &named.id))?;
    let jobs = jobs::of_node(&ui, &ctx, &named.id).await;
    let request = GetNodeMetricsRequest { node_id: named.id };
    let path = "/navarch.OperatorService/GetNodeMetrics";
    // Only the leader has GPU metrics. If the call fails, the page shows them as not reported.
    let metrics: Result<GetNodeMetricsResponse, _> =
        actions::call(&ui, &ctx.principal, path, "", &request).await;
    Ok(node::node(&ctx, &node, &metrics.unwrap_or_default(), &jobs))
}

async fn show_journal(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
    filter: Query<events::Filter>,
) -> Result<Html, Response> {
    Ok(events::journal(&ui.page_context(&headers, &uri)?, filter))
}

async fn show_replicas(
    State(ui): State<Arc<Ui>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<Html, Response> {
    let ctx = ui.page_context(&headers, &uri)?;
    Ok(replicas::replicas(&ctx, &replicas::list(&ui, &ctx).await))
}
