//! Tracks a pool's distribution over zones and reservations.

use std::{collections::BTreeMap, sync::Arc};

use navarch_fleet::{FleetState, Instance, InstanceState, LaunchPlace, LogTime, NEAR_MS};
use navarch_proto::fleet::{FailureKind, LaunchZone, PoolProvider, PoolSpec, ProviderSpec};

use super::{Place, Reading};
use crate::drift::{Drift, is_spot};

/// How long a zone that refused a launch is ranked last. The value equals the longest launch
/// backoff.
const REFUSED_FOR_MS: u64 = 1_800_000;

/// The inputs for choosing the location of a pool's next launch. They are updated after each
/// planned launch.
#[derive(Default)]
pub struct PlacementState {
    /// The total number of the pool's launch requests, including those planned in the current
    /// controller run.
    pub count: u64,
    /// The locations in which the current controller run launches only one trial machine, because
    /// earlier machines there never became ready.
    pub tried: Vec<LaunchPlace>,
    now: LogTime,
    zones: BTreeMap<Arc<str>, Zone>,
    /// The number of on-demand instances per provider, including pending launches.
    on_demand: BTreeMap<String, u32>,
    /// The reservation and the launch time of each live instance that has a reservation.
    reserved: Vec<(Arc<str>, LogTime)>,
    /// When a machine of the pool was last terminated, which may have freed a reservation slot.
    last_end: LogTime,
    is_single_zone: bool,
    home: Option<Home>,
    /// The zones that had no room for the whole of the pool's launch group.
    full_zones: Vec<LaunchZone>,
}

/// One of a pool's zones and its recent launch results.
#[derive(Default)]
struct Zone {
    /// The number of the pool's instances in the zone, including pending launches.
    machines: u32,
    /// When the latest successful launch in the zone was requested.
    launched: LogTime,
    /// When a provider last refused a launch in the zone, if that was recent.
    refused: LogTime,
    /// Whether launches in the zone are backing off because its machines never became ready.
    failing: bool,
}

/// The zone to which the `single_zone` setting confines a pool's launches.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Home {
    /// Whether the provider has confirmed the launch of a machine in this zone.
    is_confirmed: bool,
    provider_type: String,
    region: String,
    zone: String,
}

impl PlacementState {
    /// Builds the pool's placement state before any new launch is planned.
    pub fn first(fleet: &FleetState, pool: &PoolSpec, now: LogTime) -> Self {
        let record = fleet.pool(&pool.name);
        let mut state = Self {
            count: record.map_or(0, |pool| pool.choices),
            now,
            is_single_zone: pool.single_zone,
            home: pool.single_zone.then(|| home(fleet, pool, now)).flatten(),
            ..Self::default()
        };
        if let Some(group) = record.and_then(|pool| pool.active_group()) {
            state.full_zones.clone_from(&group.full_zones);
        }
        let failures = record.iter().flat_map(|pool| &pool.launch_failures);
        for failures in failures.filter(|one| one.until > now) {
            state.zones.entry(Arc::clone(&failures.place.zone)).or_default().failing = true;
        }
        let has_choice = |entry: &PoolProvider| {
            let options = fleet.provider_spec(&entry.name).map(|spec| spec.options.keys());
            entry.on_demand_base > 0
                || !entry.reservation.is_empty()
                || options.into_iter().flatten().any(|key| key.starts_with("subnets."))
        };
        // Scanning a large pool's instances is slow, so it is done only if they can affect where
        // the next machine is launched.
        if pool.zones.len() > 1 || pool.providers.iter().any(has_choice) {
            fleet.instances_in_pool(&pool.name).for_each(|instance| state.add(instance));
        }
        state
    }

    /// Returns the state that the pool would have after its launch group has left `zone`.
    #[doc(hidden)]
    #[must_use]
    pub fn after_leaving(mut self, zone: &LaunchZone) -> Self {
        self.full_zones.push(zone.clone());
        Self { home: None, ..self }
    }

    /// Returns whether a launch could end up in a zone that the pool's launch group has left. An
    /// empty region or zone lets the provider choose.
    pub(super) fn has_left(&self, provider: &str, region: &str, zone: &str) -> bool {
        self.home.is_none()
            && self.full_zones.iter().any(|full| match zone {
                "" => full.provider == provider && (region.is_empty() || full.region == region),
                zone => full.zone == zone,
            })
    }

    fn add(&mut self, instance: &Instance) {
        let zone = self.zones.entry(Arc::clone(&instance.zone)).or_default();
        zone.machines += u32::from(instance.is_live());
        if instance.provider_ref.is_some() {
            zone.launched = instance.created_at.max(zone.launched);
        } else if was_refused(instance, self.now) {
            zone.refused = instance.state_since.max(zone.refused);
        }
        if instance.is_live() {
            let (provider, reservation) = (instance.provider.as_str(), &instance.reservation);
            self.add_launch(provider, &instance.instance_type, reservation, instance.created_at);
        } else if instance.provider_ref.is_some() {
            self.last_end = instance.state_since.max(self.last_end);
        }
    }

    fn add_launch(&mut self, provider: &str, instance_type: &str, reservation: &str, at: LogTime) {
        if !is_spot(instance_type) {
            *self.on_demand.entry(provider.to_owned()).or_default() += 1;
        }
        if !reservation.is_empty() {
            self.reserved.push((reservation.into(), at));
        }
    }

    /// Returns whether launches in a zone are refused or failing. Such a zone is tried last,
    /// because balancing by machine count would keep choosing it.
    pub(super) fn avoids(&self, zone: &str) -> bool {
        self.zones.get(zone).is_some_and(|zone| zone.failing || zone.refused > zone.launched)
    }

    pub(super) fn machines_in(&self, zone: &str) -> u32 {
        self.zones.get(zone).map_or(0, |zone| zone.machines)
    }

    /// Returns the number of the pool's on-demand instances at `provider`.
    pub(super) fn on_demand(&self, provider: &str) -> u32 {
        self.on_demand.get(provider).copied().unwrap_or_default()
    }

    /// Returns whether the reservation is full, counting the pool's launches since the provider was
    /// queried (`reading`).
    pub(super) fn is_full(&self, entry: &PoolProvider, reading: &Reading) -> bool {
        let free: Option<u32> = reading.found.iter().map(|one| one.free).sum();
        let is_later =
            |(id, at): &&(Arc<str>, LogTime)| **id == entry.reservation && *at >= reading.at;
        let taken = self.reserved.iter().filter(is_later).count();
        self.last_end < reading.at && free.is_some_and(|free| taken >= free as usize)
    }

    /// Restricts the candidates to the pool's current zone, if the pool must stay in one zone. Each
    /// entry of `zones` is a region, a zone, and whether the configuration or a reservation
    /// requires that zone.
    pub(super) fn keep_together(
        &self,
        provider: &ProviderSpec,
        zones: Vec<(String, String, bool)>,
    ) -> Result<Vec<(String, String)>, String> {
        let Some(home) = &self.home else {
            return Ok(zones.into_iter().map(|(region, zone, _)| (region, zone)).collect());
        };
        if home.zone.is_empty() && !home.is_confirmed {
            return Err("the pool is limited to one zone, and is waiting for its first launch to \
                determine that zone"
                .into());
        }
        let fits = |(region, zone, is_fixed): &(String, String, bool)| {
            provider.r#type == home.provider_type
                && (region.is_empty() || *region == home.region)
                && (*zone == home.zone || !is_fixed)
        };
        if zones.iter().any(fits) {
            return Ok(vec![(home.region.clone(), home.zone.clone())]);
        }
        let name = if home.zone.is_empty() { &home.region } else { &home.zone };
        let others =
            zones.iter().map(|(region, zone, _)| if zone.is_empty() { &**region } else { zone });
        let others = others.collect::<Vec<_>>().join(", ");
        Err(format!(
            "the pool stays in {name} while it has machines there (`single_zone`), but is \
             configured so that provider {} launches {}",
            provider.name,
            if others.is_empty() { "elsewhere".to_owned() } else { format!("in {others}") }
        ))
    }

    /// Counts one more planned launch.
    pub fn ordered(&mut self, place: &Place<'_>) {
        self.count += 1;
        let PoolProvider { name, reservation, .. } = place.entry;
        self.add_launch(name, &place.instance_type, reservation, self.now);
        self.zones.entry(place.zone.as_str().into()).or_default().machines += 1;
        if self.is_single_zone && self.home.is_none() {
            let (region, zone) = (place.region.clone(), place.zone.clone());
            let provider_type = place.provider.r#type.clone();
            self.home = Some(Home { is_confirmed: false, provider_type, region, zone });
        }
    }
}

/// Returns the zone with the most machines of the pool. Machines are not counted if the
/// configuration no longer allows them or the provider will soon terminate them.
fn home(fleet: &FleetState, pool: &PoolSpec, now: LogTime) -> Option<Home> {
    let drift = Drift::current(fleet, &pool.name)?;
    let stays = |instance: &&Arc<Instance>| {
        let end = || fleet.node_of_instance(instance.id.as_str())?.machine_end();
        instance.is_live()
            && drift.is_placed(instance)
            && (pool.zones.is_empty() || pool.zones.iter().any(|zone| **zone == *instance.zone))
            && end().is_none_or(|at| now.plus_ms(NEAR_MS) < at)
    };
    let mut counts: BTreeMap<Home, u32> = BTreeMap::new();
    for instance in fleet.instances_in_pool(&pool.name).filter(stays) {
        let home = Home {
            is_confirmed: instance.state != InstanceState::Provisioning,
            provider_type: fleet.provider_spec(instance.provider.as_str())?.r#type.clone(),
            region: instance.region.to_string(),
            zone: instance.zone.to_string(),
        };
        *counts.entry(home).or_default() += 1;
    }
    counts.into_iter().max_by_key(|(home, count)| (home.is_confirmed, *count)).map(|(home, _)| home)
}

/// Returns whether the provider recently refused to launch `instance` in its zone.
fn was_refused(instance: &Instance, now: LogTime) -> bool {
    let refused = matches!(
        instance.failure,
        FailureKind::Capacity | FailureKind::Quota | FailureKind::Invalid
    );
    refused && instance.reservation.is_empty() && instance.state_since.plus_ms(REFUSED_FOR_MS) > now
}
