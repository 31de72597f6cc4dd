use std::{path::absolute, sync::Arc};

use navarch_cluster::Replica;
use navarch_config::BackupConfig;
use navarch_controllers::{BackupParts, Backups};
use navarch_store::{
    FleetStore,
    backup::{BackupDirectory, Outcomes, Owner, find_program},
    leader::ControllerSet,
};

use super::{Host, Options};

/// Adds the control loop that saves backups to `controllers`, if the configuration has a schedule, and tells at once if
/// it could not work here: the replica may lead only when that is needed.
pub(super) fn add(
    controllers: ControllerSet,
    options: &Options,
    host: &Host,
    (replica, store): (&Replica, &FleetStore),
    outcomes: Arc<Outcomes>,
) -> ControllerSet {
    let Some(config) = options.plugins.further.backup.clone().map(anchored) else {
        return controllers;
    };
    let name = options.config.replica.name.clone();
    prepare(&config, &name, host, &outcomes);
    let (replica, store, spawner) = (replica.clone(), store.clone(), Arc::clone(&host.spawner));
    Arc::new(move || {
        // A session is open, so the group is formed.
        let group_id = replica.status().cluster_id.unwrap_or_default();
        let owner = Owner::new(&name, store.view().fleet.cluster_id(&group_id));
        let parts = BackupParts {
            config: config.clone(),
            owner,
            source: Arc::new(replica.clone()),
            spawner: Arc::clone(&spawner),
            outcomes: Arc::clone(&outcomes),
        };
        let mut all = controllers();
        all.push(Box::new(Backups::new(parts)));
        all
    })
}

/// With absolute paths: the command runs in another directory than this process.
fn anchored(mut config: BackupConfig) -> BackupConfig {
    // It fails for an empty path only, which the configuration refuses.
    if let Ok(directory) = absolute(&config.directory) {
        config.directory = directory;
    }
    if let Some(program) = config.command.first_mut().filter(|program| program.contains('/'))
        && let Ok(path) = absolute(&*program)
    {
        *program = path.to_string_lossy().into_owned();
    }
    config
}

fn prepare(config: &BackupConfig, replica: &str, host: &Host, outcomes: &Outcomes) {
    let (directory, replica) = (BackupDirectory::new(config), replica.to_owned());
    let program = config.command.first().cloned();
    // The first backup waits for it.
    let turn = Arc::clone(&outcomes.turns).try_acquire_owned();
    let prepare = move || {
        let _turn = turn;
        if let Err(error) = directory.prepare(&replica) {
            tracing::warn!(%error, "this replica could save no backup");
        }
        if let Some(program) = program
            && find_program(&program).is_none()
        {
            tracing::warn!(program, "server.backup.command names no program that may be run here");
        }
    };
    if let Err(error) = host.spawner.thread("backup-prepare", Box::new(prepare)) {
        tracing::warn!(%error, "the directory for backups was not looked at");
    }
}
