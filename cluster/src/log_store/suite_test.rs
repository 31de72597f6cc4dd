use std::sync::Arc;

use navarch_host::SystemSpawner;
use openraft::{
    StorageError,
    testing::log::{StoreBuilder, Suite},
};
use tempfile::TempDir;

use super::*;
use crate::{
    directory::Expected,
    fatal::FatalHook,
    state_machine::{Applier, test_machine::TestMachine},
    storage::{LogEngine, Storage},
    types::TypeConfig,
};

struct Builder {
    engine: fn() -> LogEngine,
}

impl StoreBuilder<TypeConfig, LogStore, Applier, TempDir> for Builder {
    async fn build(&self) -> Result<(TempDir, LogStore, Applier), StorageError<TypeConfig>> {
        let directory = tempfile::tempdir().unwrap();
        let spawner = SystemSpawner::current();
        let fatal = FatalHook::new(|fault| panic!("{fault}"));
        let storage = Storage::open(
            directory.path().to_owned(),
            (self.engine)(),
            Expected::default(),
            StoreHost::system(fatal.clone()),
        )
        .await
        .unwrap();
        let (machine, _) = TestMachine::new();
        let applier = Applier::new(
            Box::new(machine),
            Arc::default(),
            u32::MAX,
            Arc::clone(&storage.snapshots),
            spawner,
            fatal,
        );
        Ok((directory, storage.log, applier))
    }
}

#[tokio::test]
async fn sled_log_passes_openraft_storage_suite() {
    let engine = || LogEngine::Sled(test_support::small_sled());
    Suite::test_all(Builder { engine }).await.unwrap();
}

#[tokio::test]
async fn memory_log_passes_openraft_storage_suite() {
    let engine = || LogEngine::Memory(MemoryDisk::default());
    Suite::test_all(Builder { engine }).await.unwrap();
}
