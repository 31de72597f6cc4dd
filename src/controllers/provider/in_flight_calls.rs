use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use futures::{
    StreamExt as _,
    future::{BoxFuture, FutureExt as _},
    stream::FuturesUnordered,
};
use navarch_fleet::{FleetState, Instance, InstanceId, InstanceState, ProviderName};
use navarch_host::{Clock, Instant};

use super::rate_limited_provider::RateLimitedProvider;

/// In-flight provider calls, at most one per instance. A call outlives the controller run that
/// started it, and is canceled when the leader session closes. Each provider has a separate
/// concurrency limit, so a hung provider does not block the others.
pub(crate) struct InFlightCalls<T> {
    under_way: FuturesUnordered<BoxFuture<'static, (Arc<Instance>, T)>>,
    instances: BTreeSet<InstanceId>,
    per_provider: BTreeMap<ProviderName, usize>,
}

/// The instances that are due for a provider call, as one queue per provider.
#[derive(Default)]
pub(crate) struct Due(BTreeMap<ProviderName, VecDeque<Arc<Instance>>>);

impl<T: Send + 'static> InFlightCalls<T> {
    pub(crate) fn new() -> Self {
        Self {
            under_way: FuturesUnordered::new(),
            instances: BTreeSet::new(),
            per_provider: BTreeMap::new(),
        }
    }

    /// Returns whether a call for the instance is in flight.
    pub(crate) fn has(&self, instance: &Instance) -> bool {
        self.instances.contains(&instance.id)
    }

    /// Returns the instances in `state` that satisfy `is_time` and have no call in flight.
    pub(crate) fn due(
        &self,
        fleet: &FleetState,
        state: InstanceState,
        is_time: impl Fn(&Instance) -> bool,
    ) -> Due {
        let mut due = Due::default();
        for instance in fleet.instances_in_state(state) {
            if is_time(instance) && !self.has(instance) {
                due.push(instance);
            }
        }
        due
    }

    /// Starts calls for the due instances, up to each provider's concurrency limit.
    pub(crate) fn begin<F>(
        &mut self,
        due: &mut Due,
        provider_of: impl Fn(&ProviderName) -> Result<Arc<RateLimitedProvider>, String>,
        mut call: impl FnMut(Result<Arc<RateLimitedProvider>, String>, Arc<Instance>) -> F,
    ) where
        F: Future<Output = T> + Send + 'static,
    {
        for (name, instances) in &mut due.0 {
            let busy = self.per_provider.entry(name.clone()).or_default();
            let provider = provider_of(name);
            let at_once = provider.as_ref().map_or(1, |provider| provider.at_once);
            while *busy < at_once
                && let Some(instance) = instances.pop_front()
            {
                *busy += 1;
                self.instances.insert(instance.id.clone());
                let answer = call(provider.clone(), Arc::clone(&instance));
                let answer = answer.map(|answer| (instance, answer));
                self.under_way.push(answer.boxed());
            }
        }
    }

    /// Waits for the next call to finish. Returns `None` if no call is in flight or none finishes
    /// by `until`.
    pub(crate) async fn next(
        &mut self,
        clock: &Clock,
        until: Instant,
    ) -> Option<(Arc<Instance>, T)> {
        let answered = clock.timeout_at(until, self.under_way.next()).await;
        let (instance, answer) = answered.ok().flatten()?;
        self.instances.remove(&instance.id);
        if let Some(busy) = self.per_provider.get_mut(&instance.provider) {
            *busy = busy.saturating_sub(1);
        }
        Some((instance, answer))
    }
}

impl Due {
    /// Sorts each provider's queue by ascending `key`.
    pub(crate) fn ordered_by<K: Ord>(mut self, key: impl Fn(&Instance) -> K) -> Self {
        for instances in self.0.values_mut() {
            instances.make_contiguous().sort_by_key(|instance| key(instance));
        }
        self
    }

    #[cfg(test)]
    pub(crate) fn ids(&self) -> impl Iterator<Item = &str> {
        self.0.values().flatten().map(|instance| instance.id.as_str())
    }

    fn push(&mut self, instance: &Arc<Instance>) {
        let instances = self.0.entry(instance.provider.clone()).or_default();
        instances.push_back(Arc::clone(instance));
    }
}
