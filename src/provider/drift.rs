//! What a pool asks a provider for, and which of its machines are something else by now.

use std::sync::Arc;

use navarch_fleet::{FleetState, Instance};
use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::kind::AnyKind;

/// The type that the pool wants there, as the file has it.
pub fn wanted_type<'a>(pool: &'a PoolSpec, entry: &'a PoolProvider) -> &'a str {
    if entry.instance_type.is_empty() { &pool.instance_type } else { &entry.instance_type }
}

/// The provider's own name of that type.
pub fn instance_type<'a>(
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    spec: &ProviderSpec,
) -> Result<&'a str, String> {
    let kind: AnyKind = spec.r#type.parse().map_err(|error| format!("{error}"))?;
    kind.instance_type(wanted_type(pool, entry)).map_err(|error| error.to_string())
}

/// What stands behind a type of machines that the provider may take back.
const SPOT: &str = ":spot";

/// The types under which the pool's machines there are known, the one that is ordered next first: what is sold out on the spot market
/// is to be had on demand. Of machines that are on demand by `on_demand_base` there are as many as `on_demand`.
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

/// Whether a type is of the spot market.
pub fn is_spot(known_type: &str) -> bool {
    known_type.ends_with(SPOT)
}

fn kind(spec: &ProviderSpec) -> Option<AnyKind> {
    spec.r#type.parse().ok()
}

/// Whether `zone` may lie in `region` of that provider.
pub fn is_zone_of(spec: &ProviderSpec, region: &str, zone: &str) -> bool {
    kind(spec).is_none_or(|kind| kind.is_zone_of(region, zone))
}

/// Whether an order there has to name a zone, and the pool names none.
pub fn lacks_zone(pool: &PoolSpec, spec: &ProviderSpec) -> bool {
    pool.zones.is_empty() && kind(spec).is_some_and(AnyKind::needs_zone)
}

/// The regions that the pool may use there, in their order.
pub fn regions<'a>(
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    spec: &'a ProviderSpec,
) -> &'a [String] {
    let default_region = if pool.region.is_empty() { &spec.region } else { &pool.region };
    if entry.regions.is_empty() { std::slice::from_ref(default_region) } else { &entry.regions }
}

/// The machines of a pool that the configuration would not order any more: of another provider, type, region or zone.
pub fn drifted<'a>(fleet: &'a FleetState, pool: &PoolSpec) -> Vec<&'a Arc<Instance>> {
    let ordered = pool.providers.iter().filter_map(|entry| {
        let spec = fleet.provider_spec(&entry.name)?;
        let types = known_types(entry, instance_type(pool, entry, spec).ok()?, 0);
        Some((&*entry.name, types, regions(pool, entry, spec)))
    });
    let ordered: Vec<_> = ordered.collect();
    // An empty name leaves the choice to the provider.
    let allows = |names: &[String], name: &str| {
        names.is_empty() || names.iter().any(|one| one.is_empty() || one == name)
    };
    let is_asked_for = |instance: &Instance| {
        let place = instance.launch_place();
        ordered.iter().any(|(provider, types, regions)| {
            place.provider.as_str() == *provider
                && types.iter().any(|one| *place.instance_type == **one)
                && allows(regions, &place.region)
                && allows(&pool.zones, &place.zone)
        })
    };
    let machines = fleet.instances_in_pool(&pool.name);
    machines.filter(|one| one.is_live() && !is_asked_for(one)).collect()
}
