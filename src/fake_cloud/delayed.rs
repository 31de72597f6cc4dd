use std::{sync::Arc, time::Duration};

use navarch_provider::timestamp::millis;

use super::{
    audit_log::{AuditLogClosed, Change},
    cloud_state::CloudState,
    inner::{Delayed, Note, RequestInfo},
};

/// Maximum number of launches that injected faults may delay at once. Further launches take effect
/// immediately.
const DELAYED_LIMIT: usize = 10_000;

impl CloudState {
    /// Accepts a launch request that takes effect after `delay`. Returns `false` if the request
    /// cannot be delayed, for example because its key is already known.
    pub(super) async fn launch_later(
        self: &Arc<Self>,
        request_info: &RequestInfo,
        body: &[u8],
        delay: Duration,
    ) -> Result<bool, AuditLogClosed> {
        let key = request_info.key.clone().unwrap_or_default();
        let (Ok(body), false) = (std::str::from_utf8(body), key.is_empty()) else {
            return Ok(false);
        };
        {
            let inner = self.lock();
            let known = inner.cloud.knows(&key) || inner.delayed.contains_key(&key);
            if known || inner.delayed.len() >= DELAYED_LIMIT {
                return Ok(false);
            }
        }
        self.record(request_info, |inner, now_ms| {
            let delayed =
                Delayed { body: body.to_owned(), due_ms: now_ms.saturating_add(millis(delay)) };
            let note = Note {
                change: Some(Change::Delayed {
                    key: key.clone(),
                    body: delayed.body.clone(),
                    due_ms: delayed.due_ms,
                }),
                ..Note::default()
            };
            if inner.cloud.knows(&key) {
                // A concurrent request has already launched the machine, so there is nothing to
                // delay.
                return (true, Note::default());
            }
            inner.delayed.insert(key.clone(), delayed.clone());
            self.schedule(key, delayed, now_ms);
            (true, note)
        })
        .await
    }

    /// Executes a delayed launch when it is due, unless a retry has executed it by then.
    pub(super) fn schedule(self: &Arc<Self>, key: String, delayed: Delayed, now_ms: u64) {
        let cloud_state = Arc::clone(self);
        let wait = Duration::from_millis(delayed.due_ms.saturating_sub(now_ms));
        self.spawner.spawn("delayed-commit", async move {
            tokio::select! {
                () = cloud_state.clock.sleep(wait) => {}
                () = cloud_state.stop.cancelled() => return,
            }
            let request_info = RequestInfo {
                method: "POST".to_owned(),
                key: Some(key.clone()),
                caller: "fake-cloud (delayed commit)".to_owned(),
                ..RequestInfo::default()
            };
            let waiting = cloud_state.lock().delayed.contains_key(&key);
            if waiting && cloud_state.order(&request_info, delayed.body.as_bytes()).await.is_err() {
                tracing::error!(key, "a delayed launch was lost because the audit log is closed");
            }
        });
    }
}
