use std::{collections::BTreeMap, sync::Arc, time::Duration};

use async_trait::async_trait;
use navarch_fleet::{EventKind, FleetState, LocationSource};
use navarch_provider::{
    MachineLocation, ProviderError, labels,
    location_queries::{LocationQueries, SHORTEST_PAUSE, location_records},
};
use navarch_store::leader::{Controller, LeaderSession, Report};

use crate::provider::{providers::Providers, rate_limited_provider::RateLimitedProvider};

const PERIOD: Duration = Duration::from_secs(60);
const QUERY_TIMEOUT: Duration = Duration::from_secs(120);

/// The controller that records each machine's location in its provider's network. A failed query is
/// only logged, because nothing waits for a location.
pub(crate) struct Locations {
    providers: Arc<Providers>,
    /// The client and the location query state of each provider that reports network topology.
    queries: BTreeMap<String, (Arc<RateLimitedProvider>, LocationQueries)>,
    period: Duration,
}

impl Locations {
    pub(crate) fn new(providers: Arc<Providers>) -> Self {
        Self { providers, queries: BTreeMap::new(), period: PERIOD }
    }

    async fn locate(&mut self, leader: &LeaderSession, name: &str, report: &mut Report) {
        let (fleet, clock) = (leader.view().fleet, leader.store().clock());
        let provider = self.providers.get(&fleet, name).ok().filter(|one| one.has_topology());
        let Some(provider) = provider else { return };
        // The query state is reset if the provider was reconfigured, as locations or credentials
        // may differ.
        let known = self.queries.remove(name).filter(|(known, _)| Arc::ptr_eq(known, &provider));
        let mut queries = known.map(|(_, queries)| queries).unwrap_or_default();
        let due = queries.due(&fleet, name, clock.now());
        if !due.is_empty() {
            let machines: Vec<_> = due.keys().map(String::as_str).collect();
            let label = (labels::CLUSTER, self.providers.cluster_id());
            let query = async { provider.acquire().await.locations(label, &machines).await };
            let late = |_| Err(ProviderError::Unanswered("the query timed out".to_owned()));
            let answer = clock.timeout(QUERY_TIMEOUT, query).await.unwrap_or_else(late);
            match provider.record_retry_after(answer) {
                Ok(found) => {
                    let of_node = |one: &MachineLocation| {
                        Some((
                            &**due.get(&one.machine)?,
                            one.path.clone(),
                            one.nvlink_domain.clone(),
                        ))
                    };
                    let steps = location_records(
                        LocationSource::Provider,
                        found.iter().filter_map(of_node),
                    );
                    if leader.apply_steps(steps, report).await.is_continue() {
                        queries.record_answer(&due, &found, clock.now());
                    }
                }
                Err(error) => queries.record_failure(name, &error, clock.now()),
            }
        }
        // A node that registers while location queries are paused is queried when the pause ends.
        if !queries.pause(clock.now()).is_zero() {
            self.period = SHORTEST_PAUSE;
        }
        self.queries.insert(name.to_owned(), (provider, queries));
    }
}

#[async_trait]
impl Controller for Locations {
    fn name(&self) -> &'static str {
        "locations"
    }

    fn period(&self, _: &FleetState, _: u64) -> Duration {
        self.period
    }

    fn trigger_events(&self) -> &'static [EventKind] {
        &[EventKind::NodeRegistered, EventKind::NodeJoined]
    }

    async fn reconcile(&mut self, leader: &LeaderSession) -> Report {
        let (mut report, fleet) = (Report::default(), leader.view().fleet);
        self.period = PERIOD;
        self.queries.retain(|name, _| fleet.provider_spec(name).is_some());
        for spec in fleet.spec().map_or(&[][..], |spec| &spec.providers[..]) {
            if fleet.machines_at(&spec.name) > 0 {
                self.locate(leader, &spec.name, &mut report).await;
            }
        }
        report
    }
}
