use std::{
    fs::{self, DirBuilder},
    io,
    os::unix::fs::DirBuilderExt as _,
    path::PathBuf,
};

use futures::StreamExt as _;
use navarch_config::BackupConfig;
use tokio_util::sync::CancellationToken;

use super::{BackupError, BackupName, Chunks, FileError, PartialFile};
use crate::read_saved;

/// Backups contain the fleet's whole configuration, so only the replica's user may read them.
const MODE: u32 = 0o600;
const DIRECTORY_MODE: u32 = 0o700;
/// Age after which another replica's temporary file is considered abandoned.
const ABANDONED_AFTER_MS: u64 = 24 * 3_600_000;

/// How many of the clusters that share a directory are reported to other replicas.
const MAX_CLUSTERS: usize = 16;

/// The backup directory of one replica. All methods perform blocking I/O.
#[derive(Clone, Debug)]
pub struct BackupDirectory {
    path: PathBuf,
    make: bool,
    keep: usize,
}

/// A backup file that was written and verified.
#[derive(Debug)]
pub struct SavedFile {
    pub path: PathBuf,
    pub bytes: u64,
    /// The last log index that the backup contains.
    pub index: u64,
    /// The error from pruning older backups, if pruning failed.
    pub unpruned: Option<BackupError>,
}

impl BackupDirectory {
    pub fn new(config: &BackupConfig) -> Self {
        let BackupConfig { directory, make_directory, keep, .. } = config;
        Self { path: directory.clone(), make: *make_directory, keep: *keep }
    }

    /// Writes `chunks` to a temporary file, verifies the file, gives it its final name and prunes
    /// old backups. Older backups are kept if saving fails. Aborts when `ended` is cancelled.
    pub fn save(
        &self,
        name: &BackupName,
        chunks: Chunks,
        ended: &CancellationToken,
    ) -> Result<SavedFile, BackupError> {
        let saved = self.write(name, &name.to_string(), chunks, ended)?;
        Ok(SavedFile { unpruned: self.prune(name).err(), ..saved })
    }

    /// Saves the last backup of feature level `level`, under a name that pruning does not match.
    pub(super) fn save_level(
        &self,
        name: &BackupName,
        level: u32,
        chunks: Chunks,
        ended: &CancellationToken,
    ) -> Result<SavedFile, BackupError> {
        self.write(name, &format!("level-{level}-{name}"), chunks, ended)
    }

    fn write(
        &self,
        name: &BackupName,
        file_name: &str,
        chunks: Chunks,
        ended: &CancellationToken,
    ) -> Result<SavedFile, BackupError> {
        self.open()?;
        let left = abandoned_files(self.names(BackupName::parse_temporary)?, name);
        self.remove(left.iter().map(BackupName::temporary))?;
        let mut file = PartialFile::create(self.path.join(name.temporary()), MODE)?;
        futures::executor::block_on(receive(&mut file, chunks, ended))?;
        file.sync()?;
        let (saved, _) = read_saved(file.path()).map_err(BackupError::Damaged)?;
        if ended.is_cancelled() {
            return Err(BackupError::Ended);
        }
        let path = self.path.join(file_name);
        file.link(&path)?;
        let info = saved.info();
        Ok(SavedFile { path, bytes: info.bytes, index: info.last_index, unpruned: None })
    }

    /// Returns the path of each cluster's newest backup, newest first.
    pub fn newest_of_each_cluster(&self) -> Vec<String> {
        let mut names = self.names(BackupName::parse).unwrap_or_default();
        names.sort_unstable();
        let mut newest = Vec::<BackupName>::new();
        for name in names.into_iter().rev() {
            let is_known = newest.iter().any(|other| other.owner.is_of_cluster(&name.owner));
            if !is_known && newest.len() < MAX_CLUSTERS {
                newest.push(name);
            }
        }
        newest.iter().map(|name| self.path.join(name.to_string()).display().to_string()).collect()
    }

    /// Checks at startup that the directory is writable, and removes temporary files left by an
    /// earlier process of `replica`.
    pub fn prepare(&self, replica: &str) -> Result<(), BackupError> {
        self.open()?;
        let all = self.names(BackupName::parse_temporary)?;
        let own = all.iter().filter(|name| name.owner.replica == replica);
        self.remove(own.map(BackupName::temporary))?;
        let probe = format!(".navarch-{replica}.probe");
        self.remove([probe.clone()])?;
        PartialFile::create(self.path.join(probe), MODE)?;
        Ok(())
    }

    fn open(&self) -> Result<(), FileError> {
        if !self.make || self.path.exists() {
            return Ok(());
        }
        let made = DirBuilder::new().mode(DIRECTORY_MODE).create(&self.path);
        made.map_err(FileError::of("create the directory", &self.path))
    }

    fn names(&self, parse: fn(&str) -> Option<BackupName>) -> Result<Vec<BackupName>, FileError> {
        let failed = |error| FileError::of("list", &self.path)(error);
        let mut names = Vec::new();
        for entry in fs::read_dir(&self.path).map_err(failed)? {
            names.extend(entry.map_err(failed)?.file_name().to_str().and_then(parse));
        }
        Ok(names)
    }

    fn prune(&self, newest: &BackupName) -> Result<(), BackupError> {
        let surplus = surplus(self.names(BackupName::parse)?, newest, self.keep);
        Ok(self.remove(surplus.iter().map(BackupName::to_string))?)
    }

    fn remove(&self, names: impl IntoIterator<Item = String>) -> Result<(), FileError> {
        for name in names {
            let path = self.path.join(name);
            match fs::remove_file(&path) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    return Err(FileError::of("remove", &path)(error));
                }
                Ok(()) | Err(_) => {}
            }
        }
        Ok(())
    }
}

async fn receive(
    file: &mut PartialFile,
    mut chunks: Chunks,
    ended: &CancellationToken,
) -> Result<(), BackupError> {
    loop {
        match ended.run_until_cancelled(chunks.next()).await {
            Some(Some(chunk)) => file.write(&chunk.map_err(BackupError::CutOff)?)?,
            Some(None) => return Ok(()),
            None => return Err(BackupError::Ended),
        }
    }
}

/// Returns the backups to prune: the oldest files of the same cluster in excess of `keep`. Never
/// includes `newest`.
fn surplus(mut names: Vec<BackupName>, newest: &BackupName, keep: usize) -> Vec<BackupName> {
    names.retain(|name| name.owner.is_of_cluster(&newest.owner) && name != newest);
    names.sort_unstable();
    names.truncate((names.len() + 1).saturating_sub(keep));
    names
}

/// Returns the abandoned temporary files: those with the same owner as `next`, and those of other
/// owners that are over a day old.
fn abandoned_files(mut names: Vec<BackupName>, next: &BackupName) -> Vec<BackupName> {
    names.retain(|name| {
        name.owner == next.owner
            || name.taken_ms().saturating_add(ABANDONED_AFTER_MS) < next.taken_ms()
    });
    names
}

#[cfg(test)]
#[path = "directory_test.rs"]
mod tests;
