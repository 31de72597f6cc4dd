use std::{collections::BTreeSet, path::PathBuf, time::Duration};

use clap::Args;
use navarch_cluster::{
    ReplicaConfig, RestoreError, SnapshotInfo, probe_peers, record_former_replicas, restore,
};
use navarch_fleet::FleetState;
use navarch_server::{Options, cluster_config, mark_restored};
use navarch_store::RestoredFleet;
use serde_json::json;

use super::{
    file::{Input, read, unusable},
    summary::Summary,
};
use crate::{
    blocking::blocking, config::apply, confirm::confirm, failure::Failure, invocation::Invocation,
    output::message,
};

/// Timeout for probing a replica's identity.
const PROBE_TIMEOUT: Duration = Duration::from_secs(3);

/// `navarch snapshot restore FILE --config FILE`
#[derive(Clone, Debug, Args)]
pub(crate) struct RestoreArguments {
    /// Path to the snapshot file, or `-` for standard input
    file: PathBuf,
    /// Configuration file of the new group's first replica
    #[arg(short, long, value_name = "FILE")]
    config: PathBuf,
    /// Directory for the replica's Raft log and snapshots; must be empty [default: cluster.data_dir
    /// in the configuration]
    #[arg(long, value_name = "DIR")]
    data_dir: Option<PathBuf>,
    /// Restore even if a replica is still running at an address in the configuration or the
    /// snapshot
    #[arg(long)]
    force: bool,
    /// Confirm that the snapshot's original group is permanently shut down and that the new group
    /// takes over its machines
    #[arg(long)]
    yes_take_over: bool,
}

impl RestoreArguments {
    pub(super) async fn run(self, invocation: &mut Invocation) -> Result<(), Failure> {
        let loaded = apply::load(&self.config)?;
        apply::warn(&loaded);
        let data_dir = self.data_dir.clone();
        let config = cluster_config(&Options { data_dir, ..Options::new(loaded) });
        let file = self.file.clone();
        let Input { saved, fleet, copy: _copy } = blocking(move || read(&file)).await?;
        let info = saved.info();
        let summary = Summary::of(info.clone(), &fleet);
        message(&format!("{}: {}", self.file.display(), summary.line()));
        self.check_no_running_replicas(&config, &info, invocation).await?;
        let cluster_id = fleet.cluster_id(&info.group_id).to_owned();
        let tokens = warn_of_tokens(&fleet, invocation.clock.wall_ms());
        if !self.yes_take_over {
            let question = format!(
                "the snapshot's original replica group must be permanently shut down, because the \
                 new group will manage every machine of cluster {cluster_id}"
            );
            confirm(&question, "take-over", "--yes-take-over").await?;
        }
        let wall_ms = invocation.clock.wall_ms();
        let (name, directory) = (config.name.clone(), config.data_dir.display().to_string());
        // A forced restore may be a trial beside the running group, which must not stop that group.
        let former =
            (!self.force).then(|| info.replicas.iter().map(|one| one.address.clone()).collect());
        let group_id = blocking(move || {
            let adopting =
                RestoredFleet::begin(fleet, &saved, wall_ms).map_err(|error| unusable(&error))?;
            let group_id =
                create_group(&config, adopting, former).map_err(|error| restore_failure(&error))?;
            mark_restored(&config.data_dir).map_err(|error| {
                Failure::refused(format!("cannot write to {}: {error}", config.data_dir.display()))
            })?;
            Ok(group_id)
        });
        let group_id = group_id.await?;
        let text = format!("created group {group_id} with replica {name} in {directory}");
        let value = json!({
            "group_id": group_id,
            "cluster_id": cluster_id,
            "replica": name,
            "data_dir": directory,
            "last_index": info.last_index,
            "tokens": tokens,
        });
        invocation.printer.result(&text, &group_id, &value)?;
        message(&format!(
            "next: start this replica with `navarch server --config {}`, start the others with \
             empty data directories, and add each with `navarch replica add NAME ADDRESS \
             --voter`. The fleet is in adopt mode: nothing is launched or terminated until you \
             run `navarch snapshot end-adoption`",
            self.config.display()
        ));
        Ok(())
    }

    /// Fails if a replica of an existing group responds, unless `--force` is set. Two groups that
    /// manage the same machines would conflict.
    async fn check_no_running_replicas(
        &self,
        config: &ReplicaConfig,
        info: &SnapshotInfo,
        invocation: &Invocation,
    ) -> Result<(), Failure> {
        let named = config.initial_replicas.iter().map(|replica| replica.address.clone());
        let known = info.replicas.iter().map(|replica| replica.address.clone());
        let addresses: BTreeSet<String> =
            named.chain(known).chain([config.advertised.clone()]).collect();
        let addresses: Vec<_> = addresses.into_iter().collect();
        let probes = probe_peers(&addresses, config.tls.as_ref(), &invocation.clock, PROBE_TIMEOUT);
        let probes = probes.await.map_err(|error| Failure::usage(error.to_string()))?;
        let mut alive = Vec::new();
        for presence in probes {
            if let Ok(replica) = presence.answer
                && let Some(group) = replica.group_id
            {
                let old = if group == info.group_id { "the snapshot's group" } else { "group" };
                alive.push(format!(
                    "{} at {} (member of {old} {group})",
                    replica.name, presence.address
                ));
            }
        }
        if alive.is_empty() {
            return Ok(());
        }
        let alive = format!("replicas are still running: {}", alive.join(", "));
        if self.force {
            message(&format!("warning: {alive}; restoring anyway (--force)"));
            return Ok(());
        }
        Err(Failure::refused(format!("{alive}; nothing was restored")).help(
            "stop these replicas and move their data directories away; --force restores anyway, \
             but two groups would then manage the same machines",
        ))
    }
}

/// Writes the new group's data directory, and returns the group's ID.
fn create_group(
    config: &ReplicaConfig,
    fleet: RestoredFleet,
    former_replicas: Option<Vec<String>>,
) -> Result<String, RestoreError> {
    let group_id = restore(config, fleet.index, fleet.into_image().as_ref())?;
    if let Some(addresses) = former_replicas {
        record_former_replicas(&config.data_dir, &addresses)?;
    }
    Ok(group_id)
}

/// Prints and returns the names of the tokens that the restored group accepts.
fn warn_of_tokens(fleet: &FleetState, now_ms: u64) -> Vec<String> {
    let valid = fleet
        .tokens()
        .chain(fleet.user_sessions())
        .filter(|token| token.expires_at.is_none_or(|at| at.as_ms() > now_ms));
    let mut names: Vec<_> = valid.map(|token| token.name.to_string()).collect();
    names.sort();
    if !names.is_empty() {
        message(&format!(
            "warning: the restored group accepts these tokens with the secrets that they had in the \
             snapshot: {}. If you have revoked or rotated one since, do that again with `navarch \
             token revoke NAME` or `navarch token rotate NAME --keep-old 0`",
            names.join(", ")
        ));
    }
    names
}

fn restore_failure(error: &RestoreError) -> Failure {
    let text = error.to_string();
    match error {
        RestoreError::Config(_) => Failure::usage(text),
        RestoreError::NotEmpty { .. } | RestoreError::List { .. } | RestoreError::Store(_) => {
            Failure::refused(text)
        }
    }
}
