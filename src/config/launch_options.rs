//! The configuration keys for a machine's template, network and placement. They can be set on a
//! provider, on a pool, or on an entry of a pool's `providers` list.

use std::collections::BTreeMap;

use navarch_fleet::{LAUNCH_OPTIONS, launch_options};
use navarch_proto::fleet::{PoolProvider, PoolSpec, ProviderSpec};

use super::{
    cloud_options, document::Value, format_millis, leaves::Leaves, provider_type::ProviderType,
    section::Section, values::Zero,
};

pub(super) const TEMPLATE_KEYS: [&str; 3] = ["id", "name", "version"];
pub(super) const NIC_KEYS: [&str; 3] = ["subnetwork", "network", "type"];

/// The allowed range of `max_run_duration`. Google allows flex-start machines to run for seven days
/// ("About Flex-start VMs"). Navarch starts draining a node 65 minutes before its run ends, so a
/// very short run would do no work.
const RUN_DURATION_MS: std::ops::RangeInclusive<u64> = 2 * 3_600_000..=7 * 86_400_000;

/// The launch options that request a network which is limited to one zone.
const WITHIN_ONE_ZONE: [&str; 4] = ["efa", "placement_group", "extra_nics", "placement_policy"];

/// Reads the launch options of a pool, or of one entry in the pool's `providers` list.
pub(super) fn read(section: &Section<'_>) -> BTreeMap<String, String> {
    cloud_options::read(section, &LAUNCH_OPTIONS)
}

/// Reads a launch template, as a text or as a block, into the form `ID_OR_NAME[:VERSION]`.
pub(super) fn template(section: &Section<'_>, key: &str) -> Option<String> {
    let text = match section.entry(key)?.node.value {
        Value::Map(_) => {
            let block = section.section(key, &TEMPLATE_KEYS)?;
            if block.has("id") == block.has("name") {
                section.problem(key, "set either `id` or `name`");
            }
            let parts = [block.text("id").or_else(|| block.text("name")), block.text("version")];
            parts.into_iter().flatten().collect::<Vec<_>>().join(":")
        }
        _ => section.text(key)?,
    };
    if let Some((_, version)) = text.split_once(':')
        && !["$Latest", "$Default"].contains(&version)
        && !version.parse().is_ok_and(|number: u64| number > 0)
    {
        let message = format!(
            "`{version}` is not a version of a launch template; use a number, $Latest or $Default"
        );
        section.problem(key, message);
    }
    Some(text)
}

/// Reads a list of network cards into the form `TYPE SUBNETWORK[ NETWORK],...`, or `none`.
pub(super) fn nics(section: &Section<'_>, key: &str) -> String {
    let card = |card: Section<'_>| {
        let kind = card.choice("type", &["gvnic", "mrdma"]).unwrap_or_else(|| "gvnic".to_owned());
        let subnetwork = card.required_text("subnetwork", "rdma-0");
        let names = [("subnetwork", subnetwork), ("network", card.text("network"))];
        let names = names.into_iter().filter_map(|(key, name)| {
            let name = name?;
            if name.contains(|one: char| one == ',' || one.is_whitespace()) {
                card.problem(key, format!("`{name}`: write one name, without spaces or commas"));
            }
            Some(name)
        });
        [kind].into_iter().chain(names).collect::<Vec<_>>().join(" ")
    };
    let cards: Vec<_> = section.sections(key, &NIC_KEYS).into_iter().map(card).collect();
    if cards.is_empty() { "none".to_owned() } else { cards.join(",") }
}

pub(super) fn run_duration(section: &Section<'_>, key: &str) -> Option<String> {
    let duration_ms = section.duration_ms(key, Zero::Refused)?;
    if !RUN_DURATION_MS.contains(&duration_ms) {
        let message = format!(
            "{} is outside the allowed run duration of 2h to 168h; Google allows at most seven \
             days, and a node drains for the last 65 minutes of its run",
            format_millis(duration_ms)
        );
        section.problem(key, message);
    }
    Some(duration_ms.to_string())
}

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
pub(super) fn single_zone(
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

/// Rejects launch options that the pool's providers do not support or would ignore.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for (entry, spec) in entries(pool, providers) {
        let Some(kind) = ProviderType::of(spec) else { continue };
        let keys = pool.launch_options.keys().chain(entry.launch_options.keys());
        for key in keys.filter(|key| !kind.supports(key)) {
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
pub(super) fn unsupported(entry: &PoolProvider, kind: ProviderType, key: &str) -> String {
    format!(
        "provider `{}` of type {} does not support `{key}`; remove the key, or move it to the \
         items of `providers` that support it",
        entry.name,
        kind.name()
    )
}

/// Adds a pool's launch options to a configuration diff.
pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, pool: &PoolSpec) {
    let entries = pool.providers.iter().enumerate();
    let entries = entries.map(|(at, one)| (format!("{path}.providers[{at}]"), &one.launch_options));
    for (path, options) in entries.chain([(path.to_owned(), &pool.launch_options)]) {
        for (key, value) in options {
            let duration = value.parse().ok().filter(|_| key == "max_run_duration");
            leaves.put(format!("{path}.{key}"), duration.map_or(value.clone(), format_millis));
        }
    }
    leaves.put(format!("{path}.single_zone"), if pool.single_zone { "true" } else { "" });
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
