use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    path::Path,
    slice,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use navarch_host::{Clock, Mutex, MutexGuard, panic_message};
use navarch_proto::api::HealthEvent;
use navarch_util::truncate;
use tokio::sync::{Notify, watch};
use uuid::Builder;

use super::{
    OutboxBounds,
    event_batch::EventBatch,
    file::{QueueFile, ScanResult},
    occurrences::Occurrences,
    queue::Queue,
    record::Record,
};
use crate::{AgentError, category::Category, state_dir::StateDir};

/// Name of the queue file in the state directory.
const FILE: &str = "events.queue";
/// Size in bytes above which the file is compacted when the queue is empty.
const COMPACT_ABOVE_BYTES: u64 = 64 << 10;
/// Maximum length of an event's message in bytes. Longer messages are truncated.
const MAX_MESSAGE: usize = 4 << 10;

/// The event queue, shared between the outbox writer and the reporting loop.
#[derive(Debug, Default)]
pub(super) struct Waiting {
    queue: Mutex<Queue>,
    pub(super) added: Notify,
    /// The number of batches that the writer thread has processed.
    pub(super) written: watch::Sender<u64>,
    /// Set when the writer thread has exited.
    ended: AtomicBool,
}

/// A test hook that is called with each ingested event.
#[cfg(test)]
type Trap = Box<dyn FnMut(&HealthEvent) + Send>;

/// Writes new events to disk and then adds them to the in-memory queue.
pub(super) struct OutboxWriter {
    waiting: Arc<Waiting>,
    file: Option<QueueFile>,
    /// Set after a failed write. The file is out of date until it is rewritten.
    broken: bool,
    bounds: OutboxBounds,
    occurrences: Occurrences,
    clock: Clock,
    /// Keeps the state directory locked until the last write has finished.
    _claim: Option<Arc<StateDir>>,
    /// Lets tests inject panics.
    #[cfg(test)]
    pub(super) trap: Option<Trap>,
}

impl Waiting {
    pub(super) fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock()
    }

    pub(super) fn has_ended(&self) -> bool {
        self.ended.load(Ordering::Acquire)
    }

    pub(super) fn end(&self) {
        self.ended.store(true, Ordering::Release);
    }
}

impl OutboxWriter {
    /// Loads the queue from the state directory, or starts with an empty queue if there is none.
    pub(super) fn open(
        claim: Option<Arc<StateDir>>,
        bounds: OutboxBounds,
        clock: Clock,
    ) -> Result<Self, AgentError> {
        let mut file = None;
        let mut queue = Queue::of(bounds, Vec::new());
        if let Some(claim) = &claim {
            let path = claim.path().join(FILE);
            let opened = QueueFile::open(&path, clock.wall_ms());
            let (mut opened, found) =
                opened.map_err(|source| AgentError::StateDir { path: path.clone(), source })?;
            log_file_problems(&path, &found);
            let damaged = found.damaged.is_some();
            queue = Queue::of(bounds, found.records);
            if damaged {
                let written = opened.rewrite(&queue.snapshot());
                written.map_err(|source| AgentError::StateDir { path, source })?;
            }
            if queue.len() > 0 {
                tracing::info!(
                    events = queue.len(),
                    "loaded unreported health events from an earlier run"
                );
            }
            file = Some(opened);
        }
        let waiting = Arc::new(Waiting { queue: Mutex::new(queue), ..Waiting::default() });
        Ok(Self {
            waiting,
            file,
            broken: false,
            bounds,
            occurrences: Occurrences::default(),
            clock,
            _claim: claim,
            #[cfg(test)]
            trap: None,
        })
    }

    #[cfg(test)]
    pub(super) fn divert(&mut self, to: std::fs::File) {
        self.file.iter_mut().for_each(|file| file.divert(to.try_clone().unwrap()));
    }

    pub(super) fn waiting(&self) -> Arc<Waiting> {
        Arc::clone(&self.waiting)
    }

    /// Persists and queues event batches, blocking on the disk. After a panic, each batch is
    /// retried separately, so that one bad batch does not lose the others. Stopping the agent
    /// instead would lose the events that are only in memory.
    pub(super) fn ingest(&mut self, mut batches: Vec<EventBatch>) {
        batches.retain(|collected| !collected.is_empty());
        if batches.is_empty() {
            return;
        }
        // Assign event IDs first, so that a retry does not create duplicates.
        let events = batches.iter_mut().flat_map(|collected| &mut collected.events);
        events.for_each(|event| prepare(event, self.clock.wall_ms()));
        if !self.run_guarded(|writer| writer.try_ingest(&batches)) {
            for collected in &batches {
                if !self.run_guarded(|writer| writer.try_ingest(slice::from_ref(collected))) {
                    let count = collected.events.len() as u64;
                    tracing::error!(events = ?collected.events, "dropping health events that cannot be stored");
                    self.waiting.lock().count_dropped(count);
                }
            }
        }
        self.save();
        if batches.iter().any(|collected| !collected.events.is_empty()) {
            self.waiting.added.notify_one();
        }
    }

    fn try_ingest(&mut self, batches: &[EventBatch]) {
        let (mut position, mut counters, mut dcgm) = (None, None, None);
        let (mut events, mut dropped_by_source) = (Vec::new(), 0);
        for collected in batches {
            position = collected.position.clone().or(position);
            counters = collected.counters.clone().or(counters);
            dcgm = collected.dcgm.clone().or(dcgm);
            dropped_by_source += collected.dropped;
            for event in &collected.events {
                #[cfg(test)]
                self.trap.iter_mut().for_each(|trap| trap(event));
                events.extend(self.occurrences.add(event, collected.source, self.clock.wall_ms()));
            }
        }
        let mut records: Vec<_> = events.iter().cloned().map(Record::of).collect();
        if position.is_some() || counters.is_some() || dcgm.is_some() {
            let (position, counters) = (position.clone(), counters.clone());
            records.push(Record { position, counters, dcgm: dcgm.clone(), ..Record::default() });
        }
        if !records.is_empty() {
            self.append(&records, true);
        }
        let mut dropped = 0;
        // The lock is taken for each event, because the task that sends heartbeats also needs it.
        for event in events {
            let category = Category::of_event(&event);
            dropped += self.waiting.lock().add(category, event);
        }
        let mut queue = self.waiting.lock();
        queue.update_progress(position, counters, dcgm);
        queue.count_dropped(dropped_by_source);
        drop(queue);
        self.log_dropped(dropped, dropped_by_source);
    }

    fn log_dropped(&self, dropped: u64, dropped_by_source: u64) {
        let OutboxBounds { events, bytes } = self.bounds;
        if dropped > 0 {
            tracing::warn!(
                dropped,
                events,
                bytes,
                "health event queue is full; dropped the most frequent events"
            );
        }
        if dropped_by_source > 0 {
            tracing::warn!(
                dropped = dropped_by_source,
                "GPU event buffer overflowed; dropped the most frequent events"
            );
        }
    }

    /// Writes pending queue changes, such as acknowledgments, to disk. Rewrites the file if it is
    /// too large or an earlier write failed.
    pub(super) fn save(&mut self) {
        self.run_guarded(Self::save_now);
    }

    fn save_now(&mut self) {
        if self.file.is_none() {
            return;
        }
        let unwritten = self.waiting.lock().take_unwritten();
        if let Some(record) = unwritten {
            // Skip the fsync. If a crash loses this bookkeeping record, the agent only resends a
            // report, which the control plane deduplicates by ID.
            self.append(&[record], false);
        }
        let (length, waiting) = (self.file.as_ref().map_or(0, QueueFile::length), &self.waiting);
        let idle = waiting.lock().len() == 0 && length > COMPACT_ABOVE_BYTES;
        if self.broken || idle || length > 2 * self.bounds.bytes as u64 {
            self.rewrite();
        }
    }

    /// Runs `work` and catches any panic. Returns whether `work` completed.
    pub(super) fn run_guarded(&mut self, work: impl FnOnce(&mut Self)) -> bool {
        let Err(panic) = catch_unwind(AssertUnwindSafe(|| work(self))) else { return true };
        let panic = panic_message(&*panic);
        tracing::error!(panic, "internal error while storing health events; retrying");
        // The file's state is unknown after a panic, so it must be rewritten from the queue.
        self.broken = true;
        false
    }

    fn append(&mut self, records: &[Record], sync: bool) {
        let Some(file) = &mut self.file else { return };
        // Skip appends after a failed write, because the whole file will be rewritten from memory.
        if self.broken {
            return;
        }
        if let Err(error) = file.append(records, sync) {
            self.broken = true;
            tracing::error!(%error, "health events are kept in memory only: --state-dir cannot be written");
        }
    }

    fn rewrite(&mut self) {
        let snapshot = self.waiting.lock().snapshot();
        let Some(file) = &mut self.file else { return };
        match file.rewrite(&snapshot) {
            Ok(()) if self.broken => {
                self.broken = false;
                tracing::info!("health events are being written to --state-dir again");
            }
            Ok(()) => {}
            Err(error) => {
                if !self.broken {
                    tracing::error!(%error, "health events are kept in memory only: --state-dir cannot be written");
                }
                self.broken = true;
            }
        }
    }
}

/// Prepares an event for storage: assigns an ID if it has none, and truncates its message.
fn prepare(event: &mut HealthEvent, wall_ms: u64) {
    if event.event_id.is_empty() {
        let random: [u8; 10] = rand::random();
        let id = Builder::from_unix_timestamp_millis(wall_ms, &random);
        event.event_id = id.into_uuid().to_string();
    }
    truncate(&mut event.message, MAX_MESSAGE);
}

fn log_file_problems(path: &Path, found: &ScanResult) {
    let path = path.display();
    if found.torn > 0 {
        tracing::warn!(%path, bytes = found.torn, "truncated an incomplete last record in the health event file");
    }
    if let Some((aside, ranges)) = &found.damaged {
        let aside = aside.display();
        tracing::error!(%path, %aside, ?ranges, "the health event file is partly corrupt; saved a copy");
    }
}
