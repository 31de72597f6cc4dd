//! Stores rendered pages until they expire.

use axum::response::Html;
use bytes::Bytes;
use navarch_host::{Instant, Mutex};

use super::page::PageContext;
use crate::auth::principal::Principal;

/// Recently rendered fleet pages, keyed by path and caller.
#[derive(Default)]
pub(super) struct SharedPages {
    cached: Mutex<Vec<CachedPage>>,
    /// Ensures that only one page is rendered at a time.
    pub(super) rendering: tokio::sync::Mutex<()>,
}

pub(super) struct CachedPage {
    pub(super) until: Instant,
    pub(super) index: u64,
    /// The request path, including the query string.
    pub(super) path: String,
    pub(super) principal: Principal,
    pub(super) text: Bytes,
}

impl SharedPages {
    pub(super) fn find(&self, ctx: &PageContext, path: &str, shown: u64) -> Option<Html<Bytes>> {
        let cached = self.cached.lock();
        let now = ctx.api.clock().now();
        let fits = |cached: &&CachedPage| {
            cached.until > now
                && cached.index >= shown
                && cached.path == path
                && cached.principal == ctx.principal
        };
        cached.iter().find(fits).map(|cached| Html(cached.text.clone()))
    }

    pub(super) fn keep(&self, new: CachedPage, now: Instant) {
        let mut cached = self.cached.lock();
        let is_other = |old: &CachedPage| old.path != new.path || old.principal != new.principal;
        cached.retain(|old| old.until > now && is_other(old));
        cached.push(new);
    }
}
