use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header, request::Parts},
    response::IntoResponse,
    routing::get,
};

use crate::{auth::authorizer::TokenAuthorizer, call::Api, metrics::registry};

/// How long a readiness probe waits to confirm that the replica is up to date. A partitioned
/// follower must report itself not ready within two seconds, and two timeouts fit into that time.
const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// Returns the unauthenticated routes `/healthz` (the process is running), `/readyz` (it is healthy
/// and can serve up-to-date reads) and `/metrics`.
pub fn probes(api: Arc<Api>) -> Router {
    let metrics = Router::new().route("/metrics", get(expose)).with_state(Arc::clone(&api));
    with_probes(api, metrics)
}

/// Returns the routes `/healthz`, `/readyz` and `/metrics`, where `/metrics` requires a token that
/// may read the whole fleet.
pub fn probes_behind(api: Arc<Api>, gate: Arc<TokenAuthorizer>) -> Router {
    let metrics = get(|State(api): State<Arc<Api>>, parts: Parts| async move {
        match gate.admit_reader(&parts.headers) {
            Ok(()) => expose(State(api)).await.into_response(),
            Err(status) => gate.refuse(&parts, status).await,
        }
    });
    let metrics = Router::new().route("/metrics", metrics).with_state(Arc::clone(&api));
    with_probes(api, metrics)
}

fn with_probes(api: Arc<Api>, metrics: Router) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .with_state(api)
        .merge(metrics)
}

/// Checks that this replica is healthy and can serve a linearizable read, and returns the reason if
/// not.
pub(crate) async fn readiness(api: &Api) -> Result<(), String> {
    if let Some(problem) = api.replica().problem().or_else(|| api.store.superseded()) {
        return Err(problem);
    }
    let deadline = api.clock().now() + READY_TIMEOUT;
    match api.store.linearizable_view(deadline).await {
        Ok(_) => Ok(()),
        Err(error) => Err(error.to_string()),
    }
}

async fn ready(State(api): State<Arc<Api>>) -> impl IntoResponse {
    match readiness(&api).await {
        Ok(()) => (StatusCode::OK, "ready\n".to_owned()),
        Err(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")),
    }
}

async fn expose(State(api): State<Arc<Api>>) -> impl IntoResponse {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let make = {
        let api = Arc::clone(&api);
        move || registry::expose(&api)
    };
    let text = api.metrics.exposition.text(api.clock(), &*api.spawner, make).await;
    ([(header::CONTENT_TYPE, OPEN_METRICS)], text)
}
