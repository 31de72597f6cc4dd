//! Caches the rendered fleet page for all its viewers, because rendering it for a large fleet takes
//! most of a second.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use axum::{http::HeaderMap, response::Html};
use bytes::Bytes;
use navarch_host::Instant;
use tonic::Status;

use super::{
    Ui,
    fleet::{FleetParams, fleet},
    page::PageContext,
    replicas,
};
use crate::{auth::principal::Principal, dispatch::frame::APPLIED_INDEX};

/// The minimum cache lifetime of a page. A slow page is cached for `CACHE_FACTOR` times its render
/// time, so rendering uses at most a twentieth of a core.
const MIN_CACHE_TIME: Duration = Duration::from_secs(2);
const CACHE_FACTOR: u32 = 20;

/// Recently rendered fleet pages, keyed by path and caller.
#[derive(Default)]
pub(super) struct SharedPages {
    cached: Mutex<Vec<CachedPage>>,
    /// Ensures that only one page is rendered at a time.
    rendering: tokio::sync::Mutex<()>,
}

struct CachedPage {
    until: Instant,
    index: u64,
    /// The request path, including the query string.
    path: String,
    principal: Principal,
    text: Bytes,
}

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

    fn find(&self, ctx: &PageContext, path: &str, shown: u64) -> Option<Html<Bytes>> {
        let cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let now = ctx.api.clock().now();
        let fits = |cached: &&CachedPage| {
            cached.until > now
                && cached.index >= shown
                && cached.path == path
                && cached.principal == ctx.principal
        };
        cached.iter().find(fits).map(|cached| Html(cached.text.clone()))
    }

    fn keep(&self, new: CachedPage, now: Instant) {
        let mut cached = self.cached.lock().unwrap_or_else(PoisonError::into_inner);
        let is_other = |old: &CachedPage| old.path != new.path || old.principal != new.principal;
        cached.retain(|old| old.until > now && is_other(old));
        cached.push(new);
    }
}
