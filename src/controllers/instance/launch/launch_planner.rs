//! Chooses the provider, region and zone for a pool's next instance, and builds the launch request.

use std::collections::BTreeMap;

use navarch_config::{market_of, price};
use navarch_fleet::{FleetState, Instance, LogTime};
use navarch_host::planted::{self, Bug};
use navarch_proto::fleet::{FailureKind, LaunchZone, PoolProvider, PoolSpec, RequestInstance};
use navarch_provider::{
    drift::{instance_type, regions},
    launch::{NoPlace, Offer, Place, PlacementState, Places},
    observes,
    selection::{Candidate, Strategy, rank},
};
use navarch_scaling::LaunchHold;

use crate::provider::providers::Providers;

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

impl<'a> LaunchPlanner<'a> {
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
        placement: &mut PlacementState,
    ) -> Result<RequestInstance, LaunchHold> {
        let (place, user_data) = self.choose(pool, instance_id, placement)?;
        placement.ordered(&place);
        if let Some(launch) = place.launch()
            && self.fleet.launch_failures(&pool.name, &launch).is_some()
        {
            placement.tried.push(launch);
        }
        let group = (self.fleet, self.providers.cluster_id());
        let terms = place.terms(group, instance_id, user_data);
        Ok(RequestInstance {
            instance_id: instance_id.to_owned(),
            pool: pool.name.clone(),
            provider: place.entry.name.clone(),
            region: place.region,
            zone: place.zone,
            instance_type: place.instance_type,
            request_body: terms.request_body(),
            reason: format!("pool {} is below its target", pool.name),
            within_target: !planted::is(Bug::CountOnlyRegistered),
            spec_revision: self.fleet.spec_revision(),
            market: terms.market,
            reservation: terms.reservation,
            ..RequestInstance::default()
        })
    }

    /// Returns the first usable launch location, ranked by the pool's strategy, and its user data.
    fn choose<'p>(
        &'p self,
        pool: &'p PoolSpec,
        instance_id: &str,
        placement: &PlacementState,
    ) -> Result<(Place<'p>, String), LaunchHold> {
        let strategy = pool
            .strategy
            .parse::<Strategy>()
            .map_err(|error| LaunchHold::Misconfigured(error.to_string()))?;
        let candidate = |entry| self.candidate(pool, entry);
        let candidates: Vec<Candidate> = pool.providers.iter().map(candidate).collect();
        // A reservation or zone that looks full is still tried, but last, because only its provider
        // knows for sure.
        let (mut reasons, mut full) = (Vec::new(), None);
        let awaited = self.awaited_zones(pool);
        for index in rank(strategy, &candidates, placement.count) {
            let places = self.places(pool, &pool.providers[index], placement);
            let mut places = places.map_err(|reason| reasons.push(reason)).unwrap_or_default();
            places.sort_by_key(|place| !awaited.contains(&place.zone));
            for place in places {
                if let Some(reason) = self.hold(pool, &place, placement) {
                    reasons.push(reason);
                    continue;
                }
                let boot =
                    self.providers.delivery().plan(pool, place.entry, place.provider, instance_id);
                if !boot.faults.is_empty() {
                    reasons.push(LaunchHold::Misconfigured(boot.faults.join("; ")));
                } else if place.is_full {
                    full = full.or(Some((place, boot.user_data)));
                } else {
                    return Ok((place, boot.user_data));
                }
            }
        }
        reasons.dedup_by_key(|reason| reason.to_string());
        full.ok_or(LaunchHold::NoLocation(reasons))
    }

    /// Returns the zones of a single-zone pool's future reservations. Launching in any other zone
    /// would prevent the pool from using those reservations.
    fn awaited_zones(&self, pool: &PoolSpec) -> Vec<String> {
        let entries = pool.providers.iter().filter(|_| pool.single_zone);
        let readings = entries.filter_map(|entry| {
            let cloud = self.providers.get(self.fleet, &entry.name).ok()?;
            cloud.reservations.get(&entry.reservation, self.now)
        });
        let found = readings.flat_map(|reading| reading.found.clone());
        found.filter(|one| one.starts_at_ms > Some(self.now.as_ms())).map(|one| one.zone).collect()
    }

    fn candidate(&self, pool: &PoolSpec, entry: &PoolProvider) -> Candidate {
        let provider = self.providers.get(self.fleet, &entry.name).ok();
        let offer =
            self.fleet.provider_spec(&entry.name).zip(provider).and_then(|(spec, cloud)| {
                let wanted = instance_type(pool, entry, spec).ok()?;
                let offer = cloud.offer(wanted, regions(pool, entry, spec));
                // A purchase option (such as spot) without a configured price is ranked at the
                // on-demand price, which is an upper bound.
                let own = price(spec, wanted, market_of(&entry.market, &entry.reservation));
                Some(Offer { price_per_hour: own.or(offer.price_per_hour), ..offer })
            });
        let Offer { price_per_hour, available } = offer.unwrap_or_default();
        Candidate { priority: entry.priority, weight: entry.weight, price_per_hour, available }
    }

    /// Returns whether all of the pool's launch locations are out of capacity, so that a
    /// replacement is possible only after terminating the old machine.
    pub(crate) fn is_sold_out(&self, pool: &PoolSpec, placement: &PlacementState) -> bool {
        let places = self.all_places(pool, placement);
        let out_of_capacity = |place: &Place<'_>| {
            place.offering().is_some_and(|one| self.fleet.lacks_capacity(&one, self.now))
        };
        !places.is_empty() && places.iter().all(out_of_capacity)
    }

    /// Returns whether the only zone of a pool has no capacity, and an untried zone may have some.
    /// The backoff after a quota error covers the region, whose other zones are therefore not tried.
    pub(crate) fn should_leave(&self, pool: &PoolSpec, zone: &LaunchZone) -> bool {
        let is_refused = |place: &Place<'_>| {
            let backoff = place.offering().and_then(|one| self.fleet.backoff_of(&one));
            backoff.is_some_and(|(closed, backoff)| {
                // No launch was refused if the provider accepted it and then found no capacity.
                let kind = self.fleet.refusal_kind(closed).unwrap_or(FailureKind::Capacity);
                backoff.until > self.now
                    && !backoff.bad_gpu
                    && matches!(kind, FailureKind::Capacity | FailureKind::Quota)
            })
        };
        let placement = PlacementState::first(self.fleet, pool, self.now);
        let here = self.all_places(pool, &placement);
        let placement = placement.after_leaving(zone);
        let is_open = |one: &Place<'_>| !one.is_full && self.hold(pool, one, &placement).is_none();
        !here.is_empty()
            && here.iter().all(is_refused)
            && self.all_places(pool, &placement).iter().any(is_open)
    }

    /// Returns whether a replacement could use the capacity that `instance` occupies.
    pub(crate) fn could_reuse(
        &self,
        pool: &PoolSpec,
        instance: &Instance,
        placement: &PlacementState,
    ) -> bool {
        let fits = |place: &Place<'_>| {
            place.entry.name == instance.provider.as_str()
                && place.instance_type == *instance.instance_type
                && ["", &instance.region].contains(&&*place.region)
                && ["", &instance.zone].contains(&&*place.zone)
                // A machine that was launched by 0.2.0 or earlier has no recorded reservation.
                && ["", &place.entry.reservation].contains(&&*instance.reservation)
        };
        self.all_places(pool, placement).iter().any(fits)
    }

    fn all_places<'p>(&'p self, pool: &'p PoolSpec, placement: &PlacementState) -> Vec<Place<'p>> {
        let places = pool.providers.iter().map(|entry| self.places(pool, entry, placement));
        places.filter_map(Result::ok).flatten().collect()
    }

    /// Returns why launches in a location are on hold, or `None` if they are allowed. An invalid
    /// provider name is reported later, when the launch request is rejected.
    fn hold(
        &self,
        pool: &PoolSpec,
        place: &Place<'_>,
        placement: &PlacementState,
    ) -> Option<LaunchHold> {
        // `self.now` is used because the time in the fleet state advances only when a Raft log
        // entry is applied.
        let backoff = self.fleet.backoff_of(&place.offering()?);
        if let Some((closed, _)) = backoff.filter(|(_, backoff)| backoff.until > self.now) {
            let error = self.fleet.refusal_of(closed).map(str::to_owned);
            let kind = self.fleet.refusal_kind(closed).unwrap_or_default();
            return Some(LaunchHold::ProviderBackoff {
                offering: Box::new(closed.clone()),
                error,
                kind,
            });
        }
        let launch = place.launch()?;
        if placement.tried.contains(&launch) {
            return Some(LaunchHold::TrialLaunch(launch));
        }
        self.fleet.launch_hold(&pool.name, &launch, self.now).map(LaunchHold::LaunchBackoff)
    }

    /// Returns the launch locations of one of a pool's provider entries, in the order to try them.
    fn places<'p>(
        &'p self,
        pool: &'p PoolSpec,
        entry: &'p PoolProvider,
        placement: &PlacementState,
    ) -> Result<Vec<Place<'p>>, LaunchHold> {
        let Some(spec) = self.fleet.provider_spec(&entry.name) else {
            let error = format!("provider {:?} is not configured", entry.name);
            return Err(LaunchHold::Misconfigured(error));
        };
        let cloud =
            self.providers.get(self.fleet, &entry.name).map_err(LaunchHold::Misconfigured)?;
        let native_type = instance_type(pool, entry, spec).map_err(LaunchHold::Misconfigured)?;
        let (provider, instance_type) = (entry.name.clone(), native_type.to_owned());
        if let Some(restriction) = self.fleet.pool_restriction(&pool.name) {
            let count = super::shortage::missing(self.fleet, pool);
            let text = format!("{restriction}: would launch {count} {instance_type} at {provider}");
            return Err(LaunchHold::Excluded(text));
        }
        if observes(spec) {
            let count = super::shortage::missing(self.fleet, pool);
            return Err(LaunchHold::ObserveMode { provider, count, instance_type });
        }
        let reading = cloud.reservations.get(&entry.reservation, self.now);
        let places = Places { pool, entry, provider: spec, native_type, reading };
        places.list(placement, self.now, |region| cloud.zones(native_type, region)).map_err(|why| {
            let regions = regions(pool, entry, spec).to_vec();
            match why {
                NoPlace::NoZoneOffered => {
                    LaunchHold::NoZoneOffered { provider, instance_type, regions }
                }
                NoPlace::ZonesOutsideRegions => {
                    LaunchHold::ZonesOutsideRegions { provider, regions }
                }
                NoPlace::Excluded(why) => LaunchHold::Excluded(why),
            }
        })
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
            let hold = LaunchHold::Unconfirmed {
                provider: text(),
                error: error.to_string(),
                kind: Default::default(),
            };
            assert_eq!(hold_label(&hold.to_string()), expected, "{hold}");
        }
    }
}
