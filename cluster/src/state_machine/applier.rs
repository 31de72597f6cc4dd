use std::{
    io,
    panic::{AssertUnwindSafe, catch_unwind},
    sync::{
        Arc,
        atomic::{AtomicU32, Ordering},
    },
};

use bytes::Bytes;
use futures::{Stream, StreamExt as _};
use navarch_host::Spawner;
use openraft::{
    OptionalSend,
    storage::{ApplyResponder, EntryResponder, RaftStateMachine, Snapshot},
};

use super::{
    contract::{ApplyFault, InstallError, StateMachine},
    exclusive::Exclusive,
    snapshot_job::SnapshotJob,
};
use crate::{
    error::StoreError,
    fatal::FatalHook,
    log_growth::LogGrowth,
    snapshot_store::{SnapshotFile, SnapshotStore},
    state_check::hashes::StateCheck,
    types::{
        Answer, Entry, LeaderId, LogEntryPayload, LogId, Membership, SnapshotMeta,
        StoredMembership, TypeConfig,
    },
};

/// The maximum number of entries applied before the state is published and responses are sent.
const BATCH_ENTRIES_MAX: usize = 1_024;

/// Adapts a [`StateMachine`] to openraft. The applied log ID, the membership and the state are
/// always updated and snapshotted together.
pub(crate) struct Applier {
    /// The state machine, or `None` while another thread installs a snapshot into it.
    machine: Exclusive<Option<Box<dyn StateMachine>>>,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// The shared cell that publishes the state's feature level, which must not exceed
    /// `highest_level`.
    level: Arc<AtomicU32>,
    highest_level: u32,
    snapshots: Arc<SnapshotStore>,
    spawner: Arc<dyn Spawner>,
    fatal: FatalHook,
    growth: Arc<LogGrowth>,
    state_check: Arc<StateCheck>,
}

impl Applier {
    /// Wraps an empty `machine`. openraft then installs the newest snapshot and replays the log.
    pub(crate) fn new(
        machine: Box<dyn StateMachine>,
        level: Arc<AtomicU32>,
        highest_level: u32,
        snapshots: Arc<SnapshotStore>,
        spawner: Arc<dyn Spawner>,
        fatal: FatalHook,
    ) -> Self {
        Self {
            machine: Exclusive::new(Some(machine)),
            applied: None,
            membership: StoredMembership::default(),
            level,
            highest_level,
            snapshots,
            spawner,
            fatal,
            growth: Arc::default(),
            state_check: Arc::default(),
        }
    }

    /// Makes the applier serve the requests of `state_check`.
    pub(crate) fn checked_by(self, state_check: Arc<StateCheck>) -> Self {
        Self { state_check, ..self }
    }

    /// Starts hashing the state, if a hash is requested for the applied index.
    pub(crate) fn hash_if_requested(&mut self) {
        let Some(LogId { index, .. }) = self.applied else { return };
        if self.state_check.take_request(index)
            && let Ok(image) = self.machine().map(|machine| machine.image())
        {
            Arc::clone(&self.state_check).hash(index, image, &*self.spawner);
        }
    }

    /// Returns the size of the entries that were applied since the last snapshot.
    pub(crate) fn growth(&self) -> Arc<LogGrowth> {
        Arc::clone(&self.growth)
    }

    fn machine(&mut self) -> Result<&mut Box<dyn StateMachine>, StoreError> {
        self.machine.get().as_mut().ok_or(StoreError::Closed)
    }

    /// Captures the current state, applied log ID and membership for writing on another thread.
    pub(crate) fn snapshot_job(&mut self) -> SnapshotJob {
        self.growth.reset();
        let image = self.machine().ok().map(|machine| machine.image());
        SnapshotJob {
            image: Exclusive::new(image),
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            snapshots: Arc::clone(&self.snapshots),
            spawner: Arc::clone(&self.spawner),
            fatal: self.fatal.clone(),
        }
    }

    fn apply_entry(&mut self, entry: Entry) -> Result<Answer, io::Error> {
        let log_id = entry.log_id;
        let answer = match entry.payload {
            LogEntryPayload::Blank => Bytes::new(),
            LogEntryPayload::Normal(payload) => self.apply_payload(log_id.index, &payload.0)?,
            LogEntryPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(log_id), membership);
                Bytes::new()
            }
        };
        self.applied = Some(log_id);
        self.hash_if_requested();
        Ok(Answer(answer))
    }

    fn apply_payload(&mut self, index: u64, payload: &[u8]) -> Result<Bytes, io::Error> {
        self.growth.add(payload.len());
        let highest = self.highest_level;
        let machine = self.machine().map_err(StoreError::into_io)?;
        apply_guarded(machine.as_mut(), index, payload, highest).map_err(|fault| {
            let fault = ApplyFault::new(format!("entry {index}: {}", fault.message));
            self.fatal.report(&fault);
            io::Error::other(fault)
        })
    }

    /// Publishes the applied state before sending responses, so that callers can read their own
    /// writes.
    fn publish(&mut self, answers: &mut Vec<(ApplyResponder<TypeConfig>, Answer)>) {
        let (applied, published) = (self.applied, Arc::clone(&self.level));
        if let (Some(applied), Ok(machine)) = (applied, self.machine()) {
            published.store(machine.feature_level(), Ordering::Relaxed);
            machine.batch_applied(applied.index);
        }
        for (responder, answer) in answers.drain(..) {
            responder.send(answer);
        }
    }

    /// Installs a snapshot on a separate thread, because reading a large state and dropping the old
    /// one are slow.
    async fn install(&mut self, snapshot: SnapshotFile) -> Result<(), StoreError> {
        let machine = self.machine.get().take().ok_or(StoreError::Closed)?;
        let snapshots = Arc::clone(&self.snapshots);
        let meta = snapshot.meta().clone();
        let highest = self.highest_level;
        let body = move || {
            let mut machine = machine;
            let outcome = replace_state(machine.as_mut(), &snapshot, highest)
                .and_then(|()| snapshots.adopt(&snapshot));
            (machine, outcome)
        };
        let installed = self
            .spawner
            .on_thread("install", body)
            .map_err(StoreError::io("start a background thread to install", "a snapshot"))?;
        let (machine, outcome) = installed.await.map_err(|_| StoreError::Closed)?;
        *self.machine.get() = Some(machine);
        outcome?;
        self.applied = meta.last_log_id;
        self.membership = meta.last_membership;
        self.publish(&mut Vec::new());
        Ok(())
    }
}

/// Applies one entry. A panic, or a feature level above `highest`, is a fault.
pub(crate) fn apply_guarded(
    machine: &mut dyn StateMachine,
    index: u64,
    payload: &[u8],
    highest: u32,
) -> Result<Bytes, ApplyFault> {
    let outcome = catch_unwind(AssertUnwindSafe(|| machine.apply(index, payload)));
    let answer = outcome.unwrap_or_else(|_| {
        Err(ApplyFault::new("the state machine panicked while applying the entry"))
    })?;
    match machine.feature_level() {
        level if level > highest => Err(ApplyFault::new(format!(
            "the group is moving to feature level {level}, but this build supports up to \
             {highest}; upgrade this replica"
        ))),
        _ => Ok(answer),
    }
}

/// Loads `snapshot` into `machine`, unless it needs a feature level above `supported`.
pub(crate) fn replace_state(
    machine: &mut dyn StateMachine,
    snapshot: &SnapshotFile,
    supported: u32,
) -> Result<(), StoreError> {
    if snapshot.feature_level() > supported {
        return Err(StoreError::NewerSnapshot {
            path: snapshot.path(),
            needed: format!("feature level {}", snapshot.feature_level()),
            supported,
        });
    }
    let last_index = snapshot.meta().last_log_id.map_or(0, |last| last.index);
    let mut image = snapshot.read_image().map_err(StoreError::io("read", snapshot.path()))?;
    let outcome = catch_unwind(AssertUnwindSafe(|| machine.install(last_index, &mut image)));
    outcome
        .unwrap_or_else(|_| {
            Err(InstallError::new("the state machine panicked while installing the snapshot"))
        })
        .map_err(|error| StoreError::damaged(snapshot.path(), error.message))
}

impl RaftStateMachine<TypeConfig> for Applier {
    type SnapshotData = SnapshotFile;
    type SnapshotBuilder = SnapshotJob;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        let mut answers = Vec::new();
        let mut unpublished = 0;
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let answer = self.apply_entry(entry)?;
            if let Some(responder) = responder {
                answers.push((responder, answer));
            }
            unpublished += 1;
            if unpublished == BATCH_ENTRIES_MAX {
                self.publish(&mut answers);
                unpublished = 0;
            }
        }
        if unpublished > 0 {
            self.publish(&mut answers);
        }
        Ok(())
    }

    async fn get_snapshot_builder(&mut self) -> Self::SnapshotBuilder {
        self.snapshot_job()
    }

    async fn install_snapshot(
        &mut self,
        meta: &SnapshotMeta,
        snapshot: SnapshotFile,
    ) -> Result<(), io::Error> {
        if snapshot.meta() != meta {
            let what =
                format!("the snapshot's metadata is {}, but {meta} was expected", snapshot.meta());
            return Err(StoreError::SnapshotRefused { what }.into_io());
        }
        // A failed snapshot install is reported as a fatal fault only on a running replica. During
        // startup, the caller handles the error.
        let running = snapshot.is_temporary();
        self.install(snapshot).await.map_err(|fault| {
            if running {
                self.fatal.report(&fault);
            }
            fault.into_io()
        })
    }

    async fn get_current_snapshot(
        &mut self,
    ) -> Result<Option<Snapshot<LeaderId, Membership, SnapshotFile>>, io::Error> {
        Ok(self
            .snapshots
            .newest()
            .map(|file| Snapshot { meta: file.meta().clone(), snapshot: file }))
    }
}
