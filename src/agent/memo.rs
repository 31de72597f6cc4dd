//! Keeps the control plane's memo of the node, which a fleet that is restored from an older snapshot
//! needs back.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use navarch_host::{FileLimit, Mutex};

/// The last memo, and whether the control plane is waiting for it.
#[derive(Default)]
pub(super) struct Memo {
    path: Option<PathBuf>,
    bytes: Mutex<Vec<u8>>,
    is_wanted: AtomicBool,
}

impl Memo {
    /// Reads the memo in the state directory, if there is one.
    pub(super) fn open(directory: Option<&Path>) -> Self {
        let path = directory.map(|directory| directory.join("memo"));
        let bytes = path.as_ref().and_then(|path| FileLimit::DEFAULT.read(path).ok());
        Self { path, bytes: Mutex::new(bytes.unwrap_or_default()), is_wanted: false.into() }
    }

    pub(super) fn get(&self) -> Vec<u8> {
        self.bytes.lock().clone()
    }

    /// Replaces the memo. On a full disk, it lasts as long as the process.
    pub(super) fn set(&self, bytes: &[u8]) {
        let before = std::mem::replace(&mut *self.bytes.lock(), bytes.to_vec());
        let Some(path) = self.path.as_ref().filter(|_| before != bytes) else { return };
        if let Err(error) = store(path, bytes) {
            tracing::warn!(%error, "cannot record the node's faults in --state-dir");
            // An outdated memo would be taken for the last one.
            let _ = fs::remove_file(path);
        }
    }

    /// Notes whether the control plane waits for a report, and returns whether it has just begun to.
    pub(super) fn note_wanted(&self, is_wanted: bool) -> bool {
        !self.is_wanted.swap(is_wanted, Ordering::AcqRel) && is_wanted
    }

    pub(super) fn is_wanted(&self) -> bool {
        self.is_wanted.load(Ordering::Acquire)
    }
}

/// Replaces a file in one step.
pub(super) fn store(path: &Path, value: &[u8]) -> io::Result<()> {
    let temporary = path.with_extension("new");
    fs::write(&temporary, value)?;
    fs::rename(&temporary, path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_agent_has_the_last_memo() {
        let directory = tempfile::tempdir().unwrap();
        let memo = Memo::open(Some(directory.path()));
        memo.set(b"first");
        memo.set(b"second");
        assert_eq!(Memo::open(Some(directory.path())).get(), b"second");
    }
}
