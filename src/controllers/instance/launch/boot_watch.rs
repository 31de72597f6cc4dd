use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::join_all;
use navarch_fleet::{FleetState, Instance, InstanceId, InstanceState, ProviderName};
use navarch_provider::{MachineState, ProviderError};
use navarch_store::leader::LeaderSession;

use crate::{
    keyed_calls::{BusyKeys, KeyedCalls},
    provider::providers::Providers,
};

/// How long one run of the controller waits for providers to respond. The next run handles
/// responses that arrive later.
const PASS_WAIT: Duration = Duration::from_secs(2);
/// Maximum number of machines that one poll reads by ID. With more, the poll lists the provider,
/// which uses less of the rate limit.
const MAX_READS: usize = 8;

/// What a provider last reported about a machine whose agent has not registered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Boot {
    /// No poll has succeeded. Contains the last error, or is empty.
    Unknown(String),
    Booting,
    /// The machine was first seen running at this time on the replicated clock, in milliseconds.
    Running(u64),
    /// Every poll since this time on the replicated clock has found the machine missing,
    /// terminating or terminated. A single such response may be spurious.
    Gone(u64),
    /// The machine is gone, with the termination reason that the provider reported.
    Ended(ProviderError),
}

/// The result of polling one instance's machine. `Ok(None)` means that the provider has no such
/// machine. `Err` holds a poll error or the provider's reason for terminating the machine.
type Reading = (InstanceId, Result<Option<MachineState>, Boot>);

/// Polls providers for the machines that are not known to have booted.
pub(super) struct BootWatch {
    providers: Arc<Providers>,
    calls: KeyedCalls<ProviderName, Vec<Reading>>,
    /// When each provider was last polled, in milliseconds on the replicated clock.
    polled_ms: BTreeMap<ProviderName, u64>,
    boots: BTreeMap<InstanceId, Boot>,
}

impl BootWatch {
    pub(super) fn new(providers: Arc<Providers>) -> Self {
        let calls = KeyedCalls::new(BusyKeys::default());
        Self { providers, calls, polled_ms: BTreeMap::new(), boots: BTreeMap::new() }
    }

    pub(super) fn boot(&self, instance: &Instance) -> Boot {
        let recorded = instance.booted_at.map(|at| Boot::Running(at.as_ms()));
        let polled = || self.boots.get(&instance.id).cloned();
        recorded.or_else(polled).unwrap_or(Boot::Unknown(String::new()))
    }

    /// Returns the time on the replicated clock at which [`poll`](Self::poll) must run next, or
    /// `None` if no machine is booting.
    pub(super) fn next_poll_ms(&self, fleet: &FleetState) -> Option<u64> {
        if self.calls.count() > 0 {
            return Some(0);
        }
        self.not_running(fleet).map(|instance| self.due_ms(fleet, instance)).min()
    }

    /// Returns when the machine's boot state is next polled: one interval after both its launch and
    /// its provider's last poll. A machine that registers sooner is never polled.
    fn due_ms(&self, fleet: &FleetState, instance: &Instance) -> u64 {
        let polled_ms = self.polled_ms.get(&instance.provider).copied().unwrap_or_default();
        instance.state_since.as_ms().max(polled_ms).saturating_add(poll_period_ms(fleet))
    }

    pub(super) async fn poll(&mut self, leader: &LeaderSession) {
        let (fleet, clock, now_ms) = (leader.view().fleet, leader.store().clock(), leader.now_ms());
        let due = self.not_running(&fleet).filter(|one| self.due_ms(&fleet, one) <= now_ms);
        let due: BTreeSet<ProviderName> = due.map(|one| one.provider.clone()).collect();
        for name in due {
            let instances = self.not_running(&fleet).filter(|one| one.provider == name);
            let (providers, instances) =
                (Arc::clone(&self.providers), instances.cloned().collect());
            let call = read(providers, Arc::clone(&fleet), name.clone(), instances);
            if self.calls.begin(name.clone(), call) {
                self.polled_ms.insert(name, now_ms);
            }
        }
        let until = clock.now() + PASS_WAIT;
        while let Some((_, readings)) = self.calls.next(clock, until).await {
            for reading in readings {
                self.note(reading, leader.now_ms());
            }
        }
        self.polled_ms.retain(|name, _| fleet.provider_spec(name.as_str()).is_some());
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
            Err(boot) => boot,
        };
        self.boots.insert(id, boot);
    }
}

/// Returns the interval between polls of a booting machine. The registration timeout starts only
/// when a poll finds the machine running, so the interval is capped at a tenth of that timeout.
fn poll_period_ms(fleet: &FleetState) -> u64 {
    let settings = fleet.settings();
    settings.stale_check_interval_ms.min(settings.registration_timeout_ms / 10).max(1_000)
}

async fn read(
    providers: Arc<Providers>,
    fleet: Arc<FleetState>,
    name: ProviderName,
    instances: Vec<Arc<Instance>>,
) -> Vec<Reading> {
    let mut listed = BTreeMap::new();
    if instances.len() > MAX_READS
        && let Ok(listing) = providers.list(&fleet, name.as_str())
    {
        // If the listing fails or omits a machine, that machine is read by ID below.
        let machines = listing.await.unwrap_or_default();
        listed.extend(machines.into_iter().map(|machine| (machine.id, machine.state)));
    }
    let (mut readings, mut unlisted) = (Vec::new(), Vec::new());
    for instance in &instances {
        let Some(reference) = &instance.provider_ref else { continue };
        match listed.get(reference.as_str()).filter(|state| **state != MachineState::Terminated) {
            Some(state) => readings.push((instance.id.clone(), Ok(Some(*state)))),
            None => unlisted.push((instance.id.clone(), reference.to_string())),
        }
    }
    unlisted.truncate(MAX_READS);
    let provider = providers.get(&fleet, name.as_str());
    let reads = unlisted.into_iter().map(|(id, reference)| {
        let provider = provider.clone();
        async move {
            let state = async {
                let unknown = |error: ProviderError| Boot::Unknown(error.to_string());
                let provider = provider.map_err(ProviderError::Unreachable).map_err(unknown)?;
                let machine = provider.acquire().await.get(&reference).await;
                let state =
                    provider.record_retry_after(machine).map_err(unknown)?.map(|one| one.state);
                if state.is_none_or(|state| state == MachineState::Terminated)
                    && let Some(reason) = provider.acquire().await.end_reason(&reference).await
                {
                    return Err(Boot::Ended(reason));
                }
                Ok(state)
            };
            (id, state.await)
        }
    });
    readings.extend(join_all(reads).await);
    readings
}
