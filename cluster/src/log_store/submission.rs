use std::sync::Arc;

use tokio::sync::{Semaphore, mpsc};

use super::executor::Command;
use crate::error::StoreError;

/// The maximum number of commands queued for the storage thread.
const QUEUE_COMMANDS_MAX: usize = 4_096;
/// The maximum total size of queued entries. Further appends wait for capacity.
const QUEUE_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The sending side of the storage thread's command queue.
#[derive(Clone)]
pub(super) struct Submission {
    queue: mpsc::Sender<Command>,
    capacity: Arc<Semaphore>,
}

impl Submission {
    /// Creates the queue. Returns the sender, the receiver, and the semaphore that limits queued
    /// bytes. The consumer must release the permits of the entries that it has written.
    pub(super) fn open() -> (Self, mpsc::Receiver<Command>, Arc<Semaphore>) {
        let (queue, commands) = mpsc::channel(QUEUE_COMMANDS_MAX);
        let capacity = Arc::new(Semaphore::new(QUEUE_BYTES_MAX));
        (Self { queue, capacity: Arc::clone(&capacity) }, commands, capacity)
    }

    /// Waits until the queue has capacity for `bytes` bytes of entries.
    pub(super) async fn reserve(&self, bytes: usize) -> Result<(), StoreError> {
        let permit = self.capacity.acquire_many(permits(bytes)).await;
        permit.map_err(|_| StoreError::Closed)?.forget();
        Ok(())
    }

    /// Queues `command`, unless the queue is full or closed.
    pub(super) fn offer(&self, command: Command) {
        let _ = self.queue.try_send(command);
    }

    pub(super) async fn send(&self, command: Command) -> Result<(), StoreError> {
        let sent = self.queue.send(command).await;
        sent.map_err(|_| StoreError::Closed)
    }
}

/// Returns the number of permits for `bytes` bytes of entries. It is capped at the queue's
/// capacity, so that one oversized command can still run alone.
pub(super) fn permits(bytes: usize) -> u32 {
    u32::try_from(bytes.min(QUEUE_BYTES_MAX)).unwrap_or(u32::MAX)
}
