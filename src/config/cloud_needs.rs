//! What a cloud takes of a pool, told before an order is refused.

use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::section::Section;

/// Warns of a pool whose orders one of its clouds would refuse, or take only in part.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for entry in &pool.providers {
        let Some(spec) = providers.iter().find(|spec| spec.name == entry.name) else { continue };
        if let Some(message) = of_keys(pool, spec) {
            section.warning("ssh_keys", message);
        }
        if let Some(message) = of_place(pool, entry, spec) {
            section.warning("region", message);
        }
    }
}

fn of_keys(pool: &PoolSpec, spec: &ProviderSpec) -> Option<String> {
    let name = &spec.name;
    let names = || pool.ssh_keys.iter().filter(|key| !key.contains(':'));
    match (spec.r#type.as_str(), names().count()) {
        ("lambda", 0) => Some(format!(
            "`{name}` refuses orders without an SSH key; give the name of one that the account has"
        )),
        ("lambda" | "aws", 2..) => {
            let first = names().next()?;
            Some(format!("`{name}` takes one SSH key: its machines get `{first}` alone"))
        }
        _ => None,
    }
}

fn of_place(pool: &PoolSpec, entry: &PoolProvider, spec: &ProviderSpec) -> Option<String> {
    let has_region =
        !(pool.region.is_empty() && entry.regions.is_empty() && spec.region.is_empty());
    let has_zone = !(pool.zones.is_empty() && spec.zone.is_empty());
    let lacks = match spec.r#type.as_str() {
        "lambda" => !has_region,
        "gcp" => !has_region && !has_zone,
        _ => false,
    };
    let name = &spec.name;
    lacks.then(|| format!("`{name}` refuses orders without a region; set one here or for `{name}`"))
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

    /// Without it a pool would be valid, and the cloud would refuse each of its orders.
    #[test]
    fn what_a_cloud_refuses_is_told_before() {
        let table = [
            ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a]", None),
            ("type: lambda, api_key_env: K, region: eu", "", Some("without an SSH key")),
            ("type: lambda, api_key_env: K", ", ssh_keys: [a]", Some("without a region")),
            ("type: lambda, api_key_env: K, region: eu", ", ssh_keys: [a, b]", Some("`a` alone")),
            ("type: gcp, project: p", ", ssh_keys: [a, b]", Some("without a region")),
            ("type: gcp, project: p", ", region: us-east1", None),
            ("type: gcp, project: p, zone: us-east1-b", "", None),
            ("type: aws", ", region: us-east-1", None),
            ("type: aws", ", region: us-east-1, ssh_keys: [a, b]", Some("`a` alone")),
        ];
        for (provider, pool, wanted) in table {
            let seen = warnings(provider, pool);
            assert_eq!(seen.len(), usize::from(wanted.is_some()), "{provider}{pool}: {seen:?}");
            assert!(wanted.is_none_or(|text| seen[0].contains(text)), "{seen:?}");
        }
    }
}
