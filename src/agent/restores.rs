//! Remembers across restarts that the control plane was restored from a snapshot, so that the agent
//! never returns to the replicas from before the restore.

use std::path::Path;

use navarch_client::Client;
use navarch_host::FileLimit;

use super::memo::store;

const FILE: &str = "restored";

/// Passes the stored restore to `client`, and returns a task that stores each later one.
pub(super) fn remember(client: &Client, directory: &Path) -> impl Future<Output = ()> + use<> {
    let path = directory.join(FILE);
    // The file is missing unless there was a restore.
    if let Ok(stored) = FileLimit::DEFAULT.read(&path) {
        client.remember_restore(stored.trim_ascii());
    }
    let mut restores = client.restores();
    async move {
        while restores.changed().await.is_ok() {
            let Some(latest) = restores.borrow_and_update().clone() else { continue };
            if let Err(error) = store(&path, latest.as_bytes()) {
                tracing::warn!(%error, "cannot record in --state-dir that the control plane was restored");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use navarch_client::ClientOptions;
    use navarch_host::{Clock, SystemSpawner};

    use super::*;

    #[tokio::test]
    async fn restarted_agent_remembers_the_latest_restore() {
        let directory = tempfile::tempdir().unwrap();
        let options = ClientOptions::new(Clock::system(), SystemSpawner::current());
        let new_client = || Client::new(&["127.0.0.1:1".to_owned()], options.clone()).unwrap();
        let (first, second) = (new_client(), new_client());
        let storing = remember(&first, directory.path());
        first.remember_restore(b"7/fleet");
        assert_eq!(storing.now_or_never(), None);
        drop(remember(&second, directory.path()));
        assert_eq!(second.restores().borrow().as_ref().unwrap(), "7/fleet");
    }
}
