//! A pool's `active_checks`, `topology` and `spares`.

use navarch_proto::{
    api::{ActiveCheck, SweepTrigger},
    fleet::{PoolSpec, PoolTopology},
};

use super::{
    document::Value, duration::format_millis, leaves::Leaves, providers::check_name,
    section::Section, values::Zero,
};

pub(super) const CHECK_KEYS: [&str; 6] =
    ["diagnostic", "nodes", "timeout", "when", "min_busbw", "port"];
pub(super) const TOPOLOGY_KEYS: [&str; 3] = ["from_provider", "node_labels", "label_prefix"];
pub(super) const SPARES_KEYS: [&str; 2] = ["count", "per"];

pub(super) const TRIGGERS: [(&str, SweepTrigger); 4] = [
    ("launch", SweepTrigger::Launch),
    ("repair", SweepTrigger::Repair),
    ("suspicion", SweepTrigger::Suspicion),
    ("weekly", SweepTrigger::Weekly),
];
const MAX_CHECKS: usize = 8;
const MAX_SPARES: u32 = 1_000_000;
const DEFAULT_TIMEOUT_MS: u64 = 300_000;
const MAX_TIMEOUT_MS: u64 = 6 * 3_600_000;
/// The default of PyTorch's `MASTER_PORT`.
const DEFAULT_PORT: u32 = 29_500;
const DEFAULT_PREFIX: &str = "navarch.dev/";
pub(super) const GIGABYTE: f64 = 1e9;

/// Reads a pool's `active_checks`, `topology` and `spares` settings.
pub(super) fn read(section: &Section<'_>, pool: &mut PoolSpec) {
    (pool.spares, pool.spares_per_nvlink_domain) = read_spares(section);
    pool.topology = section.section("topology", &TOPOLOGY_KEYS).map(|block| read_topology(&block));
    pool.topology.take_if(|topology| *topology == PoolTopology::default());
    let Some(block) = section.free_section("active_checks") else { return };
    if block.entries().count() > MAX_CHECKS {
        section.problem("active_checks", format!("has too many checks; the limit is {MAX_CHECKS}"));
    }
    for entry in block.entries() {
        let (path, span) = (block.key(&entry.key), entry.key_span.clone());
        if let Err(message) = check_name(&entry.key) {
            block.report.problem(&path, span.clone(), message);
        }
        let check = Section::open(block.report, path, span, &entry.node, &CHECK_KEYS);
        pool.active_checks.extend(check.map(|check| read_check(&check, &entry.key)));
    }
    pool.active_checks.sort_by(|left, right| left.name.cmp(&right.name));
}

fn read_spares(section: &Section<'_>) -> (u32, bool) {
    let is_block =
        section.entry("spares").is_some_and(|one| matches!(one.node.value, Value::Map(_)));
    let Some(block) = is_block.then(|| section.section("spares", &SPARES_KEYS)).flatten() else {
        return (section.whole("spares", 0..=MAX_SPARES).unwrap_or(0), false);
    };
    if !block.has("count") {
        block.missing("count", "2");
    }
    let count = block.whole("count", 0..=MAX_SPARES).unwrap_or(0);
    let per = block.choice("per", &["pool", "nvlink-domain"]);
    (count, count > 0 && per.is_some_and(|per| per == "nvlink-domain"))
}

fn read_topology(block: &Section<'_>) -> PoolTopology {
    let sets_labels = block.flag("node_labels").unwrap_or(false);
    let prefix = block.text("label_prefix").unwrap_or_else(|| DEFAULT_PREFIX.to_owned());
    // The prefix must be valid in a Kubernetes label. Source: "Syntax and character set" in the
    // Kubernetes documentation of labels.
    let is_part = |part: &str| {
        let is_plain = |one: char| one.is_ascii_lowercase() || one.is_ascii_digit() || one == '-';
        !part.is_empty() && part.chars().all(is_plain) && part.trim_matches('-') == part
    };
    if !prefix
        .strip_suffix('/')
        .is_some_and(|name| name.len() <= 253 && name.split('.').all(is_part))
    {
        let message =
            format!("`{prefix}` is not a DNS name that ends in `/`, such as `{DEFAULT_PREFIX}`");
        block.problem("label_prefix", message);
    } else if block.has("label_prefix") && !sets_labels {
        block.warning("label_prefix", "has no effect without `node_labels: true`");
    }
    PoolTopology {
        ignores_provider: !block.flag("from_provider").unwrap_or(true),
        label_prefix: if sets_labels { prefix } else { String::new() },
    }
}

fn read_check(check: &Section<'_>, name: &str) -> ActiveCheck {
    let diagnostic = check.text("diagnostic").unwrap_or_else(|| name.to_owned());
    if navarch_fleet::RepairAction::named(&diagnostic).is_some() {
        check.problem(
            "diagnostic",
            format!("`{diagnostic}` is a repair action; specify a diagnostic program instead"),
        );
    } else if let Err(message) = check_name(&diagnostic) {
        check.problem("diagnostic", message);
    }
    let timeout_ms = check.duration_ms("timeout", Zero::Refused).unwrap_or(DEFAULT_TIMEOUT_MS);
    if timeout_ms > MAX_TIMEOUT_MS {
        check.problem(
            "timeout",
            format!("a timeout of {} is too long; the limit is 6h", format_millis(timeout_ms)),
        );
    }
    let mut when = Vec::new();
    for word in check.texts("when").unwrap_or_default() {
        match TRIGGERS.iter().find(|(name, _)| *name == word) {
            Some((_, trigger)) => when.push(i32::from(*trigger)),
            None => check.problem(
                "when",
                format!(
                    "the check trigger `{word}` is not one of launch, repair, suspicion and weekly"
                ),
            ),
        }
    }
    when.sort_unstable();
    when.dedup();
    #[expect(clippy::cast_possible_truncation, reason = "the range fits")]
    let minimum = (check.number("min_busbw", 0.0..=1e6).unwrap_or(0.0) * GIGABYTE).round() as u64;
    ActiveCheck {
        name: name.to_owned(),
        diagnostic,
        nodes: check.whole("nodes", 1..=2).unwrap_or(2),
        timeout_ms,
        when,
        min_bytes_per_second: minimum,
        port: check.whole("port", 1..=65_535).unwrap_or(DEFAULT_PORT),
    }
}

/// Adds a pool's `active_checks`, `topology` and `spares.per` settings to a configuration diff.
pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, pool: &PoolSpec) {
    let per = if pool.spares_per_nvlink_domain { "nvlink-domain" } else { "" };
    leaves.put(format!("{path}.spares.per"), per);
    if let Some(PoolTopology { ignores_provider, label_prefix }) = &pool.topology {
        leaves.put(
            format!("{path}.topology.from_provider"),
            if *ignores_provider { "false" } else { "" },
        );
        leaves.put(format!("{path}.topology.label_prefix"), label_prefix);
    }
    for check in &pool.active_checks {
        let when = TRIGGERS.iter().filter(|(_, one)| check.when().any(|own| own == *one));
        let minimum = Some(check.min_bytes_per_second as f64 / GIGABYTE).filter(|rate| *rate > 0.0);
        let values = [
            check.diagnostic.clone(),
            check.nodes.to_string(),
            format_millis(check.timeout_ms),
            when.map(|(name, _)| *name).collect::<Vec<_>>().join(", "),
            minimum.map(|rate| rate.to_string()).unwrap_or_default(),
            check.port.to_string(),
        ];
        for (key, value) in CHECK_KEYS.iter().zip(values) {
            leaves.put(format!("{path}.active_checks.{}.{key}", check.name), value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pool(keys: &str) -> Result<PoolSpec, String> {
        let pool = format!("{{provider: c, instance_type: h100-8x, max_nodes: 9, {keys}}}");
        let text = format!("providers: {{c: {{type: fake}}}}\npools: {{a: {pool}}}\n");
        let config = crate::parse(&text, "fleet.yaml").map_err(|error| error.to_string())?;
        Ok(config.fleet.pools[0].clone())
    }

    #[test]
    fn active_check_spare_node_and_topology_settings_are_parsed_with_defaults() {
        let keys = "active_checks: {b: {when: [weekly, launch], min_busbw: 0.5}, a: }, \
                    spares: {count: 2, per: nvlink-domain}, topology: {node_labels: true}";
        let read = pool(keys).unwrap();
        let [plain, tuned] = &read.active_checks[..] else { panic!("{read:?}") };
        assert_eq!(
            (&*plain.diagnostic, plain.nodes, plain.port, plain.when.len()),
            ("a", 2, 29_500, 0)
        );
        assert_eq!(tuned.when().collect::<Vec<_>>(), [SweepTrigger::Launch, SweepTrigger::Weekly]);
        assert_eq!(tuned.min_bytes_per_second, 500_000_000);
        assert_eq!((read.spares, read.spares_per_nvlink_domain), (2, true));
        assert_eq!(read.topology.unwrap().label_prefix, "navarch.dev/");
        // A file that sets a key to its default must stay compatible with older replicas, so it
        // must not require a higher feature level.
        let plain = pool("spares: {count: 1}, topology: {from_provider: true}").unwrap();
        assert_eq!(plain, pool("spares: 1").unwrap());
    }

    #[test]
    fn invalid_active_check_spare_node_and_topology_settings_get_descriptive_errors() {
        for (keys, expected) in [
            ("active_checks: {a: {when: [daily]}}", "`daily` is not one of launch"),
            ("active_checks: {reboot: {}}", "`reboot` is a repair"),
            ("active_checks: {a: {timeout: 7h}}", "the limit is 6h"),
            ("active_checks: {a: {nodes: 3}}", "nodes"),
            ("spares: {per: nvlink-domain}", "count"),
            ("spares: {count: 1, per: rack}", "nvlink-domain"),
            ("topology: {node_labels: true, label_prefix: Example}", "ends in `/`"),
        ] {
            let error = pool(keys).unwrap_err();
            assert!(error.contains(expected), "{keys}: {error}");
        }
    }
}
