use std::{sync::Arc, time::Duration};

use axum::{
    Router,
    extract::State,
    http::{StatusCode, header, request::Parts},
    response::IntoResponse,
    routing::get,
};

use crate::{auth::authorizer::TokenGate, call::Api, metrics::registry};

/// A replica that cannot confirm within this time that it is up to date is not ready; two failed probes
/// stay below the two seconds after which a cut-off follower must say so.
const READY_TIMEOUT: Duration = Duration::from_millis(800);

/// `/healthz` (this process runs), `/readyz` (it can serve an up-to-date answer) and `/metrics`, all
/// without a token.
pub fn probes(api: Arc<Api>) -> Router {
    let metrics = Router::new().route("/metrics", get(expose)).with_state(Arc::clone(&api));
    probes_beside(api, metrics)
}

/// The same, where `/metrics` is only for those whom `gate` lets read the whole fleet.
pub fn probes_behind(api: Arc<Api>, gate: Arc<TokenGate>) -> Router {
    let metrics = get(|State(api): State<Arc<Api>>, parts: Parts| async move {
        match gate.admit_reader(&parts.headers) {
            Ok(()) => expose(State(api)).await.into_response(),
            Err(status) => gate.refuse(&parts, status).await,
        }
    });
    let metrics = Router::new().route("/metrics", metrics).with_state(Arc::clone(&api));
    probes_beside(api, metrics)
}

fn probes_beside(api: Arc<Api>, metrics: Router) -> Router {
    Router::new()
        .route("/healthz", get(|| async { "ok\n" }))
        .route("/readyz", get(ready))
        .with_state(api)
        .merge(metrics)
}

/// Whether this replica can serve an up-to-date answer now; else why not.
pub(crate) async fn readiness(api: &Api) -> Result<(), String> {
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
    let text = api.exposition.text(api.clock(), &*api.spawner, make).await;
    ([(header::CONTENT_TYPE, OPEN_METRICS)], text)
}
