//! Stores health events until the group acknowledges them. With a state directory, events are
//! written to disk before they are reported, so they survive both an outage of the group and an
//! agent restart.
//!
//! | File | Contents |
//! |---|---|
//! | [`Outbox`] (here) | The interface: add events, take a batch, acknowledge it |
//! | [`OutboxBounds`] (`bounds`) | Size limits |
//! | [`EventBatch`], [`NotAdded`] (`event_batch`) | Events that were collected together, and errors from adding them |
//! | `queue` | The queued events and the batch in flight |
//! | `writer` | Writes collected events to disk and to the queue |
//! | `occurrences` | Merges the reports of one XID from NVML, the kernel log and DCGM |
//! | `file`, `record` | The on-disk format |

mod bounds;
mod event_batch;
mod file;
mod occurrences;
mod queue;
mod record;
mod writer;

use std::{
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
        mpsc::{Receiver, RecvTimeoutError, SyncSender, TrySendError, sync_channel},
    },
    time::Duration,
};

use navarch_agent_protocol::EARLIER_BOOT;
use navarch_host::{Clock, Mutex, Spawner};
use navarch_proto::api::HealthEvent;

pub use self::bounds::OutboxBounds;
use self::writer::{OutboxWriter, Waiting};
pub(super) use self::{
    event_batch::{EventBatch, EventSource, NotAdded},
    occurrences::{BURST_GAP_MS, REPEAT_AFTER_MS, severity_detail},
    queue::Batch,
    record::{DcgmState, GpuCounters, GpuItem, Position, SavedCounters},
};
use super::{AgentError, state_dir::StateDir};

/// Maximum number of event batches waiting for the writer thread.
const MAX_PENDING_BATCHES: usize = 256;
/// Interval at which queue changes are saved to disk when no new events arrive.
const SAVE_EVERY: Duration = Duration::from_secs(1);

/// The queue of health events that the control plane has not acknowledged yet.
pub(super) struct Outbox {
    waiting: Arc<Waiting>,
    backend: OutboxBackend,
    /// The number of batches that were sent to the writer thread.
    sent: AtomicU64,
    /// The ID of the present boot, if it is known.
    boot: Option<String>,
}

enum OutboxBackend {
    /// Events are kept in memory, so adding them never blocks.
    Memory(Mutex<OutboxWriter>),
    /// A dedicated thread writes the events, so that a hung disk cannot stop heartbeats.
    Disk(SyncSender<EventBatch>),
}

impl Outbox {
    /// Opens the outbox and loads the events stored in the state directory. Without a directory,
    /// events are kept in memory only.
    pub(super) fn open(
        claim: Option<Arc<StateDir>>,
        bounds: OutboxBounds,
        clock: &Clock,
        spawner: &dyn Spawner,
    ) -> Result<Self, AgentError> {
        let in_memory = claim.is_none();
        let mut writer = OutboxWriter::open(claim, bounds, clock.clone())?;
        let waiting = writer.waiting();
        if in_memory {
            tracing::warn!(
                "health events are queued in memory only; set --state-dir to a writable \
                 directory to keep them across restarts"
            );
            let backend = OutboxBackend::Memory(Mutex::new(writer));
            return Ok(Self { waiting, backend, sent: AtomicU64::new(0), boot: None });
        }
        let (sender, batches) = sync_channel(MAX_PENDING_BATCHES);
        // Record that the writer thread has exited, even by panic.
        let ending = std::mem::DropGuard::new(Arc::clone(&waiting), |waiting| waiting.end());
        let body = move || {
            write(&mut writer, &batches);
            drop(ending);
        };
        spawner.thread("health events", Box::new(body)).map_err(AgentError::Thread)?;
        Ok(Self {
            waiting,
            backend: OutboxBackend::Disk(sender),
            sent: AtomicU64::new(0),
            boot: None,
        })
    }

    /// Stores new events with their boot, so that a later boot can be recognized as their repair.
    pub(super) fn in_boot(self, boot: Option<String>) -> Self {
        Self { boot, ..self }
    }

    fn note_boot(&self, events: &mut [HealthEvent]) {
        for event in events {
            event.metrics.extend(self.boot.clone().map(|boot| (EARLIER_BOOT.to_owned(), boot)));
        }
    }

    /// Adds a batch of events without blocking.
    pub(super) fn try_add(&self, mut collected: EventBatch) -> Result<(), NotAdded> {
        if collected.is_empty() {
            return Ok(());
        }
        self.note_boot(&mut collected.events);
        match &self.backend {
            OutboxBackend::Memory(writer) => ingest(writer, collected),
            OutboxBackend::Disk(sender) => {
                sender.try_send(collected).map_err(|error| match error {
                    TrySendError::Full(collected) => NotAdded::Full(Box::new(collected)),
                    TrySendError::Disconnected(_) => NotAdded::Ended,
                })?;
                self.sent.fetch_add(1, Ordering::AcqRel);
            }
        }
        Ok(())
    }

    /// Adds the events read from the kernel log up to `position`. Blocks while the writer thread's
    /// queue is full.
    pub(super) fn add_from_log(
        &self,
        mut events: Vec<HealthEvent>,
        position: Position,
    ) -> Result<(), NotAdded> {
        self.note_boot(&mut events);
        let position = Some(position);
        let collected = EventBatch { events, position, ..EventBatch::by(EventSource::KernelLog) };
        match &self.backend {
            OutboxBackend::Memory(writer) => ingest(writer, collected),
            OutboxBackend::Disk(sender) => {
                // Count the batch before passing it to the writer thread, so that a concurrent
                // `written()` call also waits for this batch.
                self.sent.fetch_add(1, Ordering::AcqRel);
                sender.send(collected).map_err(|_| NotAdded::Ended)?;
            }
        }
        Ok(())
    }

    /// Returns whether the writer thread has exited, in which case no more events can be added.
    pub(super) fn has_ended(&self) -> bool {
        self.waiting.has_ended()
    }

    /// Waits until all batches that were added before this call are in the queue.
    pub(super) async fn written(&self) {
        let sent = self.sent.load(Ordering::Acquire);
        let _ = self.waiting.written.subscribe().wait_for(|written| *written >= sent).await;
    }

    /// Waits until events are added.
    pub(super) async fn added(&self) {
        self.waiting.added.notified().await;
    }

    /// Returns up to `limit` of the oldest events. The same batch is returned until it is
    /// acknowledged.
    pub(super) fn batch(&self, limit: usize) -> Option<Batch> {
        let mut batch = self.waiting.lock().batch(limit)?;
        for event in &mut batch.events {
            if self.boot.is_none() || event.metrics.get(EARLIER_BOOT) == self.boot.as_ref() {
                event.metrics.remove(EARLIER_BOOT);
            }
        }
        Some(batch)
    }

    /// Removes the events of a batch that the control plane has acknowledged.
    pub(super) fn acknowledged(&self, batch: &Batch) {
        self.waiting.lock().acknowledged(batch);
    }

    /// Halves a batch that the control plane rejected. If the batch has a single event, drops and
    /// returns that event.
    pub(super) fn refused(&self, batch: &Batch) -> Option<HealthEvent> {
        self.waiting.lock().refused(batch)
    }

    /// Returns the number of queued events and the total number of dropped events.
    pub(super) fn counts(&self) -> (usize, u64) {
        let queue = self.waiting.lock();
        (queue.len(), queue.dropped())
    }

    /// Returns the saved kernel log position, from which reading resumes after a restart.
    pub(super) fn position(&self) -> Option<Position> {
        self.waiting.lock().position()
    }

    /// Returns the saved ECC error counters, which cover the errors that were already reported.
    pub(super) fn counters(&self) -> Option<SavedCounters> {
        self.waiting.lock().counters()
    }

    /// Returns the saved DCGM state, which may come from an earlier agent process.
    pub(super) fn dcgm_state(&self) -> Option<DcgmState> {
        self.waiting.lock().dcgm_state()
    }
}

/// Runs the writer thread until the outbox is dropped.
fn write(writer: &mut OutboxWriter, batches: &Receiver<EventBatch>) {
    loop {
        match batches.recv_timeout(SAVE_EVERY) {
            // Write all pending batches with a single fsync.
            Ok(first) => {
                let rest = batches.try_iter().take(MAX_PENDING_BATCHES);
                let collected: Vec<_> = std::iter::once(first).chain(rest).collect();
                let count = collected.len() as u64;
                writer.ingest(collected);
                writer.waiting().written.send_modify(|written| *written += count);
            }
            Err(RecvTimeoutError::Timeout) => writer.save(),
            Err(RecvTimeoutError::Disconnected) => return writer.save(),
        }
    }
}

fn ingest(writer: &Mutex<OutboxWriter>, collected: EventBatch) {
    writer.lock().ingest(vec![collected]);
}

#[cfg(test)]
#[path = "outbox_test.rs"]
mod tests;
