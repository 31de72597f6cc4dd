use std::{collections::BTreeMap, sync::Arc};

use axum::{Json, Router, extract::State, http::StatusCode, routing::post};
use navarch_host::{Mutex, MutexGuard};
use serde::Deserialize;
use tokio::net::TcpListener;

use crate::{error::ChaosError, host::Host};

/// One in this many webhook calls fails with a retryable error.
const REJECT_EVERY: usize = 7;

/// The fields of a health notification that this test checks.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub(super) struct Notification {
    pub(super) event_index: u64,
    pub(super) node_id: String,
    pub(super) to: String,
}

/// A health webhook receiver that periodically rejects calls.
#[derive(Clone, Default)]
pub(super) struct Recipient(Arc<Mutex<CallLog>>);

#[derive(Default)]
struct CallLog {
    calls: usize,
    rejections: usize,
    /// The accepted notifications, in order of arrival.
    received: Vec<Notification>,
}

impl Recipient {
    /// Starts the webhook server on a free port and returns its URL.
    pub(super) async fn listen(&self, host: &Host) -> Result<String, ChaosError> {
        let listener = TcpListener::bind("127.0.0.1:0").await;
        let listener = listener.map_err(ChaosError::system("bind the webhook port"))?;
        let address =
            listener.local_addr().map_err(ChaosError::system("get the webhook address"))?;
        let router = Router::new().route("/health", post(Self::receive)).with_state(self.clone());
        host.spawner.spawn("recipient", async move {
            // The server runs until the process exits.
            let _ = axum::serve(listener, router).await;
        });
        Ok(format!("http://{address}/health"))
    }

    async fn receive(
        State(recipient): State<Self>,
        Json(received): Json<Notification>,
    ) -> StatusCode {
        let mut log = recipient.lock();
        log.calls += 1;
        if log.calls.is_multiple_of(REJECT_EVERY) {
            log.rejections += 1;
            return StatusCode::INTERNAL_SERVER_ERROR;
        }
        log.received.push(received);
        StatusCode::OK
    }

    /// Returns the number of rejected calls.
    pub(super) fn rejections(&self) -> usize {
        self.lock().rejections
    }

    /// Returns the accepted notifications, in order of arrival.
    pub(super) fn received(&self) -> Vec<Notification> {
        self.lock().received.clone()
    }

    /// Returns the number of accepted notifications for each event log index.
    pub(super) fn counts(&self) -> BTreeMap<u64, usize> {
        let mut counts = BTreeMap::new();
        for received in &self.lock().received {
            *counts.entry(received.event_index).or_default() += 1;
        }
        counts
    }

    fn lock(&self) -> MutexGuard<'_, CallLog> {
        self.0.lock()
    }
}
