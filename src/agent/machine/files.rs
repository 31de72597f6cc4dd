//! File access with a timeout, so that a hung driver or file server cannot block the checks.

use std::{
    collections::{BTreeMap, HashMap},
    ffi::OsString,
    fmt, fs, io,
    path::{Path, PathBuf},
    sync::{
        Arc, Weak,
        mpsc::{RecvTimeoutError, Sender, channel},
    },
    time::Duration,
};

use navarch_host::{FileLimit, Mutex, Spawner};
use navarch_util::truncated;

/// The timeout for one file access.
const TIMEOUT: Duration = Duration::from_secs(1);
/// The maximum number of hung threads. At this limit, nothing is read until one of them returns.
const MAX_HUNG: usize = 16;
const FILE_LIMIT: FileLimit = FileLimit::mib(16, "check --sys-dir and --proc-dir");

/// The reason why a file could not be read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Unread {
    Missing,
    Hung,
    Failed(String),
}

impl fmt::Display for Unread {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Missing => "it does not exist",
            Self::Hung => "it does not respond",
            Self::Failed(why) => why,
        })
    }
}

pub(super) type Reading<T> = Result<T, Unread>;
type Job = Box<dyn FnOnce() + Send>;

/// Performs one file access at a time on a worker thread. A thread that hangs is abandoned, and its
/// path is skipped until the access returns.
pub(super) struct Files {
    spawner: Arc<dyn Spawner>,
    worker: Option<Sender<Job>>,
    /// The paths whose access timed out. Each weak reference stays alive until the hung access
    /// returns.
    hung: BTreeMap<PathBuf, Weak<()>>,
    /// The file contents that were prefetched for the current scan.
    ahead: HashMap<OsString, Reading<String>>,
    /// The files whose text the current scan has requested, in order.
    requested: Vec<PathBuf>,
}

fn reading<T>(result: io::Result<T>) -> Reading<T> {
    result.map_err(|error| match error.kind() {
        io::ErrorKind::NotFound => Unread::Missing,
        _ => Unread::Failed(error.to_string()),
    })
}

/// Takes every failure for an absent value, except a timeout, after which the value is unknown.
pub(super) fn optional<T>(reading: Reading<T>) -> Reading<Option<T>> {
    match reading {
        Err(Unread::Hung) => Err(Unread::Hung),
        reading => Ok(reading.ok()),
    }
}

fn read_text(path: &Path) -> io::Result<String> {
    let bytes = FILE_LIMIT.read(path)?;
    Ok(String::from_utf8_lossy(&bytes).trim().to_owned())
}

impl Files {
    pub(super) fn new(spawner: Arc<dyn Spawner>) -> Self {
        Self {
            spawner,
            worker: None,
            hung: BTreeMap::new(),
            ahead: HashMap::new(),
            requested: Vec::new(),
        }
    }

    /// Prefetches the files that a scan is likely to request. They are read in one job, because a
    /// thread switch costs more than a read. Prefetching stops at a file that hangs, and the rest
    /// are read on demand.
    pub(super) fn begin_scan(&mut self, mut paths: Vec<PathBuf>) {
        self.hung.retain(|_, marker| marker.strong_count() > 0);
        paths.retain(|path| !self.hung.contains_key(path));
        if paths.is_empty() || self.hung.len() >= MAX_HUNG {
            return;
        }
        let (paths, texts) = (Arc::new(paths), Arc::new(Mutex::new(Some(Vec::new()))));
        let ((sender, ended), marker) = (channel::<()>(), Arc::new(()));
        let (is_running, own) = (Arc::downgrade(&marker), (Arc::clone(&paths), Arc::clone(&texts)));
        let job = move || {
            for path in own.0.iter() {
                let text = reading(read_text(path));
                // Stop reading files if the caller has timed out, which sets the results to `None`.
                match &mut *own.1.lock() {
                    Some(texts) => texts.push(text),
                    None => break,
                }
            }
            drop((marker, sender));
        };
        let Ok(worker) = self.worker() else { return };
        let _ = worker.send(Box::new(job));
        let (lock, mut done) = (|| texts.lock(), 0);
        let texts = loop {
            let has_ended = ended.recv_timeout(TIMEOUT) != Err(RecvTimeoutError::Timeout);
            let mut texts = lock();
            let before = std::mem::replace(&mut done, texts.as_ref().map_or(0, Vec::len));
            if has_ended || done == before {
                break texts.take().unwrap_or_default();
            }
        };
        if let Some(path) = paths.get(texts.len()) {
            self.worker = None;
            self.hung.insert(path.clone(), is_running);
        }
        self.ahead = paths.iter().map(|path| path.as_os_str().to_owned()).zip(texts).collect();
    }

    /// Makes the rest of the scan read current file contents.
    pub(super) fn discard_prefetched(&mut self) {
        self.ahead.clear();
    }

    /// Discards the prefetched file contents, and returns the paths that the scan requested.
    pub(super) fn end_scan(&mut self) -> Vec<PathBuf> {
        self.ahead.clear();
        std::mem::take(&mut self.requested)
    }

    pub(super) fn access<T: Send + 'static>(
        &mut self,
        path: &Path,
        access: impl FnOnce(&Path) -> io::Result<T> + Send + 'static,
    ) -> Reading<T> {
        self.hung.retain(|_, marker| marker.strong_count() > 0);
        if self.hung.contains_key(path) {
            return Err(Unread::Hung);
        }
        if self.hung.len() >= MAX_HUNG {
            return Err(Unread::Failed(format!(
                "skipped because {MAX_HUNG} other file reads are hung"
            )));
        }
        let ((sender, answer), marker, owned) = (channel(), Arc::new(()), path.to_owned());
        let is_running = Arc::downgrade(&marker);
        let job = move || {
            // A send error is ignored, because the caller may have timed out.
            let _ = sender.send(access(&owned));
            drop(marker);
        };
        // If the worker has exited, the job and its sender are dropped, so the receive below fails.
        let _ = self.worker()?.send(Box::new(job));
        match answer.recv_timeout(TIMEOUT) {
            Ok(result) => reading(result),
            Err(_) => {
                self.worker = None;
                self.hung.insert(path.to_owned(), is_running);
                Err(Unread::Hung)
            }
        }
    }

    fn worker(&mut self) -> Reading<&Sender<Job>> {
        let worker = match self.worker.take() {
            Some(worker) => worker,
            None => {
                let (worker, jobs) = channel::<Job>();
                let body = move || jobs.into_iter().for_each(|job| job());
                let started = self.spawner.thread("machine files", Box::new(body));
                started.map_err(|error| Unread::Failed(error.to_string()))?;
                worker
            }
        };
        Ok(self.worker.insert(worker))
    }

    /// Returns a file's text with leading and trailing whitespace removed.
    pub(super) fn text(&mut self, path: &Path) -> Reading<String> {
        self.requested.push(path.to_owned());
        let ahead = self.ahead.get(path.as_os_str()).cloned();
        ahead.unwrap_or_else(|| self.access(path, read_text))
    }

    /// Reads a file and converts its text with `parse`.
    pub(super) fn parsed<T>(&mut self, path: &Path, parse: fn(&str) -> Option<T>) -> Reading<T> {
        let text = self.text(path)?;
        parse(&text)
            .ok_or_else(|| Unread::Failed(format!("it contains {:?}", truncated(&text, 40))))
    }

    pub(super) fn number(&mut self, path: &Path) -> Reading<u64> {
        self.parsed(path, |text| text.parse().ok())
    }

    /// Returns the sorted names in a folder. A missing folder is empty.
    pub(super) fn names(&mut self, path: &Path) -> Reading<Vec<String>> {
        let names = self.access(path, |path| {
            let name = |entry: io::Result<fs::DirEntry>| {
                Ok(entry?.file_name().to_string_lossy().into_owned())
            };
            fs::read_dir(path)?.map(name).collect::<io::Result<Vec<_>>>()
        });
        let mut names = if names == Err(Unread::Missing) { Vec::new() } else { names? };
        names.sort();
        Ok(names)
    }

    /// Returns whether there is an entry at `path`, including a dangling symlink.
    pub(super) fn exists(&mut self, path: &Path) -> Reading<bool> {
        Ok(optional(self.access(path, |path| fs::symlink_metadata(path)))?.is_some())
    }

    /// Returns the last path component of a symlink's target.
    pub(super) fn link(&mut self, path: &Path) -> Reading<String> {
        let target = self.access(path, |path| fs::read_link(path))?;
        Ok(target.file_name().ok_or(Unread::Missing)?.to_string_lossy().into_owned())
    }
}
