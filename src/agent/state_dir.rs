use std::{
    fs::{self, File, TryLockError},
    io,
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
/// The file with the node ID and the boot ID with which the directory was last used.
const OWNER: &str = "owner.json";
/// The state files that belong to one node and must not be reused by another.
const NODE_FILES: [&str; 9] = [
    "commands.json",
    "events.queue",
    "machine.json",
    "memo",
    "notices.json",
    "secret",
    "secret.new",
    "secret.next",
    "secrets.old",
];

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

    /// Records which node owns the directory, and renames state files that belong to another
    /// machine. Otherwise every clone of a running machine's image would inherit its faults and its
    /// secret. If only the node ID has changed and the boot ID has not, it is the same machine.
    /// Source: hashicorp/nomad#1240.
    pub(super) fn assign(&self, node_id: &str, boot_id: &str) -> Result<(), AgentError> {
        let file = self.path.join(OWNER);
        let owner = serde_json::from_slice::<[String; 2]>(&fs::read(&file).unwrap_or_default());
        if let Ok([other, boot]) = owner
            && other != node_id
            && boot != boot_id
        {
            tracing::warn!(other, "--state-dir has another node's files; renaming them to *.other");
            for name in NODE_FILES {
                let path = self.path.join(name);
                match fs::rename(&path, self.path.join(format!("{name}.other"))) {
                    Err(source) if source.kind() != io::ErrorKind::NotFound => {
                        return Err(AgentError::StateDir { path, source });
                    }
                    _ => {}
                }
            }
        }
        // Failing to record which node owns the directory is only logged, because the agent must
        // start even on a full disk. A partly written record is later read as "no owner".
        if let Err(error) = fs::write(file, serde_json::json!([node_id, boot_id]).to_string()) {
            tracing::warn!(%error, "cannot record the node ID in --state-dir");
        }
        Ok(())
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

    #[tokio::test(flavor = "current_thread")]
    async fn agent_treats_state_files_as_another_machines_only_if_node_id_and_boot_id_changed() {
        let directory = tempfile::tempdir().unwrap();
        let state = StateDir::claim(directory.path(), &Clock::system()).await.unwrap();
        let files = NODE_FILES.map(|name| state.path().join(name));
        for file in &files {
            fs::write(file, "state").unwrap();
        }
        for (node, boot, is_kept) in
            [("a", "1", true), ("a", "2", true), ("b", "2", true), ("c", "3", false)]
        {
            state.assign(node, boot).unwrap();
            assert!(files.iter().all(|file| file.exists() == is_kept), "{node} {boot}");
        }
        assert!(state.path().join("secret.other").exists());
    }
}
