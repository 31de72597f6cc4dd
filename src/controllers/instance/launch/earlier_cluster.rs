//! Keeps replicas that have lost all their data from launching a second fleet. They restart by
//! themselves, form an empty group, and take the same pools from their files.

use std::{ops::ControlFlow, sync::Arc, time::Duration};

use futures::future::join_all;
use navarch_fleet::{EventKind, FleetState};
use navarch_host::Instant;
use navarch_proto::fleet::{PauseFleet, proposal::Kind};
use navarch_provider::{Machine, ProviderError, labels};
use navarch_store::leader::{LeaderSession, Report};

use super::shortage;
use crate::{instance::ownership::label, provider::providers::Providers};

/// How long the first launch waits for the other replicas to report their backups.
const REPLICAS_WAIT: Duration = Duration::from_secs(5);
/// How long the first launch waits for a provider that cannot list its machines. Other providers
/// may have to take its place.
const PROVIDERS_WAIT: Duration = Duration::from_secs(120);

/// What the replicas' backup directories show.
#[derive(Clone, Debug, Default)]
pub struct EarlierBackup {
    /// The replica and the path of the newest backup, if all backups are of other clusters.
    pub found: Option<(String, String)>,
    /// Whether every replica has reported.
    pub is_complete: bool,
}

/// Looks for the backups of an earlier cluster.
pub type FindEarlierBackup = Arc<dyn Fn() -> EarlierBackup + Send + Sync>;

/// The search for an earlier cluster, which lasts until the group's first launch.
#[derive(Default)]
pub(super) struct EarlierCluster {
    /// Whether the group has a past of its own, or has been paused for an earlier cluster.
    is_over: bool,
    read_to: u64,
    began: Option<Instant>,
    failing_since: Option<Instant>,
}

impl EarlierCluster {
    /// Pauses an empty fleet that finds an earlier cluster. Breaks if nothing may be launched now.
    pub(super) async fn check(
        &mut self,
        providers: &Providers,
        leader: &LeaderSession,
        report: &mut Report,
    ) -> ControlFlow<()> {
        let (fleet, now) = (leader.view().fleet, leader.store().clock().now());
        let Some(find_backup) = &providers.earlier_backup else { return ControlFlow::Continue(()) };
        if !self.is_empty(&fleet) {
            return ControlFlow::Continue(());
        }
        let (backup, began) = (find_backup(), *self.began.get_or_insert(now));
        let evidence = match backup.found {
            _ if fleet.fleet_pause().is_some() => return ControlFlow::Break(()),
            Some((replica, path)) => {
                format!("replica {replica} has a backup of an earlier cluster, {path}")
            }
            None if !shortage::is_any(&fleet) => return ControlFlow::Break(()),
            None if !backup.is_complete && now.since(began) < REPLICAS_WAIT => {
                return ControlFlow::Break(());
            }
            None => match find_machines(providers, &fleet).await {
                Ok(Some(evidence)) => evidence,
                Err(error)
                    if now.since(*self.failing_since.get_or_insert(now)) < PROVIDERS_WAIT =>
                {
                    report.fail(format!("the first launch waits for a list of machines: {error}"));
                    return ControlFlow::Break(());
                }
                Ok(None) | Err(_) => return ControlFlow::Continue(()),
            },
        };
        pause(leader, &evidence, report).await;
        ControlFlow::Break(())
    }

    fn is_empty(&mut self, fleet: &FleetState) -> bool {
        self.is_over = self.is_over
            || fleet.first_event_index() > 1
            || fleet.restored_ms() > 0
            || fleet.instances().next().is_some()
            || fleet.events_since(self.read_to, usize::MAX).any(|event| {
                let is_pause = event.kind == EventKind::FleetPaused.as_str();
                event.kind == EventKind::InstanceRequested.as_str()
                    || (is_pause && event.actor.starts_with("controller:"))
            });
        self.read_to = fleet.last_event_index();
        !self.is_over
    }
}

async fn pause(leader: &LeaderSession, evidence: &str, report: &mut Report) {
    let reason = format!(
        "this replica group is empty, but {evidence}. To continue that cluster, stop the replicas, \
         empty their data directories, and run `navarch snapshot restore`, as in the runbook. To start anew, and leave its machines alone, run \
         `navarch resume`"
    );
    tracing::warn!("pausing the fleet: {reason}");
    let pause = PauseFleet { paused: true, reason, ..PauseFleet::default() };
    let _ = leader.apply_steps([Kind::PauseFleet(pause)], report).await;
}

/// Describes another cluster's machines that belong to a pool with the name of one of ours.
async fn find_machines(
    providers: &Providers,
    fleet: &FleetState,
) -> Result<Option<String>, String> {
    let pools = fleet.spec().into_iter().flat_map(|spec| &spec.pools);
    let pairs = pools.flat_map(|pool| pool.providers.iter().map(|one| (&pool.name, &one.name)));
    let mut pairs: Vec<_> = pairs.collect();
    pairs.sort();
    pairs.dedup();
    let search = async |pool: &str, name: &str| {
        // A provider that cannot be built cannot launch either.
        let Ok(provider) = providers.get(fleet, name) else { return Ok(None) };
        let listed = provider.acquire().await.list((labels::POOL, pool)).await;
        match provider.record_retry_after(listed) {
            Ok(machines) => Ok(describe(&machines, providers.cluster_id(), pool, name)),
            Err(ProviderError::Invalid(_) | ProviderError::Unauthorized(_)) => Ok(None),
            Err(error) => Err(format!("provider {name}: {error}")),
        }
    };
    let searches: Vec<_> = pairs.iter().map(|(pool, name)| search(pool, name)).collect();
    let mut answers: Vec<_> =
        join_all(searches).await.into_iter().filter_map(Result::transpose).collect();
    answers.sort();
    answers.into_iter().next().transpose()
}

fn describe(machines: &[Machine], own: &str, pool: &str, provider: &str) -> Option<String> {
    let of_pool =
        machines.iter().filter(|one| one.state.is_live() && label(one, labels::POOL) == Some(pool));
    let clusters = of_pool.filter_map(|one| label(one, labels::CLUSTER)).filter(|id| *id != own);
    let clusters: Vec<_> = clusters.collect();
    let cluster = clusters.first()?;
    let machines =
        navarch_util::counted(clusters.iter().filter(|id| *id == cluster).count(), "machine");
    Some(format!(
        "provider {provider} has {machines} that cluster {cluster} launched for pool {pool}"
    ))
}
