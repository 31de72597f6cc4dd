use std::{
    fs::File,
    io::{self, Write},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use navarch_host::Spawner;
use tokio::sync::{mpsc, oneshot, watch};

use super::{file::AuditLogFile, line::Line};
use crate::FakeCloudError;

/// Capacity of the writer thread's queue. Callers wait while the queue is full.
const QUEUE_LIMIT: usize = 1_024;

/// Maximum number of lines per write and sync.
const BATCH_LIMIT: usize = 256;

/// Appends lines to the audit log on a dedicated thread, in the order in which they are sent.
#[derive(Clone, Debug)]
pub struct AuditLogWriter {
    queue: mpsc::Sender<Job>,
    committed: Arc<AtomicU64>,
    failure: watch::Receiver<Option<Arc<io::Error>>>,
    path: PathBuf,
}

struct Job {
    line: Line,
    written: oneshot::Sender<()>,
}

/// A reserved slot in the write queue. Reserving may wait but sending does not, so a slot can be
/// used while holding a lock.
#[derive(Debug)]
pub struct Slot(mpsc::OwnedPermit<Job>);

/// Completes when a line and all earlier lines are written. Lines that record a change are also
/// synced.
#[derive(Debug)]
pub struct Written(oneshot::Receiver<()>);

/// The audit log can no longer be written, and the fake cloud is stopping.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("the fake cloud's ledger (its audit log) can no longer be written")]
pub struct AuditLogClosed;

impl AuditLogWriter {
    /// Starts the writer thread.
    ///
    /// # Errors
    ///
    /// Fails if the thread cannot be spawned.
    pub fn start(ledger: AuditLogFile, spawner: &dyn Spawner) -> Result<Self, FakeCloudError> {
        let (queue, jobs) = mpsc::channel(QUEUE_LIMIT);
        let (failed, failure) = watch::channel(None);
        let committed = Arc::new(AtomicU64::new(ledger.length));
        let path = ledger.path.clone();
        let shared = Arc::clone(&committed);
        let body = move || {
            if let Err(error) = run(ledger.file, jobs, &shared) {
                failed.send_replace(Some(Arc::new(error)));
            }
        };
        spawner.thread("fake-cloud-ledger", Box::new(body)).map_err(FakeCloudError::Thread)?;
        Ok(Self { queue, committed, failure, path })
    }

    /// Reserves a queue slot for one line.
    ///
    /// # Errors
    ///
    /// Returns [`AuditLogClosed`] after a write has failed.
    pub async fn slot(&self) -> Result<Slot, AuditLogClosed> {
        let permit = self.queue.clone().reserve_owned().await;
        permit.map(Slot).map_err(|_| AuditLogClosed)
    }

    /// Waits until a write fails and returns the error. Never completes otherwise.
    pub async fn failed(&self) -> FakeCloudError {
        let mut failure = self.failure.clone();
        let error = loop {
            if let Some(error) = failure.borrow_and_update().clone() {
                break error;
            }
            if failure.changed().await.is_err() {
                std::future::pending::<()>().await;
            }
        };
        FakeCloudError::Ledger {
            path: self.path.clone(),
            source: io::Error::new(error.kind(), error.to_string()),
        }
    }

    /// Drops this handle and waits until all other handles are dropped, all queued lines are
    /// written and the file is closed.
    pub async fn closed(self) {
        let mut failure = self.failure;
        drop(self.queue);
        // The watch sender is dropped when the thread exits, which happens after the file is
        // closed.
        while failure.changed().await.is_ok() {}
    }

    /// Returns the length of the file's complete lines, in bytes.
    pub fn committed(&self) -> u64 {
        self.committed.load(Ordering::Acquire)
    }

    /// Returns the path of the audit log.
    pub fn path(&self) -> &PathBuf {
        &self.path
    }
}

impl Slot {
    /// Queues `line` for writing.
    pub fn send(self, line: Line) -> Written {
        let (written, receiver) = oneshot::channel();
        // Sending through a channel permit returns the channel's sender, which is not needed.
        drop(self.0.send(Job { line, written }));
        Written(receiver)
    }
}

impl Written {
    /// Waits until the line is written.
    ///
    /// # Errors
    ///
    /// Returns [`AuditLogClosed`] if the line could not be written.
    pub async fn wait(self) -> Result<(), AuditLogClosed> {
        self.0.await.map_err(|_| AuditLogClosed)
    }
}

fn run(mut file: File, mut jobs: mpsc::Receiver<Job>, committed: &AtomicU64) -> io::Result<()> {
    let mut buffer = Vec::new();
    let mut batch = Vec::new();
    while let Some(first) = jobs.blocking_recv() {
        batch.push(first);
        while batch.len() < BATCH_LIMIT
            && let Ok(job) = jobs.try_recv()
        {
            batch.push(job);
        }
        buffer.clear();
        for job in &batch {
            serde_json::to_writer(&mut buffer, &job.line)?;
            buffer.push(b'\n');
        }
        file.write_all(&buffer)?;
        if batch.iter().any(|job| job.line.change.is_some()) {
            file.sync_data()?;
        }
        committed.fetch_add(buffer.len() as u64, Ordering::Release);
        for job in batch.drain(..) {
            // The caller may have been canceled. The line is written regardless.
            let _ = job.written.send(());
        }
    }
    Ok(())
}
