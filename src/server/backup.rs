use std::{path::absolute, sync::Arc};

use navarch_cluster::Replica;
use navarch_config::BackupConfig;
use navarch_controllers::{EarlierBackup, FindEarlierBackup};
use navarch_store::{
    FleetStore,
    backup::{BackupDirectory, BackupParts, Backups, Outcomes, Owner, find_program},
    leader::ControllerSet,
};

use super::{Host, Options};

/// Adds the backup controller to `controllers` if backups are scheduled. Warns at startup if
/// backups would fail on this replica, which might otherwise go unnoticed until it becomes the
/// leader.
pub(super) fn add(
    controllers: ControllerSet,
    options: &Options,
    host: &Host,
    replica: &Replica,
    store: &FleetStore,
    outcomes: Arc<Outcomes>,
) -> ControllerSet {
    let Some(config) = options.plugins.extra.backup.clone().map(with_absolute_paths) else {
        return controllers;
    };
    let name = options.config.replica.name.clone();
    prepare(&config, replica, &name, host, &outcomes);
    let (replica, store, spawner) = (replica.clone(), store.clone(), Arc::clone(&host.spawner));
    Arc::new(move || {
        // Controllers are built only after this replica becomes the leader, so the group id is
        // known.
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

/// Makes the paths in `config` absolute, because the backup command runs in a different working
/// directory.
fn with_absolute_paths(mut config: BackupConfig) -> BackupConfig {
    // `absolute` fails only for an empty path, which configuration validation rejects.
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

/// Returns a search of the backups that the replicas had when they started.
pub(super) fn earlier_backup(replica: Replica, cluster_id: &str) -> FindEarlierBackup {
    let owner = Owner::new("", cluster_id);
    Arc::new(move || {
        let status = replica.status();
        let (mut all, mut is_complete) = (Vec::new(), true);
        for member in status.replicas {
            let paths = match Some(member.id) == status.local {
                true => Some(replica.backups()),
                false => replica.peer_report(member.id).map(|report| report.backups),
            };
            is_complete &= paths.is_some();
            all.extend(paths.into_iter().flatten().map(|path| (member.name.clone(), path)));
        }
        let has_own = all.iter().any(|(_, path)| owner.has_backup(path));
        // The names of backups sort by time.
        let newest =
            all.into_iter().max_by_key(|(_, path)| path.rsplit('/').next().map(str::to_owned));
        EarlierBackup { found: newest.filter(|_| !has_own), is_complete }
    })
}

fn prepare(config: &BackupConfig, replica: &Replica, name: &str, host: &Host, outcomes: &Outcomes) {
    let (directory, replica, name) =
        (BackupDirectory::new(config), replica.clone(), name.to_owned());
    let program = config.command.first().cloned();
    // Holding the backup semaphore's permit makes the first backup wait until the backup directory
    // is prepared.
    let permit = Arc::clone(&outcomes.turns).try_acquire_owned();
    let prepare = move || {
        let _permit = permit;
        replica.set_backups(directory.newest_of_each_cluster());
        if let Err(error) = directory.prepare(&name) {
            tracing::warn!(%error, "cannot prepare the backup directory, so this replica cannot save backups");
        }
        if let Some(program) = program
            && find_program(&program).is_none()
        {
            tracing::warn!(program, "server.backup.command is not an executable on this replica");
        }
    };
    if let Err(error) = host.spawner.thread("backup-prepare", Box::new(prepare)) {
        tracing::warn!(%error, "could not check the backup directory");
    }
}
