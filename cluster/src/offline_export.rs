//! Writes a snapshot from the data directory of a stopped replica, and changes nothing in it.

use std::{
    fs,
    path::{Path, PathBuf},
};

use crate::{
    directory::{DirectoryLock, create_directories, create_file, read_identity},
    error::StoreError,
    health::Health,
    log_store::{LogStorage, SledLog, SledOptions},
    snapshot_store::{SnapshotFile, list_snapshots, write_snapshot},
    state_machine::{StateMachine, apply_guarded, replace_state},
    types::{LogEntryPayload, LogId, SnapshotMeta, StoredMembership},
};

/// How many bytes of entries are read at once.
const READ_BYTES: usize = 8 << 20;

/// Which entries a snapshot from a data directory contains.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct OfflineExport {
    /// The index of the last entry in the snapshot.
    pub last_index: u64,
    /// The term of that entry.
    pub last_term: u64,
    /// The replica knew that entries up to this index were committed. It records that with a delay.
    pub committed: u64,
    /// The index of the last entry in the directory.
    pub log_end: u64,
    /// Why the replica had stopped serving, if its state was wrong or its group was superseded.
    pub problem: Option<String>,
}

/// An error from writing a snapshot from a data directory.
#[derive(Debug, thiserror::Error)]
pub enum OfflineExportError {
    /// A replica has the directory open.
    #[error("a running replica uses data directory {}; stop it, or save a snapshot from the running group", .0.display())]
    Running(PathBuf),
    /// The directory has no state.
    #[error("{} is not the data directory of a replica that has joined a group; see cluster.data_dir in its configuration", .0.display())]
    NoData(PathBuf),
    /// The directory cannot produce the state at the requested index.
    #[error(
        "the data directory has the state at log indexes {first} to {last}, but not at {wanted}"
    )]
    OutOfRange {
        /// The requested index.
        wanted: u64,
        /// The lowest index that is possible.
        first: u64,
        /// The highest index that is possible.
        last: u64,
    },
    /// An entry cannot be applied.
    #[error("cannot apply log entry {index}: {reason}")]
    Entry {
        /// The entry's index.
        index: u64,
        /// The state machine's error.
        reason: String,
    },
    /// Data is missing or altered.
    #[error("the data directory is damaged: {0}; use that of another replica, or a backup")]
    Damaged(String),
    /// A file cannot be read or written.
    #[error(transparent)]
    Store(StoreError),
}

impl From<StoreError> for OfflineExportError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::InUse { directory } => Self::Running(directory),
            // The usual advice, to empty the directory, would destroy what may be the last copy.
            StoreError::Damaged { what, .. } => Self::Damaged(what),
            other => Self::Store(other),
        }
    }
}

/// Replays `directory` into the empty `machine`, up to `until` or else to the end of the log, and
/// writes a snapshot file to `output`. Opening a log changes it, so the log is copied to a temporary
/// directory beside `output`. This call blocks.
///
/// # Errors
///
/// Fails if the directory is in use or damaged, lacks that index, or has an entry that cannot be
/// applied.
pub fn export_directory(
    directory: &Path,
    until: Option<u64>,
    machine: &mut dyn StateMachine,
    output: &Path,
) -> Result<OfflineExport, OfflineExportError> {
    let no_data = || OfflineExportError::NoData(directory.to_owned());
    fs::metadata(directory).map_err(StoreError::io("read", directory))?;
    if !directory.join("identity").try_exists().map_err(StoreError::io("read", directory))? {
        return Err(no_data());
    }
    let _lock = DirectoryLock::acquire_read_only(directory)?;
    let identity = read_identity(directory)?;
    let cluster_id = identity.cluster_id.ok_or_else(no_data)?;
    let copy = LogCopy::create(directory, output.with_added_extension("log"))?;
    let (log, _) = SledLog::open(&copy.0, &identity.store_id, SledOptions::default(), None)?;
    let (state, snapshots) = (log.state(), list_snapshots(&directory.join("snapshots"))?);
    let newest = snapshots.first().map(|(log_id, _)| *log_id);
    let log_end = state.last.max(newest).ok_or_else(no_data)?.index;
    let last_index = until.unwrap_or(log_end);

    // The possible starting points, newest first: each snapshot that the log continues, and the
    // empty state if the log is complete.
    let is_complete = state.purged.is_none() && log.reader().read(0, 1, 1)?.len() == 1;
    let usable = snapshots.iter().filter(|(log_id, _)| Some(*log_id) >= state.purged);
    let bases: Vec<_> = usable.map(Some).chain(is_complete.then_some(None)).collect();
    let index_of = |base: Option<&(LogId, PathBuf)>| base.map_or(0, |(log_id, _)| log_id.index);
    let no_base =
        || OfflineExportError::Damaged("no snapshot covers the start of the log".to_owned());
    let first = index_of(*bases.last().ok_or_else(no_base)?);
    let base =
        bases.into_iter().find(|base| index_of(*base) <= last_index && last_index <= log_end);
    let base =
        base.ok_or(OfflineExportError::OutOfRange { wanted: last_index, first, last: log_end })?;

    let mut meta = SnapshotMeta::default();
    if let Some((_, path)) = base {
        let snapshot = SnapshotFile::verify(path, false)?;
        let supported = machine.supported_feature_level();
        replace_state(machine, &snapshot, supported)?;
        meta = snapshot.meta().clone();
    }
    replay(&log, last_index, machine, &mut meta)?;
    let last_term = meta.last_log_id.map_or(0, |log_id| log_id.leader_id.term);
    write_snapshot(output, meta, cluster_id, machine.image().as_ref())?;
    let committed = state.committed.max(newest).map_or(0, |log_id| log_id.index);
    let health = Health::open(directory);
    let problem = health.diverged.get().or(health.superseded.get()).map(str::to_owned);
    Ok(OfflineExport { last_index, last_term, committed, log_end, problem })
}

/// Applies the entries after those of `meta`, up to and including `last_index`, and updates `meta`.
fn replay(
    log: &SledLog,
    last_index: u64,
    machine: &mut dyn StateMachine,
    meta: &mut SnapshotMeta,
) -> Result<(), OfflineExportError> {
    let (reader, highest) = (log.reader(), machine.supported_feature_level());
    let next = |meta: &SnapshotMeta| meta.last_log_id.map_or(0, |log_id| log_id.index + 1);
    while next(meta) <= last_index {
        let entries = reader.read(next(meta), last_index + 1, READ_BYTES)?;
        let follows = |log_id: LogId| log_id.index == next(meta) && Some(log_id) > meta.last_log_id;
        if !entries.first().is_some_and(|entry| follows(entry.log_id)) {
            return Err(OfflineExportError::Damaged(format!(
                "log entry {} is missing",
                next(meta)
            )));
        }
        for entry in entries {
            let index = entry.log_id.index;
            match entry.payload {
                LogEntryPayload::Blank => {}
                LogEntryPayload::Normal(payload) => {
                    apply_guarded(machine, index, &payload.0, highest).map_err(|fault| {
                        OfflineExportError::Entry { index, reason: fault.message }
                    })?;
                }
                LogEntryPayload::Membership(membership) => {
                    meta.last_membership = StoredMembership::new(Some(entry.log_id), membership);
                }
            }
            meta.last_log_id = Some(entry.log_id);
        }
    }
    machine.batch_applied(last_index);
    Ok(())
}

/// A directory with a copy of a log, which is removed on drop.
struct LogCopy(PathBuf);

impl LogCopy {
    fn create(directory: &Path, path: PathBuf) -> Result<Self, StoreError> {
        fs::create_dir(&path).map_err(StoreError::io("create directory", &path))?;
        let copy = Self(path);
        // A directory that `restore` has just written has no log.
        for name in ["log", "mark"].into_iter().filter(|name| directory.join(name).exists()) {
            copy_tree(&directory.join(name), &copy.0.join(name))?;
        }
        Ok(copy)
    }
}

impl Drop for LogCopy {
    fn drop(&mut self) {
        if let Err(error) = fs::remove_dir_all(&self.0) {
            tracing::warn!(path = %self.0.display(), %error, "cannot remove a copy of the log");
        }
    }
}

fn copy_tree(from: &Path, to: &Path) -> Result<(), StoreError> {
    if !from.is_dir() {
        let mut source = fs::File::open(from).map_err(StoreError::io("read", from))?;
        let copied = create_file(to).and_then(|mut to| std::io::copy(&mut source, &mut to));
        return copied.map(drop).map_err(StoreError::io("copy the log to", to));
    }
    create_directories(to).map_err(StoreError::io("create directory", to))?;
    for entry in fs::read_dir(from).map_err(StoreError::io("list", from))? {
        let name = entry.map_err(StoreError::io("list", from))?.file_name();
        copy_tree(&from.join(&name), &to.join(&name))?;
    }
    Ok(())
}
