//! Checks a pool's machine options against its providers.

use navarch_fleet::launch_options;
use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use crate::{
    provider::{PROVIDER, machine_options::BOOT_DISK, provider_type::ProviderType},
    syntax::section::Section,
};

/// The launch options that request a network which is limited to one zone.
const WITHIN_ONE_ZONE: [&str; 4] = ["efa", "placement_group", "extra_nics", "placement_policy"];
/// Returns each entry of the pool's `providers` list with that provider's specification.
fn entries<'a>(
    pool: &'a PoolSpec,
    providers: &'a [ProviderSpec],
) -> impl Iterator<Item = (&'a PoolProvider, &'a ProviderSpec)> {
    let with_provider = |entry: &'a PoolProvider| {
        Some((entry, providers.iter().find(|spec| spec.name == entry.name)?))
    };
    pool.providers.iter().filter_map(with_provider)
}

/// Reads `single_zone`. It defaults to true if the pool requests a network that cannot span zones,
/// such as EFA.
pub(crate) fn single_zone(
    section: &Section<'_>,
    pool: &PoolSpec,
    providers: &[ProviderSpec],
) -> bool {
    let is_on = |(key, value): (String, String)| {
        WITHIN_ONE_ZONE.contains(&key.as_str()) && !["false", "none"].contains(&value.as_str())
    };
    let mut options =
        entries(pool, providers).flat_map(|(entry, spec)| launch_options(pool, entry, spec));
    section.flag("single_zone").unwrap_or_else(|| options.any(is_on))
}

/// Rejects machine options that the pool's providers do not support or would ignore.
pub(crate) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for (entry, spec) in entries(pool, providers) {
        let Some(kind) = ProviderType::of(spec) else { continue };
        // These types receive every key in the launch request.
        if matches!(kind, ProviderType::Fake | ProviderType::Http | ProviderType::Custom) {
            continue;
        }
        let mut keys = Vec::new();
        for disk in [&pool.boot_disk, &entry.boot_disk].into_iter().flatten() {
            keys.extend(BOOT_DISK.write(disk).entries_mut().drain(..).map(|(key, _)| key));
        }
        keys.extend(pool.launch_options.keys().chain(entry.launch_options.keys()).cloned());
        for key in keys.iter().filter(|key| PROVIDER.ignores(kind.name(), key)) {
            let at = if section.has(key) { key } else { "providers" };
            section.problem(at, unsupported(entry, kind, key));
        }
    }
    let own = pool.providers.iter().filter(|entry| entry.market != "flex");
    let has_no_effect = own.clone().any(|one| one.launch_options.contains_key("max_run_duration"))
        || (section.has("max_run_duration") && own.count() == pool.providers.len());
    if has_no_effect {
        let at = if section.has("max_run_duration") { "max_run_duration" } else { "providers" };
        section.problem(at, "`max_run_duration` applies only to `market: flex`; remove it");
    }
}

/// Returns the message for a key of a pool that one of its providers does not support.
fn unsupported(entry: &PoolProvider, kind: ProviderType, key: &str) -> String {
    format!(
        "provider `{}` of type {} does not support `{key}`; remove the key, or move it to the \
         items of `providers` that support it",
        entry.name,
        kind.name()
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{mistakes_test::refusal, parse};

    fn file(keys: &str) -> String {
        format!(
            "providers: {{a: {{type: aws, region: r}}, g: {{type: gcp, region: r}}}}\n\
             pools: {{p: {{instance_type: t, max_nodes: 4, {keys}}}}}"
        )
    }

    fn pool(keys: &str) -> PoolSpec {
        parse(&file(keys), "f.yaml").unwrap().fleet.pools.remove(0)
    }

    #[test]
    fn launch_template_is_parsed_from_a_string_or_a_map() {
        for (given, stored) in [
            ("lt-0abc", "lt-0abc"),
            ("'train:$Latest'", "train:$Latest"),
            ("{id: lt-0abc, version: 3}", "lt-0abc:3"),
            ("{name: train}", "train"),
        ] {
            let pool = pool(&format!("provider: a, launch_template: {given}"));
            assert_eq!(pool.launch_options["launch_template"], stored);
        }
    }

    #[test]
    fn pool_with_efa_or_rdma_networking_defaults_to_a_single_zone() {
        for (keys, expected) in [
            ("provider: a", false),
            ("provider: a, efa: false", false),
            ("provider: a, single_zone: true", true),
            ("providers: [{name: a, efa: true}]", true),
            ("provider: a, placement_group: pg, single_zone: false", false),
            ("provider: g, extra_nics: []", false),
            ("provider: g, extra_nics: [{subnetwork: s, type: mrdma}]", true),
        ] {
            assert_eq!(pool(keys).single_zone, expected, "{keys}");
        }
    }

    #[test]
    fn pool_can_list_the_same_provider_once_per_capacity_reservation() {
        let entry = |id: &str| format!("{{name: a, market: reserved, reservation: {id}}}");
        let keys = |second| format!("providers: [{}, {}]", entry("cr-1"), entry(second));
        assert_eq!(pool(&keys("cr-2")).providers.len(), 2);
        assert!(refusal(&file(&keys("cr-1"))).contains("listed twice"));
    }

    #[test]
    fn invalid_launch_options_are_rejected() {
        for (keys, expected) in [
            ("provider: a, launch_template: 'train:new'", "`new` is not a version"),
            ("provider: a, launch_template: {version: 1}", "either `id` or `name`"),
            ("provider: g, efa: true", "gcp does not support `efa`"),
            ("providers: [{name: a, tags: [x]}]", "aws does not support `tags`"),
            ("provider: g, extra_nics: [{type: mrdma}]", "subnetwork"),
            ("provider: g, extra_nics: [{subnetwork: 'a, b'}]", "write one name"),
            (
                "providers: [{name: g, market: flex, max_run_duration: 1h}]",
                "outside the allowed run duration of 2h to 168h",
            ),
            ("provider: g, max_run_duration: 8h", "only to `market: flex`"),
        ] {
            let text = refusal(&file(keys));
            assert!(text.contains(expected), "{keys}: {text}");
        }
    }
}
