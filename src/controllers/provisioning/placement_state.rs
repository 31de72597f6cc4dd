//! Where the machines of a pool are, and in which zone the next one is ordered.

use std::collections::BTreeMap;

use navarch_fleet::{FleetState, Instance, LaunchPlace, LogTime};
use navarch_proto::fleet::{FailureKind, PoolSpec, ProviderSpec};
use navarch_provider::drift::{is_spot, is_zone_of, lacks_zone};

/// How long the other zones of a pool come before one in which an order was refused: as long as the longest pause after
/// refusals.
const REFUSED_FOR_MS: u64 = 1_800_000;

/// What the next order of a pool goes by; it moves on with each order of a pass.
pub(crate) struct PlacementState<'a> {
    /// The pool's orders ever, those of the present pass included.
    pub(super) count: u64,
    zones: Vec<Zone<'a>>,
    /// Machines on demand, by provider; those on order included.
    on_demand: BTreeMap<String, u32>,
    /// Where this pass orders the one machine that is tried after others never served.
    pub(super) tried: Vec<LaunchPlace>,
}

/// A zone of a pool.
struct Zone<'a> {
    name: &'a str,
    /// The pool's machines there, those on order included.
    machines: u32,
    /// When the last order that was sold there was made.
    sold: LogTime,
    /// When a provider last refused one, if that is not long ago.
    refused: LogTime,
    /// Machines that were bought there never served, and the next has to wait.
    failing: bool,
}

impl<'a> PlacementState<'a> {
    /// Before the first order of a pass.
    pub(crate) fn first(fleet: &FleetState, pool: &'a PoolSpec, now: LogTime) -> Self {
        let count = fleet.pool(&pool.name).map_or(0, |pool| pool.choices);
        let never = LogTime::default();
        let failures = fleet.pool(&pool.name).map_or(&[][..], |pool| &pool.launch_failures);
        let zone = |name: &'a String| Zone {
            name,
            machines: 0,
            sold: never,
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
        // With one zone or none there is nothing to spread.
        if placement.zones.len() > 1 {
            for instance in fleet.instances_in_pool(&pool.name) {
                if let Some(zone) = placement.named(&instance.zone) {
                    zone.machines += u32::from(instance.is_live());
                    if instance.provider_ref.is_some() {
                        zone.sold = instance.created_at.max(zone.sold);
                    } else if was_refused(instance, now) {
                        zone.refused = instance.state_since.max(zone.refused);
                    }
                }
            }
        }
        placement
    }

    /// Where the next machine comes from: the zone with the fewest, the first of several. Those that refused an order and have sold
    /// none since, or whose machines never served, come last: they have the fewest, and would be asked for ever.
    fn zone(&self, may_be: impl Fn(&str) -> bool) -> Option<&'a str> {
        let last_and_fewest =
            |zone: &&Zone<'_>| (zone.failing || zone.refused > zone.sold, zone.machines);
        let zones = self.zones.iter().filter(|zone| may_be(zone.name));
        zones.min_by_key(last_and_fewest).map(|zone| zone.name)
    }

    /// The zone of a region, empty where the provider is to choose; none: the pool may use none there, or an order has to name one and
    /// none is known among those where the type is `sold`.
    pub(super) fn zone_in(
        &self,
        region: &str,
        (pool, spec): (&PoolSpec, &ProviderSpec),
        sold: impl Fn() -> Vec<String>,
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
        // In turn, so that the next order leaves one that is sold out.
        let zones = sold();
        let turn = self.count.checked_rem(zones.len() as u64)?;
        zones.into_iter().nth(usize::try_from(turn).ok()?)
    }

    fn named(&mut self, name: &str) -> Option<&mut Zone<'a>> {
        self.zones.iter_mut().find(|zone| zone.name == name)
    }

    /// Machines on demand at a provider.
    pub(super) fn on_demand(&self, provider: &str) -> u32 {
        self.on_demand.get(provider).copied().unwrap_or_default()
    }

    /// One more order is made.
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

/// Whether a provider would not sell it, not long ago.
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

    /// Without it a pool at Google with a region alone would have no machine, and one of two regions would be ordered in the zones of the
    /// other.
    #[test]
    fn a_zone_lies_in_the_region_of_the_order() {
        let google = ProviderSpec { r#type: "gcp".to_owned(), ..ProviderSpec::default() };
        let http = ProviderSpec { r#type: "http".to_owned(), ..ProviderSpec::default() };
        let in_b = ProviderSpec { zone: "us-east1-b".to_owned(), ..google.clone() };
        let free = PoolSpec::default();
        let zones = ["us-east1-b", "us-west1-a"].map(str::to_owned).to_vec();
        let zoned = PoolSpec { zones, ..PoolSpec::default() };
        let sold = || ["us-west1-a", "us-west1-b"].map(str::to_owned).to_vec();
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
            let zone = state.zone_in("us-west1", (pool, provider), sold);
            assert_eq!(zone.as_deref(), wanted, "{provider:?} {count}");
        }
        let state = PlacementState::first(&FleetState::default(), &free, LogTime::default());
        assert_eq!(state.zone_in("eu", (&free, &google), Vec::new), None, "none is sold there");
    }
}
