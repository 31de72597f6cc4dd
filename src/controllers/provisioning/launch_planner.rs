//! Chooses the provider, region and zone for a pool's next instance, and builds the launch request.

use std::collections::BTreeMap;

use navarch_fleet::{BackoffKey, FleetState, LaunchPlace, LogTime, ProviderName, boot_disk};
use navarch_host::planted::{self, Bug};
use navarch_proto::fleet::{BootDisk, PoolProvider, PoolSpec, RequestInstance};
use navarch_provider::{
    OrderSpec, OrderTerms,
    drift::{instance_type, is_spot, known_types, regions},
    labels, observes,
    selection::{Candidate, Strategy, rank},
};
use navarch_scaling::LaunchHold;

use crate::{Providers, cloud::offerings::Offering, provisioning::placement_state::PlacementState};

/// Maximum number of pending launch requests per pool and provider, as a multiple of the provider's
/// concurrency limit.
const PENDING_LAUNCHES_PER_CALL: usize = 4;

/// Decides where instances can currently be launched.
pub(crate) struct LaunchPlanner<'a> {
    pub(crate) fleet: &'a FleetState,
    pub(crate) providers: &'a Providers,
    pub(crate) now: LogTime,
    /// The repeated provider error for each pool that has unconfirmed launch requests.
    launch_errors: BTreeMap<&'a str, &'a LaunchHold>,
}

/// A candidate location for a pool's next instance.
struct Placement<'a> {
    provider: &'a PoolProvider,
    region: String,
    zone: String,
    /// The instance type as the fleet records it, which includes a marker for spot instances.
    instance_type: String,
    /// The provider's name for the instance type.
    provider_type: String,
}

impl Placement<'_> {
    fn backoff_key(&self) -> Option<BackoffKey> {
        Some(BackoffKey {
            provider: ProviderName::new(&self.provider.name).ok()?,
            region: self.region.as_str().into(),
            instance_type: self.instance_type.as_str().into(),
        })
    }

    /// Returns this placement's key for launch failures, or `None` if the provider name is invalid.
    fn launch(&self) -> Option<LaunchPlace> {
        Some(LaunchPlace {
            provider: ProviderName::new(&self.provider.name).ok()?,
            region: self.region.as_str().into(),
            zone: self.zone.as_str().into(),
            instance_type: self.instance_type.as_str().into(),
        })
    }
}

impl<'a> LaunchPlanner<'a> {
    /// Creates a planner for the given fleet state.
    pub(crate) fn new(fleet: &'a FleetState, providers: &'a Providers, now: LogTime) -> Self {
        Self { fleet, providers, now, launch_errors: BTreeMap::new() }
    }

    /// Adds the provider errors of unconfirmed launch requests, which are used to explain why a
    /// pool's launches are on hold.
    pub(crate) fn with_launch_errors(
        self,
        launch_errors: BTreeMap<&'a str, &'a LaunchHold>,
    ) -> Self {
        Self { launch_errors, ..self }
    }

    /// Returns the repeated provider error of the pool's unconfirmed launch requests.
    pub(crate) fn launch_error(&self, pool: &str) -> Option<LaunchHold> {
        self.launch_errors.get(pool).copied().cloned()
    }

    /// Returns whether `provider` supports restarting machines, as far as is known.
    pub(crate) fn restarts_machines(&self, provider: &str) -> bool {
        self.providers.get(self.fleet, provider).is_ok_and(|provider| provider.may_restart())
    }

    /// Returns whether a pool has reached its limit of pending launch requests at `provider`.
    /// Further requests are deferred, so that they can still be cancelled cheaply.
    pub(crate) fn is_busy(&self, provider: &str, open: u32) -> bool {
        let at_once = self.providers.get(self.fleet, provider).map_or(1, |one| one.at_once);
        open as usize >= at_once.saturating_mul(PENDING_LAUNCHES_PER_CALL)
    }
}

impl LaunchPlanner<'_> {
    /// Builds the launch request for one more instance of `pool`, or returns why none is possible
    /// now.
    pub(crate) fn request(
        &self,
        pool: &PoolSpec,
        instance_id: &str,
        placement: &mut PlacementState<'_>,
    ) -> Result<RequestInstance, LaunchHold> {
        let location = self.choose(pool, placement)?;
        placement.ordered(&location.provider.name, &location.instance_type, &location.zone);
        if let Some(launch) = location.launch()
            && self.fleet.launch_failures(&pool.name, &launch).is_some()
        {
            placement.tried.push(launch);
        }
        let labels = self.labels(pool, instance_id, &location.provider.name);
        let provider = self.fleet.provider_spec(&location.provider.name);
        let user_data = match provider {
            Some(provider) => self.providers.user_data(pool, provider, instance_id)?,
            None => String::new(),
        };
        let spec = OrderSpec {
            name: instance_id.to_owned(),
            instance_type: location.provider_type,
            region: location.region.clone(),
            zone: location.zone.clone(),
            ssh_keys: pool.ssh_keys.clone(),
            labels,
            user_data,
        };
        let market = match location.provider.market.as_str() {
            // A provider entry that is configured for spot instances can also launch on-demand
            // instances, whose requests must not name the spot market.
            "spot" if !is_spot(&location.instance_type) => String::new(),
            market => market.to_owned(),
        };
        let reservation = location.provider.reservation.clone();
        let BootDisk { image, size_gb, r#type: disk_type } = boot_disk(pool, location.provider);
        let disk_gb = (size_gb > 0).then_some(size_gb);
        let terms = OrderTerms { spec, market, reservation, image, disk_gb, disk_type };
        Ok(RequestInstance {
            instance_id: instance_id.to_owned(),
            pool: pool.name.clone(),
            provider: location.provider.name.clone(),
            region: location.region,
            zone: location.zone,
            instance_type: location.instance_type,
            request_body: terms.request_body(),
            reason: format!("pool {} is below its target", pool.name),
            within_target: !planted::is(Bug::CountOnlyRegistered),
            spec_revision: if self.fleet.has_operations() { self.fleet.spec_revision() } else { 0 },
            ..RequestInstance::default()
        })
    }

    fn labels(
        &self,
        pool: &PoolSpec,
        instance_id: &str,
        provider: &str,
    ) -> BTreeMap<String, String> {
        let mut labels = pool.labels.clone();
        labels.insert(labels::CLUSTER.to_owned(), self.providers.cluster_id().to_owned());
        labels.insert(labels::POOL.to_owned(), pool.name.clone());
        labels.insert(labels::INSTANCE.to_owned(), instance_id.to_owned());
        labels.insert(labels::PROVIDER.to_owned(), provider.to_owned());
        if self.fleet.restored_ms() > 0 {
            labels.insert(labels::RESTORED.to_owned(), self.fleet.restored_ms().to_string());
        }
        labels
    }

    /// Returns the first location, ranked by the pool's strategy, whose provider is usable and that
    /// is not backing off.
    fn choose<'p>(
        &self,
        pool: &'p PoolSpec,
        placement: &PlacementState<'_>,
    ) -> Result<Placement<'p>, LaunchHold> {
        if let Some(fault) = self.providers.ssh().and_then(|ssh| ssh.fault(self.fleet, pool)) {
            return Err(LaunchHold::Misconfigured(fault));
        }
        let strategy = pool
            .strategy
            .parse::<Strategy>()
            .map_err(|error| LaunchHold::Misconfigured(error.to_string()))?;
        let candidate = |entry| self.candidate(pool, entry);
        let candidates: Vec<Candidate> = pool.providers.iter().map(candidate).collect();
        let mut reasons = Vec::new();
        for index in rank(strategy, &candidates, placement.count) {
            match self.locations(pool, &pool.providers[index], placement) {
                Ok(locations) => {
                    for location in locations {
                        match self.hold(pool, &location, placement) {
                            None => return Ok(location),
                            Some(reason) => reasons.push(reason),
                        }
                    }
                }
                Err(reason) => reasons.push(reason),
            }
        }
        Err(LaunchHold::NoLocation(reasons))
    }

    fn candidate(&self, pool: &PoolSpec, entry: &PoolProvider) -> Candidate {
        let provider = self.providers.get(self.fleet, &entry.name).ok();
        let offering =
            self.fleet.provider_spec(&entry.name).zip(provider).and_then(|(spec, cloud)| {
                let wanted = instance_type(pool, entry, spec).ok()?;
                Some(cloud.offering(wanted, regions(pool, entry, spec)))
            });
        let Offering { price_per_hour, available } = offering.unwrap_or_default();
        Candidate { priority: entry.priority, weight: entry.weight, price_per_hour, available }
    }

    /// Returns whether all of the pool's locations are out of capacity, so that a replacement is
    /// possible only after terminating the old machine.
    pub(crate) fn is_sold_out(&self, pool: &PoolSpec, placement: &PlacementState<'_>) -> bool {
        let locations = pool.providers.iter().map(|entry| self.locations(pool, entry, placement));
        let locations: Vec<_> = locations.filter_map(Result::ok).flatten().collect();
        let out_of_capacity = |location: &Placement<'_>| {
            location.backoff_key().is_some_and(|key| self.fleet.is_sold_out(&key, self.now))
        };
        !locations.is_empty() && locations.iter().all(out_of_capacity)
    }

    /// Returns why launches at a location are on hold, or `None` if they are allowed.
    fn hold(
        &self,
        pool: &PoolSpec,
        location: &Placement<'_>,
        placement: &PlacementState<'_>,
    ) -> Option<LaunchHold> {
        if let Some(key) = location.backoff_key().filter(|_| self.backs_off(location)) {
            let error = self.fleet.last_refusal(&key).map(str::to_owned);
            return Some(LaunchHold::ProviderBackoff { key, error });
        }
        let launch = location.launch()?;
        if placement.tried.contains(&launch) {
            return Some(LaunchHold::TrialLaunch(launch));
        }
        self.fleet.launch_hold(&pool.name, &launch, self.now).map(LaunchHold::LaunchBackoff)
    }

    fn backs_off(&self, location: &Placement<'_>) -> bool {
        // An invalid provider name is reported later, when the launch request is rejected.
        let Some(key) = location.backoff_key() else { return false };
        // `self.now` is used because the time in the fleet state advances only when a Raft log
        // entry is applied.
        self.fleet.backoff(&key).is_some_and(|backoff| backoff.until > self.now)
    }

    /// Returns one provider's candidate locations: its regions in configured order, each with the
    /// zone that has the fewest instances.
    fn locations<'p>(
        &self,
        pool: &PoolSpec,
        entry: &'p PoolProvider,
        placement: &PlacementState<'_>,
    ) -> Result<Vec<Placement<'p>>, LaunchHold> {
        let Some(spec) = self.fleet.provider_spec(&entry.name) else {
            let error = format!("provider {:?} is not configured", entry.name);
            return Err(LaunchHold::Misconfigured(error));
        };
        let provider =
            self.providers.get(self.fleet, &entry.name).map_err(LaunchHold::Misconfigured)?;
        let provider_type = instance_type(pool, entry, spec).map_err(LaunchHold::Misconfigured)?;
        if observes(spec) {
            let size = self.fleet.pool_counts(&pool.name).size();
            let missing = self
                .fleet
                .pool(&pool.name)
                .map_or(0, |one| self.fleet.wanted_size(one).saturating_sub(size));
            return Err(LaunchHold::ObserveMode {
                provider: entry.name.clone(),
                count: missing,
                instance_type: provider_type.to_owned(),
            });
        }
        let types = known_types(entry, provider_type, placement.on_demand(&entry.name));
        let regions = regions(pool, entry, spec);
        let zones = regions.iter().filter_map(|region| {
            let offered = || provider.zones(provider_type, region);
            Some((region, placement.zone_in(region, pool, spec, offered)?))
        });
        let zones: Vec<_> = zones.collect();
        if zones.is_empty() {
            let (provider, regions) = (entry.name.clone(), regions.to_vec());
            let instance_type = provider_type.to_owned();
            return Err(match pool.zones.is_empty() {
                true => LaunchHold::NoZoneOffered { provider, instance_type, regions },
                false => LaunchHold::ZonesOutsideRegions { provider, regions },
            });
        }
        let location = |(instance_type, (region, zone)): (&String, &(&String, String))| Placement {
            provider: entry,
            region: (*region).clone(),
            zone: zone.clone(),
            instance_type: instance_type.clone(),
            provider_type: provider_type.to_owned(),
        };
        let locations = types.iter().flat_map(|one| zones.iter().map(move |zone| (one, zone)));
        Ok(locations.map(location).collect())
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use navarch_provider::ProviderError;
    use navarch_scaling::hold_label;

    use super::*;

    #[test]
    fn launches_blocked_by_a_provider_error_are_labeled_with_the_error_kind() {
        let text = || "x".to_owned();
        let retry_after = Duration::from_secs(5);
        for (error, expected) in [
            (ProviderError::Capacity(text()), "capacity"),
            (ProviderError::Quota(text()), "quota"),
            (ProviderError::Unauthorized(text()), "unauthorized"),
            (ProviderError::Invalid(text()), "other"),
            (ProviderError::RateLimited { message: text(), retry_after }, "other"),
            (ProviderError::Unreachable(text()), "other"),
            (ProviderError::Unanswered(text()), "other"),
            (ProviderError::Ambiguous(text()), "other"),
        ] {
            let hold = LaunchHold::Unconfirmed { provider: text(), error: error.to_string() };
            assert_eq!(hold_label(&hold.to_string()), expected, "{hold}");
        }
    }
}
