//! Warnings for pool settings that a cloud provider would reject or ignore at launch time.

use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::{
    provider_type::{Location, ProviderType, SshKeys},
    section::Section,
};

/// The most labels that Navarch adds to a machine.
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

/// Warns if one of the pool's providers would reject its launch requests or ignore part of them.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for entry in &pool.providers {
        let Some(spec) = providers.iter().find(|spec| spec.name == entry.name) else { continue };
        for (key, message) in [
            ("ssh_keys", ssh_key_warning(pool, spec)),
            ("region", region_warning(pool, entry, spec)),
            ("providers", reservation_warning(entry, spec)),
            ("instance_type", market_warning(pool, entry, spec)),
            ("labels", label_warning(pool, spec)),
            ("budget", price_warning(pool, entry, spec)),
        ] {
            if let Some(message) = message {
                section.warning(key, message);
            }
        }
    }
}

/// Returns what the provider calls the pool's instance type.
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

/// Sources: "Tag restrictions" in the EC2 user guide, "Organize resources using labels" in the
/// Compute Engine documentation, and `RequestedTagEntry` in Lambda's OpenAPI document.
fn label_warning(pool: &PoolSpec, spec: &ProviderSpec) -> Option<String> {
    let (count, key_length, value_length) = match ProviderType::of(spec)? {
        // One more tag holds the machine's name.
        ProviderType::Aws => (50 - OWN_LABELS - 1, 128, 256),
        // Longer keys and values are shortened.
        ProviderType::Gcp => (64 - OWN_LABELS, usize::MAX, usize::MAX),
        ProviderType::Lambda => (usize::MAX, usize::MAX, 128),
        _ => return None,
    };
    let (name, found) = (&spec.name, pool.labels.len());
    if found > count {
        return Some(format!(
            "provider `{name}` has room for {count} labels beside Navarch's own, but the pool has \
             {found}; remove some"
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

fn price_warning(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let native = native_type(pool, entry, spec)?;
    let lacks_price = ProviderType::of(spec)?.properties().keys.contains(&"prices")
        && !spec.options.contains_key(&format!("prices.{native}"));
    (pool.budget.is_some() && lacks_price).then(|| {
        format!(
            "provider `{}` has no price for {native}, so its machines do not count towards the \
             cost budget; add {native} to the provider's `prices`",
            spec.name
        )
    })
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

#[cfg(test)]
mod tests {
    use crate::parse;

    fn warnings(provider: &str, pool: &str) -> Vec<String> {
        let text = format!(
            "providers:\n  c: {{{provider}}}\npools:\n  p: {{provider: c, instance_type: t, min_nodes: 1, max_nodes: 2{pool}}}\n"
        );
        parse(&text, "navarch.yaml").unwrap().warnings
    }

    #[test]
    fn config_warns_if_a_setting_required_by_the_cloud_provider_is_missing() {
        let table = [
            ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a]", None),
            ("type: lambda, api_key_env: K, region: eu", "", Some("without an SSH key")),
            ("type: lambda, api_key_env: K", ", ssh_keys: [a]", Some("without a region")),
            ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a, b]", Some("only `a`")),
            ("type: gcp, project: p", ", ssh_keys: [a, b]", Some("without a region")),
            ("type: gcp, project: p", ", region: us-east1", None),
            ("type: gcp, project: p, zone: us-east1-b", "", None),
            ("type: aws", ", region: us-east-1", None),
            ("type: aws", ", region: us-east-1, ssh_keys: [a, b]", Some("only `a`")),
        ];
        for (provider, pool, wanted) in table {
            let actual = warnings(provider, pool);
            assert_eq!(actual.len(), usize::from(wanted.is_some()), "{provider}{pool}: {actual:?}");
            assert!(wanted.is_none_or(|text| actual[0].contains(text)), "{actual:?}");
        }
    }

    /// Checks that a pool with one entry in `providers` gets the expected warning, and no other.
    fn check(provider: &str, entry: &str, pool: &str, expected: Option<&str>) {
        let text = format!(
            "providers:\n  c: {{region: r, {provider}}}\npools:\n  p: {{providers: [{{name: c, {entry}}}], min_nodes: 1, max_nodes: 2, {pool}}}\n"
        );
        let actual = parse(&text, "navarch.yaml").unwrap().warnings;
        assert_eq!(actual.len(), usize::from(expected.is_some()), "{text}: {actual:?}");
        assert!(expected.is_none_or(|text| actual[0].contains(text)), "{actual:?}");
    }

    #[test]
    fn config_warns_about_a_cost_budget_over_machines_without_a_price() {
        let pool = "instance_type: h100-8x, budget: {dollars_a_month: 5}";
        let priced = "type: aws, prices: {p5.48xlarge: 55}";
        check("type: aws", "", pool, Some("no price for p5.48xlarge"));
        check("type: aws", "", "instance_type: h100-8x", None);
        check(priced, "", pool, None);
        check(priced, "instance_type: h200-8x", pool, Some("no price for p5en.48xlarge"));
        check("type: gcp, prices: {h100-8x: 88}", "", pool, Some("no price for a3-highgpu-8g"));
        check("type: fake", "", pool, None);
    }

    #[test]
    fn config_warns_about_a_market_that_cannot_supply_the_machines() {
        let pool = "instance_type: b200-8x";
        check("type: aws", "market: reserved", pool, Some("launched on demand"));
        check("type: aws", "market: capacity-block", pool, Some("rejects"));
        check("type: aws", "market: reserved, reservation: cr-1", pool, None);
        check("type: aws", "", pool, None);
        check("type: gcp", "", pool, Some("does not offer a4-highgpu-8g on demand"));
        check("type: gcp", "market: spot, on_demand_base: 1", pool, Some("does not offer"));
        check("type: gcp", "market: spot", pool, None);
        check("type: gcp", "reservation: mine", pool, None);
    }

    #[test]
    fn config_warns_about_labels_that_exceed_the_limits_of_the_cloud() {
        let labels = |count: usize, length: usize| {
            let all = (0..count).map(|number| format!("k{number}: {}", "v".repeat(length)));
            format!(
                "instance_type: t, ssh_keys: [a], labels: {{{}}}",
                all.collect::<Vec<_>>().join(", ")
            )
        };
        check("type: aws", "", &labels(44, 256), None);
        check("type: aws", "", &labels(45, 1), Some("room for 44 labels"));
        check("type: gcp", "", &labels(60, 1), Some("room for 59 labels"));
        check("type: lambda", "", &labels(1, 129), Some("shorten the value of `k0`"));
    }
}
