//! Saves the evidence of a fault. The leader requests it in its responses to health reports and
//! heartbeats. It is no node command, because a collector that hangs would block later commands.
//!
//! | File | Contents |
//! |---|---|
//! | `collection` | The stages of one collection, each of which is reported |
//! | `readings`, `summary` | The GPUs' last readings, and the excerpt that the incident stores |
//! | `vendor_report` | Runs the diagnostic `collect` |
//! | `archive` | The size-limited directory of archives |
//! | `upload` | Runs the upload command |

mod archive;
mod collection;
#[cfg(test)]
mod evidence_test;
mod readings;
mod summary;
mod upload;
mod vendor_report;

use std::{io, sync::Arc, time::Duration};

use navarch_fleet::EVIDENCE_UPLOAD;
use navarch_host::{Instant, Mutex, Spawner};
use navarch_proto::api::{EvidenceRequest, GpuMetrics};
use tokio::sync::Notify;

use self::{collection::Collection, readings::Readings};
use crate::{Diagnostic, gpu::GpuReading, shared::Shared};

/// The most time that the leader can give a collection.
const MAX_TIME: Duration = Duration::from_secs(3_600);

/// The agent's settings and state for evidence.
pub(crate) struct Recorder {
    upload: Option<Diagnostic>,
    spawner: Arc<dyn Spawner>,
    readings: Mutex<Readings>,
    /// The leader's latest request, and the time at which the repair stops waiting.
    pending: Mutex<Option<(EvidenceRequest, Instant)>>,
    requested: Notify,
}

impl Recorder {
    pub(crate) fn new(upload: Option<Diagnostic>, spawner: Arc<dyn Spawner>) -> Self {
        let (readings, pending) = (Mutex::default(), Mutex::default());
        Self { upload, spawner, readings, pending, requested: Notify::new() }
    }

    /// Returns the value of the label with which the agent offers evidence.
    pub(crate) fn label(&self) -> &'static str {
        if self.upload.is_some() { EVIDENCE_UPLOAD } else { "local" }
    }

    /// Runs file operations on their own thread, so that a hung disk stops no heartbeat.
    async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> io::Result<T> + Send + 'static,
    ) -> io::Result<T> {
        self.spawner.on_thread("evidence", work)?.await.map_err(io::Error::other)?
    }
}

pub(crate) fn note_metrics(shared: &Shared, metrics: &[GpuMetrics]) {
    if let Some(recorder) = &shared.evidence {
        recorder.readings.lock().add_metrics(shared.clock.wall_ms(), metrics);
    }
}

pub(crate) fn note_counters(shared: &Shared, counters: Vec<GpuReading>) {
    if let Some(recorder) = &shared.evidence {
        recorder.readings.lock().add_counters(counters);
    }
}

/// Passes on the request in a response of the leader, if it has one.
pub(crate) fn request(shared: &Shared, request: Option<EvidenceRequest>) {
    if let Some((recorder, request)) = shared.evidence.as_ref().zip(request) {
        let left = Duration::from_millis(request.time_left_ms).min(MAX_TIME);
        *recorder.pending.lock() = Some((request, shared.clock.now() + left));
        recorder.requested.notify_one();
    }
}

/// Collects evidence once for each incident, until the agent stops.
pub(crate) async fn run(shared: &Shared) {
    let Some(recorder) = &shared.evidence else { return };
    let mut last = None;
    while shared.until_stopped(recorder.requested.notified()).await.is_some() {
        let Some((request, deadline)) = recorder.pending.lock().take() else { continue };
        let incident = (request.incident_number, request.requested_ms);
        if last.replace(incident) != Some(incident) {
            let collection = Collection::new(shared, recorder, request, deadline);
            shared.until_stopped(Box::pin(collection.run())).await;
        }
    }
}
