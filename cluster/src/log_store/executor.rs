use std::{
    panic::{AssertUnwindSafe, catch_unwind},
    sync::Arc,
};

use navarch_host::planted::{self, Bug};
use openraft::storage::IOFlushed;
use tokio::sync::oneshot;

use super::{
    host::StoreHost,
    shared::Shared,
    sled_engine::panic_text,
    storage::{LogStorage, next_index},
};
use crate::{
    error::StoreError,
    types::{Entry, LogId, TypeConfig, Vote},
};

/// A write operation on the log.
pub(super) enum Command {
    Append { entries: Vec<Entry>, done: IOFlushed<TypeConfig> },
    Vote { vote: Vote, done: oneshot::Sender<Result<(), StoreError>> },
    Truncate { after: Option<LogId> },
    Purge { upto: LogId },
    // Tests the disk while the log is idle.
    Probe,
    Close { done: Closing },
}

/// Notifies the caller that is waiting for the storage engine to close.
pub(super) type Closing = oneshot::Sender<Result<(), StoreError>>;

/// Executes each batch of commands with one sync and then responds. After the first fault, every
/// command fails.
pub(super) struct Executor {
    storage: Box<dyn LogStorage>,
    shared: Arc<Shared>,
    host: StoreHost,
    failed: bool,
}

impl Executor {
    pub(super) fn new(storage: Box<dyn LogStorage>, shared: Arc<Shared>, host: StoreHost) -> Self {
        Self { storage, shared, host, failed: false }
    }

    /// Executes and drains `commands` in order and sends their responses. A [`Command::Close`] is
    /// returned to the caller, which owns the engine.
    pub(super) fn run(&mut self, commands: &mut Vec<Command>) -> Option<Closing> {
        self.host.syncs.begin(self.host.clock.now());
        let is_probe = commands.iter().all(|command| matches!(command, Command::Probe));
        let succeeded = self.guarded(|executor| {
            if planted::is(Bug::SkipSync) {
                executor.storage.sync()?;
            }
            for command in commands.iter() {
                executor.write(command)?;
            }
            executor.record_committed(commands);
            let begun = executor.host.clock.now();
            if !planted::is(Bug::SkipSync) {
                executor.storage.sync()?;
                if is_probe {
                    executor.storage.probe()?;
                }
            }
            if !is_probe {
                executor.host.syncs.record(executor.host.clock.now().since(begun));
            }
            Ok(())
        });
        let has_vote = commands.iter().any(|command| matches!(command, Command::Vote { .. }));
        self.host.syncs.end(self.host.clock.now(), has_vote);
        self.host.syncs.set_directory_lost(!self.storage.is_in_place());
        if succeeded {
            self.publish(commands);
        }
        let mut closing = None;
        for command in commands.drain(..) {
            closing = closing.or(answer(command, succeeded));
        }
        closing
    }

    /// Deletes one batch of purged log records from disk, and returns whether more remain.
    pub(super) fn clean_up(&mut self, keys_max: usize) -> bool {
        let mut more = false;
        self.guarded(|executor| {
            more = executor.storage.clean_up(keys_max)?;
            Ok(())
        }) && more
    }

    /// Closes and drops the storage engine. Returns false if this or any earlier operation failed.
    pub(super) fn close(mut self) -> bool {
        self.shared.close();
        self.guarded(|executor| executor.storage.close())
    }

    /// Runs `body` unless an earlier operation failed. The first failure is reported and is
    /// permanent.
    fn guarded(&mut self, body: impl FnOnce(&mut Self) -> Result<(), StoreError>) -> bool {
        if self.failed {
            return false;
        }
        let outcome = catch_unwind(AssertUnwindSafe(|| body(self))).unwrap_or_else(|panic| {
            let what = format!("a write panicked: {}", panic_text(panic.as_ref()));
            Err(StoreError::damaged("the log", what))
        });
        if let Err(fault) = outcome {
            self.failed = true;
            self.host.fatal.report(&fault);
        }
        !self.failed
    }

    fn write(&mut self, command: &Command) -> Result<(), StoreError> {
        match command {
            Command::Append { entries, .. } => self.storage.append(entries),
            Command::Vote { vote, .. } => self.storage.save_vote(*vote),
            Command::Truncate { after } => self.storage.truncate_after(*after),
            Command::Purge { upto } => self.storage.purge(*upto),
            Command::Probe | Command::Close { .. } => Ok(()),
        }
    }

    /// Passes the commit index to the storage, unless a truncation is queued after `commands`. The
    /// commit index could then refer to replacement entries that are not written yet.
    fn record_committed(&mut self, commands: &[Command]) {
        let view = self.shared.view();
        if view.pending_truncations == truncations(commands) {
            let committed = view.state.committed;
            drop(view);
            self.storage.record_committed(committed);
        }
    }

    /// Publishes the durable state to readers.
    fn publish(&self, commands: &[Command]) {
        let truncations = truncations(commands);
        let durable = self.storage.state();
        let mut view = self.shared.view();
        view.state.vote = durable.vote;
        view.pending_truncations -= truncations;
        if view.pending_truncations == 0 {
            view.cache.evict(next_index(durable.last));
        }
    }
}

/// Returns the number of truncations in `commands`.
fn truncations(commands: &[Command]) -> u64 {
    commands.iter().filter(|command| matches!(command, Command::Truncate { .. })).count() as u64
}

/// Responds to a command. For a close command, returns its response channel instead.
fn answer(command: Command, succeeded: bool) -> Option<Closing> {
    let outcome = if succeeded { Ok(()) } else { Err(StoreError::Closed) };
    match command {
        Command::Append { done, .. } => done.io_completed(outcome.map_err(StoreError::into_io)),
        // A failure to send the result is ignored, because the caller may have stopped waiting.
        Command::Vote { done, .. } => drop(done.send(outcome)),
        Command::Close { done } => return Some(done),
        Command::Truncate { .. } | Command::Purge { .. } | Command::Probe => {}
    }
    None
}
