use std::{io, path::PathBuf, sync::OnceLock};

use navarch_host::{FileLimit, Spawner};

use crate::directory::replace_file;

/// A lasting problem, whose description is stored in a text file of the data directory.
#[derive(Debug)]
pub(crate) struct Marker {
    path: PathBuf,
    reason: OnceLock<String>,
}

impl Marker {
    pub(super) fn open(path: PathBuf) -> Self {
        let reason = match FileLimit::DEFAULT.read_text(&path) {
            Ok(text) if !text.trim().is_empty() => OnceLock::from(text.trim().to_owned()),
            Err(error) if error.kind() == io::ErrorKind::NotFound => OnceLock::new(),
            Ok(_) | Err(_) => OnceLock::from(format!("the file {} exists", path.display())),
        };
        Self { path, reason }
    }

    pub(crate) fn get(&self) -> Option<&str> {
        self.reason.get().map(String::as_str)
    }

    /// Records the problem, unless one is recorded. It applies even if the file cannot be written.
    pub(crate) fn set(&self, reason: &str, spawner: &dyn Spawner) {
        if self.reason.set(reason.to_owned()).is_err() {
            return;
        }
        let (path, text) = (self.path.clone(), format!("{reason}\n"));
        let write = move || {
            if let Err(error) = replace_file(&path, text.as_bytes()) {
                tracing::error!(%error, "cannot record on disk that this replica must not serve");
            }
        };
        if let Err(error) = spawner.thread("marker", Box::new(write)) {
            tracing::error!(%error, "cannot record on disk that this replica must not serve");
        }
    }
}
