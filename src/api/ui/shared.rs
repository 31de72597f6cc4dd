//! The fleet's page, made once for all who watch it: of a large fleet that takes most of a second.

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
    fleet::{Look, fleet},
    page::Seen,
    replicas,
};
use crate::{auth::principal::Principal, dispatch::frame::APPLIED_INDEX};

/// For so long a page is shown again, and for so many times what it took to make: a twentieth of a core at most.
const LASTS: Duration = Duration::from_secs(2);
const TIMES: u32 = 20;

/// The pages of the last seconds.
#[derive(Default)]
pub(super) struct SharedPages {
    made: Mutex<Vec<Made>>,
    /// One is made at a time.
    making: tokio::sync::Mutex<()>,
}

struct Made {
    until: Instant,
    index: u64,
    /// With its query.
    path: String,
    principal: Principal,
    text: Bytes,
}

impl SharedPages {
    /// The page at `path`. It holds all that its caller can know of: what his browser shows already, or, if he opens it, what a form
    /// of his did before.
    pub(super) async fn get(
        &self,
        ui: &Ui,
        (path, headers): (&str, &HeaderMap),
        (seen, look): (Seen, Look),
    ) -> Result<Html<Bytes>, Status> {
        let shown = headers.get(APPLIED_INDEX).and_then(|index| index.to_str().ok()?.parse().ok());
        let shown = shown.unwrap_or(seen.index);
        if let Some(made) = self.find(&seen, path, shown) {
            return Ok(made);
        }
        let _turn = self.making.lock().await;
        if let Some(made) = self.find(&seen, path, shown) {
            return Ok(made);
        }
        let group = replicas::list(ui, &seen).await;
        let begun = ui.api.clock().now();
        let (index, principal) = (seen.index, seen.principal.clone());
        let make = move || Bytes::from(fleet(&seen, &look, &group).into_string());
        let text = ui.dispatcher.aside(make).await?;
        let now = ui.api.clock().now();
        let until = now + LASTS.max(now.since(begun) * TIMES);
        self.keep(Made { until, index, path: path.to_owned(), principal, text: text.clone() }, now);
        Ok(Html(text))
    }

    fn find(&self, seen: &Seen, path: &str, shown: u64) -> Option<Html<Bytes>> {
        let made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        let now = seen.api.clock().now();
        let fits = |made: &&Made| {
            made.until > now
                && made.index >= shown
                && made.path == path
                && made.principal == seen.principal
        };
        made.iter().find(fits).map(|made| Html(made.text.clone()))
    }

    fn keep(&self, new: Made, now: Instant) {
        let mut made = self.made.lock().unwrap_or_else(PoisonError::into_inner);
        let is_other = |old: &Made| old.path != new.path || old.principal != new.principal;
        made.retain(|old| old.until > now && is_other(old));
        made.push(new);
    }
}
