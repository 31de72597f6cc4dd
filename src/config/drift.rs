//! The pool settings for the boot disk and for replacing machines that differ from the
//! configuration.

use navarch_proto::fleet::{BootDisk, DriftPolicy, PoolSpec, ProviderSpec};

use super::{cloud_options::SIZES, leaves::Leaves, provider_type::ProviderType, section::Section};

pub(super) const KEYS: [&str; 3] = ["action", "max_unavailable", "max_surge"];

/// A number of nodes, or a percentage of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Amount {
    /// An absolute number of nodes.
    Nodes(u32),
    /// A percentage from 0 to 100.
    Percent(u32),
}

impl Amount {
    /// Parses a value such as `4` or `10%`. Returns `None` for an empty string.
    ///
    /// # Errors
    ///
    /// Returns an error message that quotes the input and lists the valid forms.
    pub fn parse(text: &str) -> Result<Option<Self>, String> {
        let amount = match text.trim().strip_suffix('%') {
            _ if text.is_empty() => return Ok(None),
            Some(number) => number.trim().parse().ok().filter(|n| *n <= 100).map(Self::Percent),
            None => text.trim().parse().ok().map(Self::Nodes),
        };
        amount.map(Some).ok_or_else(|| {
            format!("`{text}` is neither a whole number such as 4 nor a percentage from 0% to 100%")
        })
    }

    /// Like [`Self::parse`], for the number of nodes that may be out of service.
    ///
    /// # Errors
    ///
    /// Fails if the value is malformed or zero.
    pub fn parse_unavailable(text: &str) -> Result<Option<Self>, String> {
        match Self::parse(text)? {
            Some(Self::Nodes(0) | Self::Percent(0)) => Err(format!(
                "`{text}` would prevent any node from draining; use at least 1 (to keep the pool's \
                 capacity during a replacement rollout, also set `max_surge` or --max-surge)"
            )),
            amount => Ok(amount),
        }
    }

    /// Returns the number of nodes. A percentage is rounded down, but not to zero.
    pub fn of(self, nodes: usize) -> u32 {
        match self {
            Self::Nodes(number) => number,
            Self::Percent(percent) => {
                let part = u32::try_from(nodes * percent as usize / 100).unwrap_or(u32::MAX);
                part.max(percent.min(1))
            }
        }
    }
}

/// Reads a pool's `drift` block.
pub(super) fn read(pool: &Section<'_>) -> Option<DriftPolicy> {
    let block = pool.section("drift", &KEYS)?;
    if !block.has("action") {
        block.missing("action", "replace");
    }
    let amount = |key, parse: fn(&str) -> Result<Option<Amount>, String>| {
        let text = block.text(key).unwrap_or_default();
        if let Err(message) = parse(&text) {
            block.problem(key, message);
        }
        text
    };
    let policy = DriftPolicy {
        max_unavailable: amount("max_unavailable", Amount::parse_unavailable),
        max_surge: amount("max_surge", Amount::parse),
    };
    (block.choice("action", &["replace", "none"])? == "replace").then_some(policy)
}

/// Reads `image`, `disk_gb` and `disk_type` of a pool, or of one entry in the pool's `providers`
/// list.
pub(super) fn read_boot_disk(section: &Section<'_>) -> Option<BootDisk> {
    let disk = BootDisk {
        image: section.text("image").unwrap_or_default(),
        size_gb: section.whole("disk_gb", SIZES).unwrap_or(0),
        r#type: section.text("disk_type").unwrap_or_default(),
    };
    (disk != BootDisk::default()).then_some(disk)
}

/// Returns the keys of a boot disk that are set, with their values.
fn values(disk: &BootDisk) -> impl Iterator<Item = (&'static str, String)> {
    let size = if disk.size_gb == 0 { String::new() } else { disk.size_gb.to_string() };
    let all =
        [("image", disk.image.clone()), ("disk_gb", size), ("disk_type", disk.r#type.clone())];
    all.into_iter().filter(|(_, value)| !value.is_empty())
}

/// Rejects boot disk settings that a provider would ignore, and a `max_surge` for which `max_nodes`
/// never leaves room.
pub(super) fn check(section: &Section<'_>, pool: &PoolSpec, providers: &[ProviderSpec]) {
    for entry in &pool.providers {
        let spec = providers.iter().find(|spec| spec.name == entry.name);
        let Some(kind) = spec.and_then(ProviderType::of) else { continue };
        let keys = [&pool.boot_disk, &entry.boot_disk].into_iter().flatten().flat_map(values);
        for (key, _) in keys.filter(|(key, _)| !kind.supports(key)) {
            let message = super::launch_options::unsupported(entry, kind, key);
            section.problem(if section.has(key) { key } else { "providers" }, message);
        }
    }
    let surge = pool.drift.as_ref().and_then(|one| Amount::parse(&one.max_surge).ok()?);
    if surge.is_some_and(|one| one.of(1) > 0) && pool.min_nodes + pool.spares >= pool.max_nodes {
        let message = format!(
            "`max_surge` cannot add machines, because the pool is always at its `max_nodes` of {}; \
             raise `max_nodes`, or remove `max_surge`",
            pool.max_nodes
        );
        section.problem("drift", message);
    }
}

/// Adds a pool's boot disk, drift and maintenance window settings to a configuration diff.
pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, pool: &PoolSpec) {
    let entries = pool.providers.iter().enumerate();
    let entries = entries.map(|(at, entry)| (format!("{path}.providers[{at}]"), &entry.boot_disk));
    for (path, disk) in entries.chain([(path.to_owned(), &pool.boot_disk)]) {
        for (key, value) in disk.iter().flat_map(values) {
            leaves.put(format!("{path}.{key}"), value);
        }
    }
    for (at, window) in pool.maintenance_windows.iter().enumerate() {
        leaves.put(format!("{path}.maintenance_windows[{at}]"), crate::describe_window(window));
    }
    if let Some(policy) = &pool.drift {
        leaves.put(format!("{path}.drift.action"), "replace");
        leaves.put(format!("{path}.drift.max_unavailable"), &policy.max_unavailable);
        leaves.put(format!("{path}.drift.max_surge"), &policy.max_surge);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::mistakes_test::refusal;

    #[test]
    fn nonzero_percentage_of_nodes_is_rounded_down_to_a_minimum_of_one_node() {
        for (text, nodes, expected) in [("10%", 72, 7), ("10 %", 3, 1), ("0%", 9, 0), ("4", 2, 4)] {
            assert_eq!(Amount::parse(text).unwrap().unwrap().of(nodes), expected, "{text}");
        }
        for text in ["101%", "-1", "2.5", "all", "%", " "] {
            assert!(Amount::parse(text).is_err(), "{text}");
        }
    }

    #[test]
    fn invalid_drift_maintenance_window_and_boot_disk_settings_are_rejected() {
        for (keys, expected) in [
            ("provider: c, drift: {max_surge: 1}", "action: replace"),
            ("provider: c, drift: {action: reboot}", "replace"),
            ("provider: c, drift: {action: replace, max_unavailable: 0}", "prevent any node"),
            ("provider: c, min_nodes: 4, drift: {action: replace, max_surge: 1}", "cannot add"),
            ("provider: c, maintenance_windows: []", "1 to 32 windows"),
            ("provider: c, maintenance_windows: [{start: 2, end: 2}]", "the window is empty"),
            ("provider: l, disk_gb: 500", "lambda does not support `disk_gb`"),
            ("providers: [{name: l, disk_type: ssd}]", "does not support `disk_type`"),
        ] {
            let text = refusal(&format!(
                "providers: {{c: {{type: fake}}, l: {{type: lambda, api_key_env: K}}}}\n\
                 pools: {{a: {{instance_type: t, max_nodes: 4, {keys}}}}}"
            ));
            assert!(text.contains(expected), "{keys}: {text}");
        }
    }
}
