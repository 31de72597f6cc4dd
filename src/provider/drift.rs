//! Derives a pool's launch parameters and finds machines that no longer match them.

use std::sync::Arc;

use navarch_config::ProviderType;
use navarch_fleet::{FleetState, Instance};
use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::kind::{native_name, type_of};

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
    native_name(kind, wanted_type(pool, entry)).map_err(|error| error.to_string())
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

/// Returns the pool's live instances whose provider, type, region or zone no longer matches the
/// configuration.
pub fn drifted<'a>(fleet: &'a FleetState, pool: &PoolSpec) -> Vec<&'a Arc<Instance>> {
    let ordered = pool.providers.iter().filter_map(|entry| {
        let spec = fleet.provider_spec(&entry.name)?;
        let types = known_types(entry, instance_type(pool, entry, spec).ok()?, 0);
        Some((&*entry.name, types, regions(pool, entry, spec)))
    });
    let ordered: Vec<_> = ordered.collect();
    // An empty name lets the provider choose, so it matches any location.
    let allows = |names: &[String], name: &str| {
        names.is_empty() || names.iter().any(|one| one.is_empty() || one == name)
    };
    let matches_config = |instance: &Instance| {
        let location = instance.launch_place();
        ordered.iter().any(|(provider, types, regions)| {
            location.provider.as_str() == *provider
                && types.iter().any(|one| *location.instance_type == **one)
                && allows(regions, &location.region)
                && allows(&pool.zones, &location.zone)
        })
    };
    let machines = fleet.instances_in_pool(&pool.name);
    machines.filter(|one| one.is_live() && !matches_config(one)).collect()
}
