use std::{sync::Arc, time::Duration};

use tokio::sync::{
    Semaphore,
    mpsc::{self, error::TryRecvError},
    oneshot,
};

use super::{
    cache::EntryCache,
    executor::{Closing, Command, Executor},
    host::StoreHost,
    memory_log::{MemoryDisk, MemoryLog},
    shared::Shared,
    storage::{LogStorage, entry_cost},
    store::LogStore,
    submission::{Submission, permits},
};
use crate::error::StoreError;

/// The limits on the commands and bytes in one batch, which shares one sync.
const BATCH_COMMANDS_MAX: usize = 1_024;
const BATCH_BYTES_MAX: usize = 8 * 1024 * 1024;
/// The number of purged log records deleted from disk per cleanup step while appends are arriving.
/// The next constant applies while the log is idle.
const PURGE_KEYS_BUSY_MAX: usize = 16;
const PURGE_KEYS_IDLE_MAX: usize = 256;

/// How often a slow sync of an in-memory disk checks whether the disk has become faster.
const SYNC_TIME_POLL_INTERVAL: Duration = Duration::from_millis(100);

/// An opened storage engine and the cache of its newest entries.
pub(crate) type Opened = (Box<dyn LogStorage>, EntryCache);

/// Starts the storage thread. `open` runs on that thread and may block. `held` is a guard that is
/// kept until the storage engine has been dropped.
pub(crate) async fn start_writer(
    host: StoreHost,
    held: impl Send + 'static,
    open: impl FnOnce() -> Result<Opened, StoreError> + Send + 'static,
) -> Result<LogStore, StoreError> {
    let (submission, commands, capacity) = Submission::open();
    let (started, opened) = oneshot::channel();
    let spawner = Arc::clone(&host.spawner);
    let body = move || match open() {
        Err(error) => drop(started.send(Err(error))),
        Ok((storage, cache)) => {
            let shared = Shared::new(
                storage.state(),
                cache,
                storage.reader(),
                Some(Arc::clone(&host.spawner)),
            );
            let shared = Arc::new(shared);
            let executor = Executor::new(storage, Arc::clone(&shared), host);
            if started.send(Ok(shared)).is_ok() {
                let closing = serve(executor, commands, &capacity);
                drop(held);
                if let Some((done, outcome)) = closing {
                    // A failure to send the result is ignored, because the caller may have stopped
                    // waiting.
                    let _ = done.send(outcome);
                }
            }
        }
    };
    spawner
        .thread("log", Box::new(body))
        .map_err(StoreError::io("start the writer thread for", "the log"))?;
    let shared = opened.await.unwrap_or(Err(StoreError::Closed))?;
    Ok(LogStore::new(shared, submission))
}

/// Executes commands until the log is closed, then drops the engine. Returns the close request's
/// response channel and result, for the caller to send.
fn serve(
    mut executor: Executor,
    mut commands: mpsc::Receiver<Command>,
    capacity: &Semaphore,
) -> Option<(Closing, Result<(), StoreError>)> {
    let mut batch = Vec::new();
    let mut cleanup_pending = true;
    loop {
        let first = if cleanup_pending {
            match commands.try_recv() {
                Ok(command) => Some(command),
                Err(TryRecvError::Disconnected) => None,
                Err(TryRecvError::Empty) => {
                    cleanup_pending = executor.clean_up(PURGE_KEYS_IDLE_MAX);
                    continue;
                }
            }
        } else {
            commands.blocking_recv()
        };
        let Some(first) = first else {
            // The write queue is empty and openraft has dropped its sender, so the writer thread
            // exits.
            executor.close();
            return None;
        };
        let released = collect_batch(first, &mut commands, &mut batch);
        let closing = executor.run(&mut batch);
        capacity.add_permits(released);
        if let Some(done) = closing {
            return Some((done, close(executor)));
        }
        cleanup_pending = executor.clean_up(PURGE_KEYS_BUSY_MAX);
    }
}

fn close(executor: Executor) -> Result<(), StoreError> {
    if executor.close() { Ok(()) } else { Err(StoreError::Closed) }
}

/// Starts an async task that replaces the storage thread for an in-memory disk. Each batch is
/// delayed by the disk's sync time, so a crash during that time loses it.
pub(crate) fn start_task(host: StoreHost, disk: MemoryDisk) -> LogStore {
    let (log, cache) = MemoryLog::open(disk.clone());
    let (submission, mut commands, capacity) = Submission::open();
    let shared = Arc::new(Shared::new(log.state(), cache, log.reader(), None));
    let (clock, syncs) = (host.clock.clone(), Arc::clone(&host.syncs));
    let spawner = Arc::clone(&host.spawner);
    let mut executor = Executor::new(Box::new(log), Arc::clone(&shared), host);
    spawner.spawn("log", async move {
        let mut batch = Vec::new();
        while let Some(first) = commands.recv().await {
            let released = collect_batch(first, &mut commands, &mut batch);
            let begun = clock.now();
            syncs.begin(begun);
            // The sync time can change meanwhile, as when a hung disk recovers.
            loop {
                let left = disk.sync_time().saturating_sub(clock.now().since(begun));
                clock.sleep(left.min(SYNC_TIME_POLL_INTERVAL)).await;
                if left <= SYNC_TIME_POLL_INTERVAL {
                    break;
                }
            }
            let closing = executor.run(&mut batch);
            capacity.add_permits(released);
            if let Some(done) = closing {
                // A failure to send the result is ignored, because the caller may have stopped
                // waiting.
                let _ = done.send(close(executor));
                return;
            }
        }
        executor.close();
    });
    LogStore::new(shared, submission)
}

/// Moves queued commands into `batch` up to the batch limits, and returns the number of queue
/// permits that they hold.
fn collect_batch(
    first: Command,
    commands: &mut mpsc::Receiver<Command>,
    batch: &mut Vec<Command>,
) -> usize {
    let mut bytes = 0;
    let mut released = 0;
    let mut next = Some(first);
    while let Some(command) = next {
        if let Command::Append { entries, .. } = &command {
            let cost = entries.iter().map(entry_cost).sum();
            bytes += cost;
            released += permits(cost) as usize;
        }
        let closes = matches!(command, Command::Close { .. });
        batch.push(command);
        let full = closes || batch.len() >= BATCH_COMMANDS_MAX || bytes >= BATCH_BYTES_MAX;
        next = if full { None } else { commands.try_recv().ok() };
    }
    released
}
