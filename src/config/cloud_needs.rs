//! Warnings for pool settings that a cloud provider would reject at launch time.

use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::{
    provider_type::{Location, ProviderType, SshKeys},
    section::Section,
};

/// Warns if one of the pool's providers would reject its launch requests or ignore part of them.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for entry in &pool.providers {
        let Some(spec) = providers.iter().find(|spec| spec.name == entry.name) else { continue };
        if let Some(message) = ssh_key_warning(pool, spec) {
            section.warning("ssh_keys", message);
        }
        if let Some(message) = region_warning(pool, entry, spec) {
            section.warning("region", message);
        }
    }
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
}
