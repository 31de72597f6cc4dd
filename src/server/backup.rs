use std::{
    fs::{self, DirBuilder},
    os::unix::fs::{DirBuilderExt as _, MetadataExt as _},
    path::{Path, absolute},
    sync::Arc,
    time::Duration,
};

use navarch_cluster::{Replica, ReplicaConfig, StorageKind};
use navarch_config::BackupConfig;
use navarch_controllers::{EarlierBackup, FindEarlierBackup};
use navarch_fleet::FleetState;
use navarch_store::{
    FleetStore,
    backup::{BackupDirectory, BackupParts, Backups, Outcomes, Owner, find_program},
    leader::ControllerSet,
};

use super::{Host, Options};

/// The variable that overrides `server.backup.every`.
const EVERY_VARIABLE: &str = "NAVARCH_BACKUP_EVERY";

/// Returns this replica's backup settings, also if backups are off. The data directory must exist.
fn settings(options: &Options) -> BackupConfig {
    let data_dir = options.data_dir.as_ref().unwrap_or(&options.config.replica.data_dir);
    let data_dir = &absolute(data_dir).unwrap_or_else(|_| data_dir.clone());
    let configured = options.plugins.extra.backup.as_ref();
    let mut config = configured.cloned().unwrap_or_else(|| BackupConfig::beside(data_dir));
    // An invalid value has kept the replica from starting.
    config.every = interval_override().ok().flatten().unwrap_or(config.every);
    if config.make_directory && !config.directory.is_dir() {
        let may_be_outside = configured.is_some() || has_room_beside(data_dir);
        let create = || DirBuilder::new().mode(0o700).create(&config.directory).is_ok();
        if !(may_be_outside && (config.every.is_zero() || create())) {
            config.directory = data_dir.join(ReplicaConfig::BACKUPS_FOLDER);
        }
    }
    with_absolute_paths(config)
}

/// Returns the interval that the environment sets.
pub(super) fn interval_override() -> Result<Option<Duration>, String> {
    let text = std::env::var(EVERY_VARIABLE).ok().filter(|text| !text.is_empty());
    let every = text.map(|text| BackupConfig::parse_interval(&text)).transpose();
    every.map_err(|error| format!("{EVERY_VARIABLE}: {error}"))
}

/// Returns whether a directory next to `data_dir` would last as long, and be as private. Next to a
/// mount point, such as a container's only volume, it would not last. In a directory like `/tmp`,
/// any user could take its name.
fn has_room_beside(data_dir: &Path) -> bool {
    let (Ok(own), Ok(parent)) = (fs::metadata(data_dir), fs::metadata(data_dir.join(".."))) else {
        return false;
    };
    own.dev() == parent.dev() && parent.mode() & 0o002 == 0
}

/// Adds the backup controller to `controllers` unless backups are off. The backup before a rise of
/// the feature level is saved in any case. Warns at startup if scheduled backups would fail on this
/// replica, which might otherwise go unnoticed until it becomes the leader.
pub(super) fn add(
    controllers: ControllerSet,
    options: &Options,
    host: &Host,
    replica: &Replica,
    store: &FleetStore,
    outcomes: Arc<Outcomes>,
) -> ControllerSet {
    let config = settings(options);
    let name = options.config.replica.name.clone();
    let is_scheduled = !config.every.is_zero();
    if is_scheduled {
        // Backups that the operator has not configured do not pause a group that is started anew.
        let reports_to = options.plugins.extra.backup.as_ref().map(|_| replica.clone());
        prepare(&config, reports_to, &name, host, &outcomes);
    }
    let (replica, spawner) = (replica.clone(), Arc::clone(&host.spawner));
    let parts = move |fleet: &FleetState| {
        // Only a leader saves backups, so the group id is known.
        let group_id = replica.status().cluster_id.unwrap_or_default();
        BackupParts {
            config: config.clone(),
            owner: Owner::new(&name, fleet.cluster_id(&group_id)),
            source: Arc::new(replica.clone()),
            spawner: Arc::clone(&spawner),
            outcomes: Arc::clone(&outcomes),
        }
    };
    if matches!(host.storage, StorageKind::Sled) {
        store.back_up_before_raises(Box::new(parts.clone()));
    }
    if !is_scheduled {
        return controllers;
    }
    let store = store.clone();
    Arc::new(move || {
        let mut all = controllers();
        all.push(Box::new(Backups::new(parts(&store.view().fleet))));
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

/// Checks the directory, and reports the backups in it to the group of `reports_to`.
fn prepare(
    config: &BackupConfig,
    reports_to: Option<Replica>,
    name: &str,
    host: &Host,
    outcomes: &Outcomes,
) {
    let (directory, name) = (BackupDirectory::new(config), name.to_owned());
    let program = config.command.first().cloned();
    // Holding the backup semaphore's permit makes the first backup wait until the backup directory
    // is prepared.
    let permit = Arc::clone(&outcomes.turns).try_acquire_owned();
    let prepare = move || {
        let _permit = permit;
        if let Some(replica) = reports_to {
            replica.set_backups(directory.newest_of_each_cluster());
        }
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
