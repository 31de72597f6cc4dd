use std::{collections::BTreeSet, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, LogTime, launch_options};
use navarch_host::Instant;
use navarch_proto::fleet::{RecordMachineEnd, proposal::Kind};
use navarch_provider::{MachineEnd, ProviderError, labels};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::provider::providers::Providers;

/// How often machine expiry times are queried. A new node triggers an earlier query.
const PERIOD: Duration = Duration::from_secs(60);
const SHORTEST_PERIOD: Duration = Duration::from_secs(10);
const QUERY_TIMEOUT: Duration = Duration::from_secs(30);
/// The markets (purchase options) whose machines have a time limit.
const LIMITED: [&str; 3] = ["capacity-block", "flex", "reservation-bound"];

/// The controller that tracks reservations, and records when providers will reclaim machines that
/// have a time limit. The expiry of such a machine is handled as an interruption of its node.
pub(crate) struct MachineEnds {
    providers: Arc<Providers>,
    queried_at: Option<Instant>,
    /// Whether a query for expiry times was postponed because the previous one was too recent.
    is_postponed: bool,
}

impl MachineEnds {
    pub(crate) fn new(providers: Arc<Providers>) -> Self {
        Self { providers, queried_at: None, is_postponed: false }
    }

    async fn read(
        &self,
        leader: &LeaderSession,
        name: &str,
    ) -> Result<Vec<MachineEnd>, ProviderError> {
        let provider = self.providers.get(&leader.view().fleet, name);
        let provider = provider.map_err(ProviderError::Unreachable)?;
        let label = (labels::CLUSTER, self.providers.cluster_id());
        let query = async { provider.acquire().await.machine_ends(label).await };
        let answer = leader.store().clock().timeout(QUERY_TIMEOUT, query).await;
        let late = |_| Err(ProviderError::Unanswered("the query timed out".to_owned()));
        provider.record_retry_after(answer.unwrap_or_else(late))
    }
}

/// Returns the providers whose machines may have a time limit, set by either their purchase option
/// or a launch template.
fn limited_providers(fleet: &FleetState) -> BTreeSet<&str> {
    let mut names = BTreeSet::new();
    for pool in fleet.spec().into_iter().flat_map(|spec| &spec.pools) {
        for entry in &pool.providers {
            let Some(provider) = fleet.provider_spec(&entry.name) else { continue };
            let has_template =
                launch_options(pool, entry, provider).keys().any(|key| key.ends_with("_template"));
            let is_limited = has_template || LIMITED.contains(&entry.market.as_str());
            names.extend(is_limited.then_some(entry.name.as_str()));
        }
        // Existing time-limited machines are included, because the provider entry that launched
        // them may have been removed from the pool's configuration.
        let live = fleet.instances_in_pool(&pool.name).filter(|one| one.is_live());
        let limited = live.filter(|one| LIMITED.contains(&&*one.market));
        names.extend(limited.map(|one| one.provider.as_str()));
    }
    names.retain(|name| fleet.machines_at(name) > 0);
    names
}

/// Returns the proposal that records a machine's expiry, unless it is already recorded or has
/// passed.
fn record(fleet: &FleetState, provider: &str, end: &MachineEnd, now: LogTime) -> Option<Kind> {
    let instance = fleet.instance_by_ref(provider, &end.machine).filter(|one| one.is_live())?;
    let node = fleet.node_of_instance(instance.id.as_str())?;
    let at = end.at_ms.map(LogTime::from_ms);
    if node.machine_end() == at || at.is_some_and(|at| at <= now) {
        return None;
    }
    let reason = at.map(|at| {
        format!("the cloud will terminate the machine at {}: {} ends", at.to_timestamp(), end.cause)
    });
    Some(Kind::RecordMachineEnd(RecordMachineEnd {
        node_id: node.id.to_string(),
        at_ms: end.at_ms.unwrap_or(0),
        reason: reason.unwrap_or_default(),
    }))
}

#[async_trait]
impl Controller for MachineEnds {
    fn name(&self) -> &'static str {
        "machine-ends"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        if self.is_postponed { SHORTEST_PERIOD } else { PERIOD }
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::InstanceRunning]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, started) = (Report::default(), leader.store().clock().now());
        self.is_postponed = self.queried_at.is_some_and(|at| started.since(at) < SHORTEST_PERIOD);
        if self.is_postponed {
            return report;
        }
        self.queried_at = Some(started);
        let (fleet, now) = (leader.view().fleet, LogTime::from_ms(leader.now_ms()));
        // Reservations are refreshed here, because replacement launches use only the cached values.
        self.providers.refresh_reservations(&fleet, |_| true, now).await;
        for name in limited_providers(&fleet) {
            match self.read(leader, name).await {
                Ok(ends) => {
                    let fleet = leader.view().fleet;
                    let steps: Vec<_> =
                        ends.iter().filter_map(|end| record(&fleet, name, end, now)).collect();
                    let _ = leader.apply_steps(steps, &mut report).await;
                }
                // If the query fails, the expiry times that are already recorded stay in effect.
                Err(error) => {
                    report.fail(format!("cannot query {name} for machine expiry times: {error}"))
                }
            }
        }
        report
    }
}
