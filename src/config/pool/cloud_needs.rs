//! Warnings for pool settings that a cloud provider would reject or ignore at launch time.

use navarch_fleet::{configured_price as price, launch_options, market_of};
use navarch_proto::fleet::{FleetSpec, PoolProvider, PoolSpec, ProviderSpec};

use crate::{
    provider::{
        PROVIDER,
        provider_type::{Location, ProviderType, SshKeys},
    },
    syntax::section::Section,
};

/// Maximum number of labels that Navarch adds to a machine.
const OWN_LABELS: usize = 5;

/// The Google machine types that cannot be launched on demand. Source: "Accelerator-optimized
/// machine family", Compute Engine documentation.
const NOT_ON_DEMAND: [&str; 6] = [
    "a3-highgpu-1g",
    "a3-highgpu-2g",
    "a3-highgpu-4g",
    "a3-ultragpu-8g",
    "a4-highgpu-8g",
    "a4x-highgpu-4g",
];

/// Prefixes of the instance types that have a dedicated GPU network. Sources: "Maximize network
/// bandwidth on Amazon EC2 instances with multiple network cards"; "GPU network bandwidth", Compute
/// Engine.
const WITH_FABRIC: [&str; 11] = [
    "p4d",
    "p5.48",
    "p5e",
    "p6",
    "p7",
    "a3-highgpu-8g",
    "a3-edgegpu",
    "a3-megagpu",
    "a3-ultragpu",
    "a4-",
    "a4x-",
];

/// Warns if one of the pool's providers would reject its launch requests or ignore part of them.
pub(crate) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    let mut seen = Vec::new();
    for entry in &pool.providers {
        let Some(spec) = providers.iter().find(|spec| spec.name == entry.name) else { continue };
        for (key, message) in [
            ("ssh_keys", ssh_key_warning(pool, spec)),
            ("region", region_warning(pool, entry, spec)),
            ("zones", zone_warning(pool, entry, spec)),
            ("providers", unknown_market_warning(entry, spec)),
            ("providers", reservation_warning(entry, spec)),
            ("instance_type", market_warning(pool, entry, spec)),
            ("instance_type", fabric_warning(pool, entry, spec)),
            ("labels", label_warning(pool, spec)),
            ("budget", missing_price(pool, entry, spec).map(|missing| missing.message)),
        ] {
            if let Some(message) = message.filter(|message| !seen.contains(message)) {
                seen.push(message.clone());
                section.warning(key, message);
            }
        }
    }
}

/// Returns the provider's own name for the pool's instance type.
fn native_type<'a>(
    pool: &'a PoolSpec,
    entry: &'a PoolProvider,
    spec: &ProviderSpec,
) -> Option<&'a str> {
    let name =
        if entry.instance_type.is_empty() { &pool.instance_type } else { &entry.instance_type };
    ProviderType::of(spec)?.native_instance_type(name)
}

fn reservation_warning(entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let (name, market) = (&spec.name, entry.market.as_str());
    let result = match (ProviderType::of(spec)?, market) {
        (ProviderType::Aws | ProviderType::Gcp, "reserved") => {
            "its machines are launched on demand"
        }
        (ProviderType::Aws, "capacity-block") | (ProviderType::Gcp, "reservation-bound") => {
            "the cloud rejects its launch requests"
        }
        _ => return None,
    };
    entry.reservation.is_empty().then(|| {
        format!(
            "provider `{name}` has `market: {market}` without a reservation, so {result}; set \
             `reservation`"
        )
    })
}

fn market_warning(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let native = native_type(pool, entry, spec).filter(|native| NOT_ON_DEMAND.contains(native))?;
    let is_on_demand = entry.market.is_empty() || entry.on_demand_base > 0;
    let is_gcp = ProviderType::of(spec) == Some(ProviderType::Gcp);
    (is_gcp && is_on_demand && entry.reservation.is_empty()).then(|| {
        format!(
            "provider `{}` does not offer {native} on demand; set `market` or `reservation` in its \
             entry of `providers`, without `on_demand_base`",
            spec.name
        )
    })
}

/// Returns a warning if the pool's labels exceed the cloud's limits. Sources: "Tag restrictions" in
/// the EC2 user guide, "Organize resources using labels" in the Compute Engine documentation, and
/// `RequestedTagEntry` in Lambda's OpenAPI document.
fn label_warning(pool: &PoolSpec, spec: &ProviderSpec) -> Option<String> {
    let (count, key_length, value_length) = match ProviderType::of(spec)? {
        // AWS allows 50 tags, and one of them is needed for the machine's name.
        ProviderType::Aws => (50 - OWN_LABELS - 1, 128, 256),
        // No length limit applies on Google Cloud, because Navarch truncates long labels.
        ProviderType::Gcp => (64 - OWN_LABELS, usize::MAX, usize::MAX),
        ProviderType::Lambda => (usize::MAX, usize::MAX, 128),
        _ => return None,
    };
    let (name, found) = (&spec.name, pool.labels.len());
    if found > count {
        return Some(format!(
            "provider `{name}` allows {count} labels in addition to Navarch's own, but the pool \
             has {found}; remove some"
        ));
    }
    pool.labels.iter().find_map(|(key, value)| {
        let mut parts = [("key", key, key_length), ("value", value, value_length)].into_iter();
        let (part, _, limit) = parts.find(|(_, text, limit)| text.chars().count() > *limit)?;
        Some(format!(
            "provider `{name}` rejects a label {part} of more than {limit} characters; shorten \
             the {part} of `{key}`"
        ))
    })
}

fn fabric_warning(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let (native, name) = (native_type(pool, entry, spec)?, &spec.name);
    let options = launch_options(pool, entry, spec);
    let (template, cards, on, off) = match ProviderType::of(spec)? {
        ProviderType::Aws => ("launch_template", "efa", "efa: true", "efa: false"),
        ProviderType::Gcp => ("instance_template", "extra_nics", "extra_nics", "extra_nics: []"),
        _ => return None,
    };
    if options.contains_key(template) {
        return None;
    }
    let has_subnets = spec.options.keys().any(|key| key.starts_with("subnets."));
    if options.get("efa").is_some_and(|efa| efa == "true") && !has_subnets {
        return Some(format!(
            "provider `{name}` has no `subnets`, but each EFA card needs a subnet; add one for \
             each zone"
        ));
    }
    let has_fabric = WITH_FABRIC.iter().any(|prefix| native.starts_with(prefix));
    (has_fabric && !options.contains_key(cards)).then(|| {
        format!(
            "provider `{name}` launches {native} without its fast GPU network (fabric), so jobs \
             that span machines are slow; set `{on}` or `{template}`, or set `{off}` if no job \
             spans machines"
        )
    })
}

/// Machines of a pool with a cost budget that lack their own price.
struct MissingPrice {
    /// Whether they count at the on-demand price, instead of not at all.
    has_upper_bound: bool,
    message: String,
}

/// Returns a message for each missing price that would keep a pool's `then: hold` from stopping its
/// growth. Loading accepts such a configuration, so that a replica can start with it.
pub fn unenforceable_budget(fleet: &FleetSpec, pool: &PoolSpec) -> Vec<String> {
    let entries =
        pool.providers.iter().filter(|_| pool.budget.as_ref().is_some_and(|one| one.hold));
    let mut messages = Vec::new();
    for entry in entries {
        let provider = fleet.providers.iter().find(|spec| spec.name == entry.name);
        let missing = provider.and_then(|spec| missing_price(pool, entry, spec));
        let Some(missing) = missing.filter(|missing| !missing.has_upper_bound) else { continue };
        let (name, why) = (&pool.name, missing.message);
        messages.push(format!("pools.{name}.budget: `then: hold` needs a price, but {why}"));
    }
    messages.dedup();
    messages
}

fn missing_price(
    pool: &PoolSpec,
    entry: &PoolProvider,
    spec: &ProviderSpec,
) -> Option<MissingPrice> {
    let (native, name) = (native_type(pool, entry, spec)?, &spec.name);
    pool.budget.as_ref()?;
    let (what, remedy) = match ProviderType::of(spec)? {
        ProviderType::Static => {
            let mut hosts = spec.hosts.iter().filter(|host| host.instance_type == native);
            let host = hosts.find(|host| host.price_per_hour <= 0.0)?;
            (format!("host {}", host.address), "set `price_per_hour` for every host".to_owned())
        }
        ProviderType::Docker => (native.to_owned(), "remove the cost budget".to_owned()),
        kind if !PROVIDER.ignores(kind.name(), "prices") => {
            let own = market_of(&entry.market, &entry.reservation);
            let mut markets = [own].into_iter().chain((entry.on_demand_base > 0).then_some(""));
            match markets.find(|market| price(spec, native, market).is_none())? {
                "" => (native.to_owned(), format!("add {native} to the provider's `prices`")),
                market => (
                    format!("{native} on the {market} market"),
                    format!("add `{native}: {{{market}: PRICE}}` to the provider's `prices`"),
                ),
            }
        }
        _ => return None,
    };
    let has_upper_bound = price(spec, native, "").is_some();
    let effect = match has_upper_bound {
        true => "count towards the cost budget at the on-demand price, as an upper bound",
        false => "do not count towards the cost budget",
    };
    let message =
        format!("provider `{name}` has no price for {what}, so its machines {effect}; {remedy}");
    Some(MissingPrice { has_upper_bound, message })
}

fn ssh_key_warning(pool: &PoolSpec, spec: &ProviderSpec) -> Option<String> {
    let name = &spec.name;
    let names = || pool.ssh_keys.iter().filter(|key| !key.contains(':'));
    match (ProviderType::of(spec)?.properties().ssh_keys, names().count()) {
        (SshKeys::ExactlyOne, 0) => Some(format!(
            "provider `{name}` rejects launch requests without an SSH key; specify the name of a \
             key in the account"
        )),
        (SshKeys::ExactlyOne | SshKeys::AtMostOne, 2..) => {
            let first = names().next()?;
            Some(format!(
                "provider `{name}` supports only one SSH key: its machines get only `{first}`"
            ))
        }
        _ => None,
    }
}

fn region_warning(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let has_region =
        !(pool.region.is_empty() && entry.regions.is_empty() && spec.region.is_empty());
    let has_zone = !(pool.zones.is_empty() && spec.zone.is_empty());
    let lacks = match ProviderType::of(spec)?.properties().location {
        Location::Region => !has_region,
        Location::Zone => !has_region && !has_zone,
        Location::Optional => false,
    };
    let name = &spec.name;
    lacks.then(|| {
        format!(
            "provider `{name}` rejects launch requests without a region; set a region here or in \
             the configuration of `{name}`"
        )
    })
}

fn unknown_market_warning(entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let (name, market) = (&spec.name, entry.market.as_str());
    let markets: &[&str] = match ProviderType::of(spec)? {
        ProviderType::Aws => &["on-demand", "spot", "reserved", "capacity-block"],
        ProviderType::Gcp => &["on-demand", "spot", "reserved", "reservation-bound", "flex"],
        _ => return None,
    };
    if !market.is_empty() && !markets.contains(&market) {
        let markets = markets.join(", ");
        return Some(format!("provider `{name}` has no market `{market}`; use one of {markets}"));
    }
    (["spot", "flex"].contains(&market) && !entry.reservation.is_empty()).then(|| {
        format!(
            "provider `{name}`: {market} machines cannot use a reservation; give the reservation \
             its own item in `providers`"
        )
    })
}

fn zone_warning(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let (kind, name) = (ProviderType::of(spec).filter(|_| !pool.zones.is_empty())?, &spec.name);
    let default = if pool.region.is_empty() { &spec.region } else { &pool.region };
    let regions =
        if entry.regions.is_empty() { std::slice::from_ref(default) } else { &entry.regions };
    let is_usable = |zone: &&String| regions.iter().any(|region| kind.is_zone_of(region, zone));
    let mut zones = pool.zones.iter().filter(is_usable).peekable();
    if zones.peek().is_none() {
        return Some(format!(
            "provider `{name}` launches in {}, which has none of the pool's zones; correct \
             `zones` or the region",
            regions.join(", ")
        ));
    }
    let needs_subnet = spec.options.keys().any(|key| key.starts_with("subnets."))
        && !launch_options(pool, entry, spec).contains_key("launch_template");
    let zone = zones
        .find(|zone| needs_subnet && !spec.options.contains_key(&format!("subnets.{zone}")))?;
    Some(format!("provider `{name}` has no subnet for zone {zone}; add one to its `subnets`"))
}

#[cfg(test)]
#[path = "cloud_needs_test.rs"]
mod tests;
