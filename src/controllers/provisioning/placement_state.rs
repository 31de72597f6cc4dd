//! Tracks a pool's distribution over zones, and picks the zone for the next launch.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Instance, LaunchPlace, LogTime};
use navarch_proto::fleet::{FailureKind, PoolSpec, ProviderSpec};
use navarch_provider::drift::{is_spot, is_zone_of, lacks_zone};

/// How long a zone that refused a launch is ranked last. The value equals the longest launch
/// backoff.
const REFUSED_FOR_MS: u64 = 1_800_000;

/// The inputs for choosing the location of a pool's next launch. They are updated after each
/// planned launch.
pub(crate) struct PlacementState<'a> {
    /// The total number of the pool's launch requests, including those planned in the current
    /// controller run.
    pub(super) count: u64,
    zones: Vec<Zone<'a>>,
    /// The number of on-demand instances per provider, including pending launches.
    on_demand: BTreeMap<String, u32>,
    /// The locations in which the current controller run launches only one trial machine, because
    /// earlier machines there never became ready.
    pub(super) tried: Vec<LaunchPlace>,
}

/// One of a pool's zones and its recent launch results.
struct Zone<'a> {
    name: &'a str,
    /// The number of the pool's instances in the zone, including pending launches.
    machines: u32,
    /// When the latest successful launch in the zone was requested.
    launched: LogTime,
    /// When a provider last refused a launch in the zone, if that was recent.
    refused: LogTime,
    /// Whether launches in the zone are backing off because its machines never became ready.
    failing: bool,
}

impl<'a> PlacementState<'a> {
    /// Builds the pool's placement state before any new launch is planned.
    pub(crate) fn first(fleet: &FleetState, pool: &'a PoolSpec, now: LogTime) -> Self {
        let count = fleet.pool(&pool.name).map_or(0, |pool| pool.choices);
        let never = LogTime::default();
        let failures = fleet.pool(&pool.name).map_or(&[][..], |pool| &pool.launch_failures);
        let zone = |name: &'a String| Zone {
            name,
            machines: 0,
            launched: never,
            refused: never,
            failing: failures.iter().any(|one| *one.place.zone == **name && one.until > now),
        };
        let zones = pool.zones.iter().map(zone).collect();
        let mut on_demand = BTreeMap::new();
        if pool.providers.iter().any(|entry| entry.on_demand_base > 0) {
            let live = fleet.instances_in_pool(&pool.name).filter(|one| one.is_live());
            for one in live.filter(|one| !is_spot(&one.instance_type)) {
                *on_demand.entry(one.provider.as_str().to_owned()).or_default() += 1;
            }
        }
        let mut placement = Self { count, zones, on_demand, tried: Vec::new() };
        // Instances are counted only if there are several zones to spread over.
        if placement.zones.len() > 1 {
            for instance in fleet.instances_in_pool(&pool.name) {
                if let Some(zone) = placement.named(&instance.zone) {
                    zone.machines += u32::from(instance.is_live());
                    if instance.provider_ref.is_some() {
                        zone.launched = instance.created_at.max(zone.launched);
                    } else if was_refused(instance, now) {
                        zone.refused = instance.state_since.max(zone.refused);
                    }
                }
            }
        }
        placement
    }

    /// Returns the first allowed zone with the fewest instances. Zones whose launches are refused
    /// or failing rank last, because they would otherwise always have the fewest.
    fn zone(&self, may_be: impl Fn(&str) -> bool) -> Option<&'a str> {
        let last_and_fewest =
            |zone: &&Zone<'_>| (zone.failing || zone.refused > zone.launched, zone.machines);
        let zones = self.zones.iter().filter(|zone| may_be(zone.name));
        zones.min_by_key(last_and_fewest).map(|zone| zone.name)
    }

    /// Picks a zone in `region`, or returns an empty name to let the provider choose. Returns
    /// `None` if none of the pool's zones is in the region, or a zone is required and `offered`
    /// lists none.
    pub(super) fn zone_in(
        &self,
        region: &str,
        pool: &PoolSpec,
        spec: &ProviderSpec,
        offered: impl Fn() -> Vec<String>,
    ) -> Option<String> {
        let may_be = |zone: &str| is_zone_of(spec, region, zone);
        if !pool.zones.is_empty() {
            return self.zone(may_be).map(ToOwned::to_owned);
        }
        if may_be(&spec.zone) && !spec.zone.is_empty() {
            return Some(spec.zone.clone());
        }
        if !lacks_zone(pool, spec) {
            return Some(String::new());
        }
        // Zones are used round-robin, so that the next launch avoids a zone without capacity.
        let zones = offered();
        let turn = self.count.checked_rem(zones.len() as u64)?;
        zones.into_iter().nth(usize::try_from(turn).ok()?)
    }

    fn named(&mut self, name: &str) -> Option<&mut Zone<'a>> {
        self.zones.iter_mut().find(|zone| zone.name == name)
    }

    /// Returns the number of the pool's on-demand instances at `provider`.
    pub(super) fn on_demand(&self, provider: &str) -> u32 {
        self.on_demand.get(provider).copied().unwrap_or_default()
    }

    /// Counts one more planned launch.
    pub(super) fn ordered(&mut self, provider: &str, instance_type: &str, zone: &str) {
        self.count += 1;
        if !is_spot(instance_type) {
            *self.on_demand.entry(provider.to_owned()).or_default() += 1;
        }
        if let Some(zone) = self.named(zone) {
            zone.machines += 1;
        }
    }
}

/// Returns whether the provider recently refused to launch `instance`.
fn was_refused(instance: &Instance, now: LogTime) -> bool {
    let refused = matches!(
        instance.failure,
        FailureKind::Capacity | FailureKind::Quota | FailureKind::Invalid
    );
    refused && instance.state_since.plus_ms(REFUSED_FOR_MS) > now
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_zone_is_in_region_of_launch_request() {
        let google = ProviderSpec { r#type: "gcp".to_owned(), ..ProviderSpec::default() };
        let http = ProviderSpec { r#type: "http".to_owned(), ..ProviderSpec::default() };
        let in_b = ProviderSpec { zone: "us-east1-b".to_owned(), ..google.clone() };
        let free = PoolSpec::default();
        let zones = ["us-east1-b", "us-west1-a"].map(str::to_owned).to_vec();
        let zoned = PoolSpec { zones, ..PoolSpec::default() };
        let offered = || ["us-west1-a", "us-west1-b"].map(str::to_owned).to_vec();
        let table = [
            (&free, &google, 0, Some("us-west1-a")),
            (&free, &google, 3, Some("us-west1-b")),
            (&free, &in_b, 0, Some("us-west1-a")),
            (&free, &http, 0, Some("")),
            (&zoned, &google, 0, Some("us-west1-a")),
            (&zoned, &http, 0, Some("us-east1-b")),
        ];
        for (pool, provider, count, wanted) in table {
            let fleet = FleetState::default();
            let mut state = PlacementState::first(&fleet, pool, LogTime::default());
            state.count = count;
            let zone = state.zone_in("us-west1", pool, provider, offered);
            assert_eq!(zone.as_deref(), wanted, "{provider:?} {count}");
        }
        let state = PlacementState::first(&FleetState::default(), &free, LogTime::default());
        assert_eq!(
            state.zone_in("eu", &free, &google, Vec::new),
            None,
            "no zone there offers the instance type"
        );
    }
}
