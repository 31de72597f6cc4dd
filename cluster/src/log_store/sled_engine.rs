use std::{
    any::Any,
    fs::{self, File, OpenOptions},
    os::unix::fs::FileExt as _,
    panic::{AssertUnwindSafe, catch_unwind},
    path::{Path, PathBuf},
    thread,
    time::Duration,
};

use crate::{
    directory::{keep_private, sync_directory},
    error::StoreError,
};

/// The sled segment size, which is fixed when a store is created. sled's maximum is 16 MiB.
const SEGMENT_BYTES: usize = 8 * 1024 * 1024;
/// sled moves any page larger than a quarter of a segment to a blob file, which it never syncs.
const PAGES_PER_SEGMENT: usize = 4;
/// An upper bound on records per page. A sled leaf splits above 16 records, but may briefly hold 20
/// after a merge.
const RECORDS_PER_PAGE: usize = 24;
/// The per-record overhead of the key, the record header and sled's framing.
const RECORD_OVERHEAD_BYTES: usize = 128;
/// The size of sled's page cache. It needs only the last pages, because the entry cache serves most
/// reads.
const CACHE_BYTES: u64 = 16 * 1024 * 1024;
/// The minimum size of an entry group for compression. Compressing a single small write would cost
/// about 5 us and save about 200 bytes, which is little next to sled's per-record overhead.
const COMPRESS_FROM_BYTES: usize = 512;
const REWRITE_CHUNK_BYTES: usize = 1024 * 1024;
/// The number of attempts to take sled's file lock. A store that this process just dropped holds
/// the lock until sled's threads exit.
const LOCK_ATTEMPTS: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// Tuning options for the sled database.
#[derive(Clone, Copy, Debug)]
pub(crate) struct SledOptions {
    pub(crate) segment_bytes: usize,
    pub(crate) cache_bytes: u64,
    /// The minimum size of a record body for compression.
    pub(crate) compress_from_bytes: usize,
}

impl Default for SledOptions {
    fn default() -> Self {
        Self {
            segment_bytes: SEGMENT_BYTES,
            cache_bytes: CACHE_BYTES,
            compress_from_bytes: COMPRESS_FROM_BYTES,
        }
    }
}

impl SledOptions {
    /// Returns the maximum size of a record body, chosen so that no page becomes a blob file.
    pub(super) fn record_bytes_max(&self) -> usize {
        self.segment_bytes / PAGES_PER_SEGMENT / RECORDS_PER_PAGE - RECORD_OVERHEAD_BYTES
    }
}

/// An open, fully synced sled database and a handle to its file for later syncs.
pub(super) struct SledEngine {
    pub(super) database: sled::Db,
    pub(super) file: File,
}

impl SledEngine {
    /// Opens or creates a sled database in `directory`. Unless the store was `closed` cleanly, the
    /// file is rewritten and synced first, because after a failed sync the page cache can return
    /// data that never reached the disk.
    pub(super) fn open(
        directory: &Path,
        options: SledOptions,
        closed: bool,
    ) -> Result<Self, StoreError> {
        let path = directory.join("db");
        if path.exists() && !closed {
            rewrite(&path)?;
        }
        remove_partial_snapshots(directory)?;
        let config = sled::Config::new()
            .path(directory)
            .segment_size(options.segment_bytes)
            .cache_capacity(options.cache_bytes)
            .mode(sled::Mode::HighThroughput)
            // sled's background flush is disabled, because it runs late and only logs failures. The
            // log writer flushes every batch itself.
            .flush_every_ms(None);
        let database = open_when_unlocked(directory, &config)?;
        sync_files(directory)?;
        keep_private(directory)?;
        let file = OpenOptions::new()
            .read(true)
            .write(true)
            .open(&path)
            .map_err(StoreError::io("open", &path))?;
        Ok(Self { database, file })
    }
}

/// Returns a `map_err` closure that classifies a sled error as damage or as a failed operation.
pub(super) fn engine_error(
    action: &'static str,
    directory: &Path,
) -> impl FnOnce(sled::Error) -> StoreError {
    let path = directory.to_owned();
    move |source| match source {
        sled::Error::Corruption { .. }
        | sled::Error::ReportableBug(_)
        | sled::Error::CollectionNotFound(_) => {
            StoreError::damaged(path, format!("sled reports: {source}"))
        }
        sled::Error::Io(_) | sled::Error::Unsupported(_) => {
            StoreError::Engine { action, path, source }
        }
    }
}

/// Runs `body` and converts a panic to an error, because sled panics on some damaged files.
pub(super) fn without_panic<T>(
    directory: &Path,
    body: impl FnOnce() -> Result<T, StoreError>,
) -> Result<T, StoreError> {
    catch_unwind(AssertUnwindSafe(body)).unwrap_or_else(|panic| {
        let what = format!("sled panicked: {}", panic_text(panic.as_ref()));
        Err(StoreError::damaged(directory, what))
    })
}

/// Returns the message of a panic payload.
pub(super) fn panic_text(panic: &(dyn Any + Send)) -> &str {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("no reason given")
}

fn open_when_unlocked(directory: &Path, config: &sled::Config) -> Result<sled::Db, StoreError> {
    let mut attempts = 0;
    loop {
        match config.open() {
            Err(sled::Error::Io(error))
                if error.to_string().contains("could not acquire lock")
                    && attempts < LOCK_ATTEMPTS =>
            {
                attempts += 1;
                thread::park_timeout(LOCK_PAUSE);
            }
            opened => return opened.map_err(engine_error("open", directory)),
        }
    }
}

/// Removes the recovery snapshots that an interrupted start left unfinished. sled 0.34.7 writes
/// `snap.N.generating` and renames it, but reads such a file as its latest snapshot and reports
/// corruption (`Config::get_snapshot_files`). It deletes the previous snapshot only after the rename.
fn remove_partial_snapshots(directory: &Path) -> Result<(), StoreError> {
    for entry in fs::read_dir(directory).map_err(StoreError::io("list", directory))? {
        let path = entry.map_err(StoreError::io("list", directory))?.path();
        if path.extension().is_some_and(|extension| extension == "generating") {
            fs::remove_file(&path).map_err(StoreError::io("remove", &path))?;
        }
    }
    Ok(())
}

fn rewrite(path: &PathBuf) -> Result<(), StoreError> {
    let file = OpenOptions::new()
        .read(true)
        .write(true)
        .open(path)
        .map_err(StoreError::io("open", path))?;
    let mut chunk = vec![0; REWRITE_CHUNK_BYTES];
    let mut offset = 0;
    loop {
        let count = file.read_at(&mut chunk, offset).map_err(StoreError::io("read", path))?;
        if count == 0 {
            break;
        }
        file.write_all_at(&chunk[..count], offset).map_err(StoreError::io("write", path))?;
        offset += count as u64;
    }
    file.sync_all().map_err(StoreError::io("sync", path))
}

/// Syncs all files in sled's directory. sled does not sync its configuration, its recovery snapshot
/// or its directory entries.
fn sync_files(directory: &Path) -> Result<(), StoreError> {
    let entries = fs::read_dir(directory).map_err(StoreError::io("list", directory))?;
    for entry in entries {
        let path = entry.map_err(StoreError::io("list", directory))?.path();
        File::open(&path)
            .and_then(|file| file.sync_all())
            .map_err(StoreError::io("sync", &path))?;
    }
    sync_directory(directory)
}
