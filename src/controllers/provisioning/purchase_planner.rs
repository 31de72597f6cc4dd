//! From a pool's wish for one more machine to an order that names everything.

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

/// Orders without an answer that a provider may have, for each that it is asked at once.
const OPEN_ORDERS: usize = 4;

/// Where machines can be rented now.
pub(crate) struct PurchasePlanner<'a> {
    pub(crate) fleet: &'a FleetState,
    pub(crate) providers: &'a Providers,
    pub(crate) now: LogTime,
    /// What providers say of a pool's orders that have no clear answer.
    complaints: BTreeMap<&'a str, &'a str>,
}

/// One place where the next machine of a pool can be rented.
struct Placement<'a> {
    provider: &'a PoolProvider,
    region: String,
    zone: String,
    /// As the pool's machines there are known: one of the spot market says so.
    instance_type: String,
    /// The provider's own name of it.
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

    /// The same as the fleet knows it; none: no order of it would be accepted.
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
    /// A planner for a fleet as it stands.
    pub(crate) fn new((fleet, providers): (&'a FleetState, &'a Providers), now: LogTime) -> Self {
        Self { fleet, providers, now, complaints: BTreeMap::new() }
    }

    /// The same, which tells people what providers say of open orders.
    pub(crate) fn told(self, complaints: &BTreeMap<&'a str, &'a str>) -> Self {
        Self { complaints: complaints.clone(), ..self }
    }

    /// Why a pool's orders have no clear answer; empty: they have, or are new.
    pub(crate) fn complaint(&self, pool: &str) -> String {
        self.complaints.get(pool).map(|text| (*text).to_owned()).unwrap_or_default()
    }

    /// Whether a provider may restart a machine, as far as is known.
    pub(crate) fn restarts_machines(&self, provider: &str) -> bool {
        self.providers.get(self.fleet, provider).is_ok_and(|provider| provider.may_restart())
    }

    /// Whether a provider has as many orders of a pool to answer as it can take soon: further ones are logged later, so that they
    /// can still be called off.
    pub(crate) fn is_busy(&self, provider: &str, open: u32) -> bool {
        let at_once = self.providers.get(self.fleet, provider).map_or(1, |one| one.at_once);
        open as usize >= at_once.saturating_mul(OPEN_ORDERS)
    }
}

impl PurchasePlanner<'_> {
    /// The order for one more machine of `pool`, or why none can be made now.
    pub(crate) fn order(
        &self,
        pool: &PoolSpec,
        instance_id: &str,
        placement: &mut PlacementState<'_>,
    ) -> Result<RequestInstance, String> {
        let place = self.choose(pool, placement)?;
        placement.ordered(&place.provider.name, &place.instance_type, &place.zone);
        if let Some(launch) = place.launch()
            && self.fleet.launch_failures(&pool.name, &launch).is_some()
        {
            placement.tried.push(launch);
        }
        let mut labels = BTreeMap::from_iter(pool.labels.clone());
        labels.insert(labels::CLUSTER.to_owned(), self.providers.cluster_id().to_owned());
        labels.insert(labels::POOL.to_owned(), pool.name.clone());
        labels.insert(labels::INSTANCE.to_owned(), instance_id.to_owned());
        labels.insert(labels::PROVIDER.to_owned(), place.provider.name.clone());
        if self.fleet.restored_ms() > 0 {
            labels.insert(labels::RESTORED.to_owned(), self.fleet.restored_ms().to_string());
        }
        let provider = self.fleet.provider_spec(&place.provider.name);
        let user_data = match provider {
            Some(provider) => self.providers.user_data((pool, provider), instance_id)?,
            None => String::new(),
        };
        let spec = OrderSpec {
            name: instance_id.to_owned(),
            instance_type: place.ordered_type,
            region: place.region.clone(),
            zone: place.zone.clone(),
            ssh_keys: pool.ssh_keys.clone(),
            labels,
            user_data,
        };
        let market = match place.provider.market.as_str() {
            // Some are rented on demand all the same.
            "spot" if !is_spot(&place.instance_type) => String::new(),
            market => market.to_owned(),
        };
        let reservation = place.provider.reservation.clone();
        let terms = OrderTerms { spec, market, reservation };
        Ok(RequestInstance {
            instance_id: instance_id.to_owned(),
            pool: pool.name.clone(),
            provider: place.provider.name.clone(),
            region: place.region,
            zone: place.zone,
            instance_type: place.instance_type,
            request_body: terms.request_body(),
            reason: format!("pool {} is below its target", pool.name),
            within_target: !planted::is(Bug::CountOnlyRegistered),
            ..RequestInstance::default()
        })
    }

    /// The first place, in the order of the pool's strategy, that can be asked and is not backing off. Each
    /// is the fallback of the one before.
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
            match self.places(pool, &pool.providers[index], placement) {
                Ok(places) => {
                    for place in places {
                        match self.held(pool, &place, placement) {
                            None => return Ok(place),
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

    /// Whether every provider of a pool says that it has no machine, so that one can be had only in the place of another.
    pub(crate) fn is_sold_out(&self, pool: &PoolSpec, placement: &PlacementState<'_>) -> bool {
        let places = pool.providers.iter().map(|entry| self.places(pool, entry, placement));
        let places: Vec<_> = places.filter_map(Result::ok).flatten().collect();
        let sold_out = |place: &Placement<'_>| {
            place.backoff_key().is_some_and(|key| self.fleet.is_sold_out(&key, self.now))
        };
        !places.is_empty() && places.iter().all(sold_out)
    }

    /// Why nothing is ordered in a place at present; none: it is.
    fn held(
        &self,
        pool: &PoolSpec,
        place: &Placement<'_>,
        placement: &PlacementState<'_>,
    ) -> Option<String> {
        if let Some(key) = place.backoff_key().filter(|_| self.backs_off(place)) {
            let words = self.fleet.last_refusal(&key);
            let words = words.map(|words| format!(": {words}")).unwrap_or_default();
            return Some(format!("{} does not sell {key} now{words}", key.provider));
        }
        let launch = place.launch()?;
        if placement.tried.contains(&launch) {
            return Some(format!("one machine is tried first ({launch}): others never served"));
        }
        self.fleet.launch_hold(&pool.name, &launch, self.now)
    }

    fn backs_off(&self, place: &Placement<'_>) -> bool {
        // A name that is no provider's name is refused with the order, in words.
        let Some(key) = place.backoff_key() else { return false };
        // Not the state's own time, which stands still while nothing is proposed.
        self.fleet.backoff(&key).is_some_and(|backoff| backoff.until > self.now)
    }

    /// The places of one provider: its regions in their order, in the zone that has the fewest machines.
    fn places<'p>(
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
            let sold = || provider.zones(ordered_type, region);
            Some((region, placement.zone_in(region, (pool, spec), sold)?))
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
        let place = |(instance_type, (region, zone)): (&String, &(&String, String))| Placement {
            provider: entry,
            region: (*region).clone(),
            zone: zone.clone(),
            instance_type: instance_type.clone(),
            ordered_type: ordered_type.to_owned(),
        };
        let places = types.iter().flat_map(|one| zones.iter().map(move |zone| (one, zone)));
        Ok(places.map(place).collect())
    }
}
