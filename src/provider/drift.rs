//! Derives a pool's launch parameters and finds machines that no longer match them.

use std::sync::Arc;

use navarch_config::ProviderType;
use navarch_fleet::{FleetState, Instance, machine_settings, market_of};
use navarch_proto::fleet::{FleetSpec, PoolProvider, PoolSpec, ProviderSpec};

use super::catalogue::{provider_type, type_of};

/// Returns the instance type that a pool configures for one provider, before any name mapping.
pub fn wanted_type<'a>(pool: &'a PoolSpec, entry: &'a PoolProvider) -> &'a str {
    if entry.instance_type.is_empty() { &pool.instance_type } else { &entry.instance_type }
}

/// Returns the provider's native name for the pool's instance type.
pub fn instance_type<'a>(
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    spec: &ProviderSpec,
) -> Result<&'a str, String> {
    let kind = type_of(spec).map_err(|error| error.to_string())?;
    provider_type(kind, wanted_type(pool, entry)).map_err(|error| error.to_string())
}

/// Suffix that marks an instance type as a spot instance.
const SPOT: &str = ":spot";

/// Returns the instance type names that the pool's machines on this provider can have, starting
/// with the type to launch next. Spot and on-demand are separate types because their capacity is
/// independent. `on_demand` is the current number of on-demand machines that count toward
/// `on_demand_base`.
pub fn known_types(entry: &PoolProvider, instance_type: &str, on_demand: u32) -> Vec<String> {
    let plain = instance_type.to_owned();
    if entry.market != "spot" {
        return vec![plain];
    }
    let spot = format!("{instance_type}{SPOT}");
    match entry.on_demand_base {
        0 => vec![spot],
        base if on_demand < base => vec![plain, spot],
        _ => vec![spot, plain],
    }
}

/// Returns whether an instance type name has the spot suffix.
pub fn is_spot(known_type: &str) -> bool {
    known_type.ends_with(SPOT)
}

/// Returns whether `zone` can belong to `region` on this provider.
pub fn is_zone_of(spec: &ProviderSpec, region: &str, zone: &str) -> bool {
    ProviderType::of(spec).is_none_or(|kind| kind.is_zone_of(region, zone))
}

/// Returns whether the provider requires a zone for launches but the pool configures none.
pub fn lacks_zone(pool: &PoolSpec, spec: &ProviderSpec) -> bool {
    pool.zones.is_empty() && ProviderType::of(spec).is_some_and(ProviderType::needs_zone)
}

/// Returns the regions that the pool may use on this provider, in order of preference.
pub fn regions<'a>(
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    spec: &'a ProviderSpec,
) -> &'a [String] {
    let default_region = if pool.region.is_empty() { &spec.region } else { &pool.region };
    if entry.regions.is_empty() { std::slice::from_ref(default_region) } else { &entry.regions }
}

/// Compares a pool's machines with what a configuration would launch.
pub struct Drift<'a> {
    fleet: &'a FleetState,
    spec: &'a FleetSpec,
    pool: &'a PoolSpec,
    /// Each of the pool's provider entries, with its instance types and regions.
    entries: Vec<(&'a PoolProvider, Vec<String>, &'a [String])>,
}

impl<'a> Drift<'a> {
    /// Prepares to compare a pool's machines with the configuration `spec`, which may not have been
    /// applied yet. Returns `None` if `spec` does not contain the pool.
    pub fn new(fleet: &'a FleetState, spec: &'a FleetSpec, pool: &str) -> Option<Self> {
        let pool = spec.pools.iter().find(|one| one.name == pool)?;
        let entries = pool.providers.iter().filter_map(|entry| {
            let provider = spec.providers.iter().find(|one| one.name == entry.name)?;
            let types = known_types(entry, instance_type(pool, entry, provider).ok()?, 0);
            Some((entry, types, regions(pool, entry, provider)))
        });
        Some(Self { fleet, spec, pool, entries: entries.collect() })
    }

    /// Prepares to compare a pool's machines with the current configuration.
    pub fn current(fleet: &'a FleetState, pool: &str) -> Option<Self> {
        Self::new(fleet, fleet.spec()?, pool)
    }

    /// Returns whether the configuration can launch a machine with every provider of the pool.
    pub fn is_launchable(&self) -> bool {
        self.entries.len() == self.pool.providers.len()
    }

    /// Returns the pool's live instances that no longer match the configuration.
    pub fn instances(&self) -> Vec<&'a Arc<Instance>> {
        let machines = self.fleet.instances_in_pool(&self.pool.name);
        machines.filter(|one| one.is_live() && self.difference(one).is_some()).collect()
    }

    /// Returns whether the pool's configuration allows the machine's provider, type and location.
    pub fn is_placed(&self, instance: &Instance) -> bool {
        self.entry_of(instance).is_some()
    }

    /// Returns the provider entry that allows the machine. Of several, it prefers the one with the
    /// machine's reservation and market.
    pub fn entry_of(&self, instance: &Instance) -> Option<&'a PoolProvider> {
        // An empty region or zone in the configuration lets the provider choose, so it matches any
        // location.
        let allows = |names: &[String], name: &str| {
            names.is_empty() || names.iter().any(|one| one.is_empty() || one == name)
        };
        // Compare the configuration with the region and zone requested at launch, or with the
        // machine's actual location if none was requested.
        let requested_or = |requested: &Arc<str>, actual: &Arc<str>| {
            Arc::clone(if requested.is_empty() { actual } else { requested })
        };
        let place = instance.launch_place();
        let region = requested_or(&place.region, &instance.region);
        let zone = requested_or(&place.zone, &instance.zone);
        // A machine that was launched outside Navarch and then adopted also matches a spot instance
        // type, because only Navarch's own launches record the `:spot` suffix.
        let is_type = |name: &String| {
            *place.instance_type == **name
                || instance.adopted && name.strip_suffix(SPOT) == Some(&*place.instance_type)
        };
        let allowing = self.entries.iter().filter(|(entry, types, regions)| {
            place.provider.as_str() == entry.name
                && types.iter().any(is_type)
                && allows(regions, &region)
                && allows(&self.pool.zones, &zone)
        });
        allowing.map(|(entry, ..)| *entry).min_by_key(|entry| {
            let market = market_of(&entry.market, &entry.reservation);
            (*entry.reservation != *instance.reservation, market != instance.billed_as().1)
        })
    }

    /// Names the first setting in which a machine differs from the configuration, if any.
    pub fn difference(&self, instance: &Instance) -> Option<&'static str> {
        if !self.is_placed(instance) {
            return Some("provider, type or location");
        }
        let is_current = self.fleet.spec().is_some_and(|spec| std::ptr::eq(&**spec, self.spec));
        if is_current && instance.launched_with.is_none() {
            return None;
        }
        let (has, wanted) =
            (self.fleet.settings_of(instance)?, machine_settings(self.spec, instance)?);
        let (disk, wanted_disk) = (has.boot_disk.as_ref()?, wanted.boot_disk.as_ref()?);
        let differences = [
            ("image", disk.image != wanted_disk.image),
            ("boot disk", disk != wanted_disk),
            ("template, network or placement", has.launch_options != wanted.launch_options),
            ("user data or setup", has.setup_digest != wanted.setup_digest),
        ];
        differences.into_iter().find_map(|(name, differs)| differs.then_some(name))
    }
}
