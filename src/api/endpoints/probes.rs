use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header, request::Parts},
    response::IntoResponse,
    routing::get,
};
use navarch_config::MetricsAccess;

use crate::{auth::authorizer::TokenAuthorizer, call::Api, metrics::registry};

/// How long a readiness probe waits to confirm that the replica is up to date. A partitioned
/// follower must report itself not ready within two seconds, and two timeouts fit into that time.
const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// Returns the unauthenticated routes `/healthz` (the process is running) and `/readyz` (it is
/// healthy and can serve up-to-date reads), and `/metrics`, to which `access` applies.
pub fn probes(api: Arc<Api>, gate: Arc<TokenAuthorizer>, access: MetricsAccess) -> Router {
    let metrics = get(move |State(api): State<Arc<Api>>, parts: Parts| async move {
        if access == MetricsAccess::Token
            && let Err(status) =
                gate.check_machine(&parts).and_then(|()| gate.admit_reader(&parts.headers))
        {
            return gate.refuse(&parts, status).await;
        }
        expose(api).await.into_response()
    });
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .route("/metrics", metrics)
        .with_state(api)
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

async fn expose(api: Arc<Api>) -> impl IntoResponse {
    const OPEN_METRICS: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
    let make = {
        let api = Arc::clone(&api);
        move || registry::expose(&api)
    };
    let text = api.metrics.exposition.text(api.clock(), &*api.spawner, make).await;
    ([(header::CONTENT_TYPE, OPEN_METRICS)], text)
}
