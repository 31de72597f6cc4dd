//! Caches the rendered fleet page for all its viewers, because rendering it for a large fleet takes
//! most of a second.

use std::time::Duration;

use axum::{http::HeaderMap, response::Html};
use bytes::Bytes;
use tonic::Status;

use super::{
    fleet::{FleetParams, fleet},
    page::PageContext,
    page_cache::{CachedPage, SharedPages},
    replicas,
    state::Ui,
};
use crate::dispatch::frame::APPLIED_INDEX;

/// The minimum cache lifetime of a page. A slow page is cached for `CACHE_FACTOR` times its render
/// time, so rendering uses at most a twentieth of a core.
const MIN_CACHE_TIME: Duration = Duration::from_secs(2);
const CACHE_FACTOR: u32 = 20;

impl SharedPages {
    /// Returns the page at `path`, from the cache if it is recent enough. An auto-refresh never
    /// gets an older page than the one that the browser already shows, and a fresh load includes
    /// the caller's earlier changes.
    pub(super) async fn get(
        &self,
        ui: &Ui,
        path: &str,
        headers: &HeaderMap,
        ctx: PageContext,
        params: FleetParams,
    ) -> Result<Html<Bytes>, Status> {
        let shown = headers.get(APPLIED_INDEX).and_then(|index| index.to_str().ok()?.parse().ok());
        let shown = shown.unwrap_or(ctx.index);
        if let Some(cached) = self.find(&ctx, path, shown) {
            return Ok(cached);
        }
        let _guard = self.rendering.lock().await;
        if let Some(cached) = self.find(&ctx, path, shown) {
            return Ok(cached);
        }
        let group = replicas::list(ui, &ctx).await;
        let started = ui.api.clock().now();
        let (index, principal) = (ctx.index, ctx.principal.clone());
        let make = move || Bytes::from(fleet(&ctx, &params, &group).into_string());
        let text = ui.dispatcher.run_offloaded(make).await?;
        let now = ui.api.clock().now();
        let until = now + MIN_CACHE_TIME.max(now.since(started) * CACHE_FACTOR);
        self.keep(
            CachedPage { until, index, path: path.to_owned(), principal, text: text.clone() },
            now,
        );
        Ok(Html(text))
    }
}
