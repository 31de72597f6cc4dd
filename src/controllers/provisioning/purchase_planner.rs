//! Chooses the provider, region and zone for a pool's next instance, and builds the launch request.

use std::collections::BTreeMap;

use navarch_fleet::{BackoffKey, FleetState, LaunchPlace, LogTime, ProviderName};
use navarch_host::planted::{self, Bug};
use navarch_proto::fleet::{PoolProvider, PoolSpec, RequestInstance};
use navarch_provider::{
    OrderSpec, OrderTerms,
    drift::{instance_type, is_spot, known_types, regions},
    labels, observes,
    selection::{Candidate, Strategy, rank},
};

use crate::{Providers, cloud::offerings::Offering, provisioning::placement_state::PlacementState};

/// Maximum number of pending launch requests per pool and provider, as a multiple of the provider's
/// concurrency limit.
const PENDING_LAUNCHES_PER_CALL: usize = 4;

/// Decides where instances can currently be launched.
pub(crate) struct PurchasePlanner<'a> {
    pub(crate) fleet: &'a FleetState,
    pub(crate) providers: &'a Providers,
    pub(crate) now: LogTime,
    /// The repeated provider error for each pool that has unconfirmed launch requests.
    complaints: BTreeMap<&'a str, &'a str>,
}

/// A candidate location for a pool's next instance.
struct Placement<'a> {
    provider: &'a PoolProvider,
    region: String,
    zone: String,
    /// The instance type as the fleet records it, which includes a marker for spot instances.
    instance_type: String,
    /// The provider's name for the instance type.
    ordered_type: String,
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

impl<'a> PurchasePlanner<'a> {
    /// Creates a planner for the given fleet state.
    pub(crate) fn new(fleet: &'a FleetState, providers: &'a Providers, now: LogTime) -> Self {
        Self { fleet, providers, now, complaints: BTreeMap::new() }
    }

    /// Adds the provider errors of unconfirmed launch requests, for use as hold reasons.
    pub(crate) fn with_launch_errors(self, complaints: &BTreeMap<&'a str, &'a str>) -> Self {
        Self { complaints: complaints.clone(), ..self }
    }

    /// Returns the repeated provider error of the pool's unconfirmed launch requests, or an empty
    /// string.
    pub(crate) fn complaint(&self, pool: &str) -> String {
        self.complaints.get(pool).map(|text| (*text).to_owned()).unwrap_or_default()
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

impl PurchasePlanner<'_> {
    /// Builds the launch request for one more instance of `pool`, or returns why none is possible
    /// now.
    pub(crate) fn order(
        &self,
        pool: &PoolSpec,
        instance_id: &str,
        placement: &mut PlacementState<'_>,
    ) -> Result<RequestInstance, String> {
        let location = self.choose(pool, placement)?;
        placement.ordered(&location.provider.name, &location.instance_type, &location.zone);
        if let Some(launch) = location.launch()
            && self.fleet.launch_failures(&pool.name, &launch).is_some()
        {
            placement.tried.push(launch);
        }
        let mut labels = BTreeMap::from_iter(pool.labels.clone());
        labels.insert(labels::CLUSTER.to_owned(), self.providers.cluster_id().to_owned());
        labels.insert(labels::POOL.to_owned(), pool.name.clone());
        labels.insert(labels::INSTANCE.to_owned(), instance_id.to_owned());
        labels.insert(labels::PROVIDER.to_owned(), location.provider.name.clone());
        if self.fleet.restored_ms() > 0 {
            labels.insert(labels::RESTORED.to_owned(), self.fleet.restored_ms().to_string());
        }
        let provider = self.fleet.provider_spec(&location.provider.name);
        let user_data = match provider {
            Some(provider) => self.providers.user_data(pool, provider, instance_id)?,
            None => String::new(),
        };
        let spec = OrderSpec {
            name: instance_id.to_owned(),
            instance_type: location.ordered_type,
            region: location.region.clone(),
            zone: location.zone.clone(),
            ssh_keys: pool.ssh_keys.clone(),
            labels,
            user_data,
        };
        let market = match location.provider.market.as_str() {
            // A spot entry can also launch on-demand instances, whose requests must not name the
            // spot market.
            "spot" if !is_spot(&location.instance_type) => String::new(),
            market => market.to_owned(),
        };
        let reservation = location.provider.reservation.clone();
        let terms = OrderTerms { spec, market, reservation };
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
            ..RequestInstance::default()
        })
    }

    /// Returns the first location, ranked by the pool's strategy, whose provider is usable and that
    /// is not backing off.
    fn choose<'p>(
        &self,
        pool: &'p PoolSpec,
        placement: &PlacementState<'_>,
    ) -> Result<Placement<'p>, String> {
        if let Some(fault) = self.providers.ssh().and_then(|ssh| ssh.fault(self.fleet, pool)) {
            return Err(fault);
        }
        let strategy: Strategy = pool.strategy.parse().map_err(|error| format!("{error}"))?;
        let candidate = |entry| self.candidate(pool, entry);
        let candidates: Vec<Candidate> = pool.providers.iter().map(candidate).collect();
        let mut reasons = Vec::new();
        for index in rank(strategy, &candidates, placement.count) {
            match self.locations(pool, &pool.providers[index], placement) {
                Ok(locations) => {
                    for location in locations {
                        match self.held(pool, &location, placement) {
                            None => return Ok(location),
                            Some(reason) => reasons.push(reason),
                        }
                    }
                }
                Err(reason) => reasons.push(reason),
            }
        }
        if reasons.is_empty() {
            return Err("no provider is configured for it".to_owned());
        }
        Err(reasons.join("; "))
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
    fn held(
        &self,
        pool: &PoolSpec,
        location: &Placement<'_>,
        placement: &PlacementState<'_>,
    ) -> Option<String> {
        if let Some(key) = location.backoff_key().filter(|_| self.backs_off(location)) {
            let words = self.fleet.last_refusal(&key);
            let words = words.map(|words| format!(": {words}")).unwrap_or_default();
            return Some(format!("{} does not sell {key} now{words}", key.provider));
        }
        let launch = location.launch()?;
        if placement.tried.contains(&launch) {
            return Some(format!("one machine is tried first ({launch}): others never served"));
        }
        self.fleet.launch_hold(&pool.name, &launch, self.now)
    }

    fn backs_off(&self, location: &Placement<'_>) -> bool {
        // An invalid provider name is reported later, when the launch request is rejected.
        let Some(key) = location.backoff_key() else { return false };
        // `self.now` is used because the state's log time does not advance while nothing is
        // proposed.
        self.fleet.backoff(&key).is_some_and(|backoff| backoff.until > self.now)
    }

    /// Returns one provider's candidate locations: its regions in configured order, each with the
    /// zone that has the fewest instances.
    fn locations<'p>(
        &self,
        pool: &PoolSpec,
        entry: &'p PoolProvider,
        placement: &PlacementState<'_>,
    ) -> Result<Vec<Placement<'p>>, String> {
        let Some(spec) = self.fleet.provider_spec(&entry.name) else {
            return Err(format!("provider {:?} is not configured", entry.name));
        };
        let provider = self.providers.get(self.fleet, &entry.name)?;
        let ordered_type = instance_type(pool, entry, spec)?;
        if observes(spec) {
            let size = self.fleet.pool_counts(&pool.name).size();
            let missing = self
                .fleet
                .pool(&pool.name)
                .map_or(0, |one| self.fleet.wanted_size(one).saturating_sub(size));
            return Err(format!("{} is observed: would buy {missing} {ordered_type}", entry.name));
        }
        let types = known_types(entry, ordered_type, placement.on_demand(&entry.name));
        let regions = regions(pool, entry, spec);
        let zones = regions.iter().filter_map(|region| {
            let offered = || provider.zones(ordered_type, region);
            Some((region, placement.zone_in(region, pool, spec, offered)?))
        });
        let zones: Vec<_> = zones.collect();
        if zones.is_empty() {
            let regions = regions.join(", ");
            let name = &entry.name;
            return Err(match pool.zones.is_empty() {
                true => format!("{name} has told of no zone with {ordered_type} in {regions}"),
                false => format!("none of the pool's zones is in {regions} of {name}"),
            });
        }
        let location = |(instance_type, (region, zone)): (&String, &(&String, String))| Placement {
            provider: entry,
            region: (*region).clone(),
            zone: zone.clone(),
            instance_type: instance_type.clone(),
            ordered_type: ordered_type.to_owned(),
        };
        let locations = types.iter().flat_map(|one| zones.iter().map(move |zone| (one, zone)));
        Ok(locations.map(location).collect())
    }
}
