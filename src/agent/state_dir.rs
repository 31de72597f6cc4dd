use std::{
    fs::{self, File, TryLockError},
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use navarch_host::Clock;

use super::AgentError;

/// How long to wait for an exiting agent to release the directory's lock.
const LOCK_TIMEOUT: Duration = Duration::from_secs(3);
/// Interval between attempts to lock the directory.
const TRY_EVERY: Duration = Duration::from_millis(50);

/// The agent's state directory. An exclusive lock restricts it to one agent process at a time.
#[derive(Debug)]
pub(super) struct StateDir {
    path: PathBuf,
    /// The lock is released when this file is closed, including when the process is killed.
    _lock: File,
}

impl StateDir {
    /// Creates the directory if needed and locks it.
    pub(super) async fn claim(path: &Path, clock: &Clock) -> Result<Arc<Self>, AgentError> {
        let unusable = |source| AgentError::StateDir { path: path.to_owned(), source };
        fs::create_dir_all(path).map_err(unusable)?;
        let lock = File::create(path.join("lock")).map_err(unusable)?;
        let end = clock.now() + LOCK_TIMEOUT;
        loop {
            match lock.try_lock() {
                Ok(()) => return Ok(Arc::new(Self { path: path.to_owned(), _lock: lock })),
                Err(TryLockError::WouldBlock) if clock.now() < end => clock.sleep(TRY_EVERY).await,
                Err(TryLockError::WouldBlock) => {
                    return Err(AgentError::StateDirTaken { path: path.to_owned() });
                }
                Err(TryLockError::Error(source)) => return Err(unusable(source)),
            }
        }
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[cfg(test)]
mod tests {
    use navarch_host::FakeClock;

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn state_dir_cannot_be_locked_by_two_agents() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("state");
        let fake = FakeClock::new(0);
        let clock = Clock::fake(Arc::clone(&fake));
        let first = StateDir::claim(&path, &clock).await.unwrap();
        let (second, ()) = tokio::join!(StateDir::claim(&path, &clock), fake.advance(LOCK_TIMEOUT));
        let error = second.unwrap_err().to_string();
        assert!(error.contains("another agent"), "{error}");
        drop(first);
        assert_eq!(StateDir::claim(&path, &clock).await.unwrap().path(), path);
    }
}
