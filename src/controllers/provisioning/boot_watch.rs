use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use navarch_fleet::{FleetState, Instance, InstanceId, InstanceState, ProviderName};

use crate::{
    controllers::{
        Providers,
        notify::keyed_calls::{BusyKeys, KeyedCalls},
        periods::BUSY_PERIOD,
        retries::Retries,
    },
    leader::LeaderSession,
    provider::{MachineState, ProviderError},
};

/// How long one pass waits for providers. The next pass takes up later responses.
const PASS_WAIT: Duration = Duration::from_secs(2);
/// A poll reads at most this many machines by id. With more, it lists the provider, which uses less of the rate limit.
const MOST_READS: usize = 8;

/// What a provider last reported about a machine whose agent has not registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Boot {
    /// No poll has succeeded. The text is the last error, if there was one.
    Unknown(String),
    Booting,
    /// The machine was first seen running at this time, in milliseconds of `LogTime`.
    Running(u64),
    /// Since this time every poll has found it missing, terminating or terminated. One such response may be spurious.
    Gone(u64),
}

/// The state of one machine; none: the provider does not have it.
type Reading = (InstanceId, Result<Option<MachineState>, String>);

/// Polls providers for the machines that are not known to have booted.
pub(super) struct BootWatch {
    providers: Arc<Providers>,
    calls: KeyedCalls<ProviderName, Vec<Reading>>,
    polls: Retries<ProviderName>,
    boots: BTreeMap<InstanceId, Boot>,
}

impl BootWatch {
    pub(super) fn new(providers: Arc<Providers>) -> Self {
        let (calls, polls) = (KeyedCalls::new(BusyKeys::default()), Retries::new());
        Self { providers, calls, polls, boots: BTreeMap::new() }
    }

    pub(super) fn boot(&self, instance: &Instance) -> Boot {
        let recorded = instance.booted_at.map(|at| Boot::Running(at.as_ms()));
        let polled = || self.boots.get(&instance.id).cloned();
        recorded.or_else(polled).unwrap_or(Boot::Unknown(String::new()))
    }

    /// When [`poll`](Self::poll) has to run next; none: no machine is booting.
    pub(super) fn period(&self, fleet: &FleetState) -> Option<Duration> {
        if self.calls.count() > 0 {
            return Some(BUSY_PERIOD);
        }
        self.not_running(fleet).next().map(|_| poll_period(fleet))
    }

    pub(super) async fn poll(&mut self, leader: &LeaderSession) {
        let (fleet, clock) = (leader.view().fleet, leader.store().clock());
        let (period, now) = (poll_period(&fleet), clock.now());
        let mut due: BTreeMap<ProviderName, Vec<Arc<Instance>>> = BTreeMap::new();
        for instance in self.not_running(&fleet) {
            // A machine that registers within one period costs no call.
            let age_ms = leader.now_ms().saturating_sub(instance.state_since.as_ms());
            if Duration::from_millis(age_ms) >= period && self.polls.is_due(&instance.provider, now)
            {
                due.entry(instance.provider.clone()).or_default().push(Arc::clone(instance));
            }
        }
        for (name, instances) in due {
            let call =
                read(Arc::clone(&self.providers), Arc::clone(&fleet), name.clone(), instances);
            if self.calls.begin(name.clone(), call) {
                self.polls.rest(name, now + period);
            }
        }
        while let Some((_, readings)) = self.calls.next(clock, now + PASS_WAIT).await {
            for reading in readings {
                self.note(reading, leader.now_ms());
            }
        }
        self.polls.retain(|name| fleet.provider_spec(name.as_str()).is_some());
        self.boots.retain(|id, _| {
            let instance = fleet.instance(id.as_str());
            instance.is_some_and(|one| one.state == InstanceState::PendingRegistration)
        });
    }

    fn not_running<'a>(&self, fleet: &'a FleetState) -> impl Iterator<Item = &'a Arc<Instance>> {
        let pending = fleet.instances_in_state(InstanceState::PendingRegistration);
        pending.filter(|instance| !matches!(self.boot(instance), Boot::Running(_)))
    }

    fn note(&mut self, (id, state): Reading, now_ms: u64) {
        let boot = match state {
            Ok(Some(MachineState::Provisioning)) => Boot::Booting,
            Ok(Some(MachineState::Running)) => Boot::Running(now_ms),
            Ok(Some(MachineState::Terminating | MachineState::Terminated) | None) => {
                match self.boots.get(&id) {
                    Some(Boot::Gone(since_ms)) => Boot::Gone(*since_ms),
                    _ => Boot::Gone(now_ms),
                }
            }
            Err(error) => Boot::Unknown(error),
        };
        self.boots.insert(id, boot);
    }
}

/// The registration timeout starts late by up to this period, so it is at most a tenth of that timeout.
fn poll_period(fleet: &FleetState) -> Duration {
    let settings = fleet.settings();
    let period_ms = settings.stale_check_interval_ms.min(settings.registration_timeout_ms / 10);
    Duration::from_millis(period_ms).max(BUSY_PERIOD)
}

async fn read(
    providers: Arc<Providers>,
    fleet: Arc<FleetState>,
    name: ProviderName,
    instances: Vec<Arc<Instance>>,
) -> Vec<Reading> {
    let mut listed = BTreeMap::new();
    if instances.len() > MOST_READS
        && let Ok(listing) = providers.list(&fleet, name.as_str())
    {
        // The machines that a listing lacks, also because it failed, are read by id below.
        let machines = listing.await.unwrap_or_default();
        listed.extend(machines.into_iter().map(|machine| (machine.id, machine.state)));
    }
    let (mut readings, mut unlisted) = (Vec::new(), Vec::new());
    for instance in &instances {
        let Some(reference) = &instance.provider_ref else { continue };
        match listed.get(reference.as_str()) {
            Some(state) => readings.push((instance.id.clone(), Ok(Some(*state)))),
            None => unlisted.push((instance.id.clone(), reference.to_string())),
        }
    }
    unlisted.truncate(MOST_READS);
    let provider = providers.get(&fleet, name.as_str());
    let reads = unlisted.into_iter().map(|(id, reference)| {
        let provider = provider.clone();
        async move {
            let state = async {
                let provider = provider.map_err(ProviderError::Unreachable)?;
                let machine = provider.heed(provider.acquire().await.get(&reference).await)?;
                Ok(machine.map(|machine| machine.state))
            };
            (id, state.await.map_err(|error: ProviderError| error.to_string()))
        }
    });
    readings.extend(join_all(reads).await);
    readings
}
