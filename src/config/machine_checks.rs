//! The keys of a `health` block that configure the machine checks, such as those of network ports,
//! PCIe links, memory and disks.

use navarch_proto::api::{MachineCheckSettings, MachineChecks, MachineExpectations};
use navarch_reports::machine_checks::{
    Action, BUILT_IN, MAX_CUSTOM_CHECKS, Rule, VERSIONS, check_custom_name,
};

use super::{duration::format_millis, leaves::Leaves, section::Section, values::Zero};

pub(super) const EXPECT_KEYS: [&str; 4] = ["ports", "nvme", "nvlinks", "mounts"];
pub(super) const CHECK_KEYS: [&str; 5] = ["action", "after", "hold_for", "limit", "window"];
pub(super) const CUSTOM_KEYS: [&str; 6] =
    ["action", "hold_for", "interval", "timeout", "idle_only", "nonzero_fails"];
const MAX_MOUNTS: usize = 32;
/// Allowed range of a check's `window`. It is bounded because counters are read every 30 seconds
/// and every increase within the window is stored.
const WINDOWS_MS: std::ops::RangeInclusive<u64> = 60_000..=7 * 86_400_000;

/// Reads the machine check settings from a `health` block. Returns `None` if none are set.
pub(super) fn read(health: &Section<'_>) -> Option<MachineChecks> {
    let mut all = MachineChecks {
        expect: expectations(health),
        release_after_ms: health.duration_ms("release_after", Zero::Allowed),
        ..MachineChecks::default()
    };
    if let Some(block) = health.section("checks", &BUILT_IN.map(|(name, _)| name)) {
        for (name, default) in BUILT_IN {
            let check = block.section(name, &CHECK_KEYS);
            all.checks
                .extend(check.map(|check| (name.to_owned(), built_in(&check, name, default))));
        }
    }
    if let Some(block) = health.free_section("custom_checks") {
        if block.entries().count() > MAX_CUSTOM_CHECKS {
            let message =
                format!("a node has at most {MAX_CUSTOM_CHECKS} custom checks; remove some");
            health.problem("custom_checks", message);
        }
        for name in block.entries().map(|entry| &entry.key) {
            if let Err(message) = check_custom_name(name) {
                block.problem(name, message);
            }
            let check = block.section(name, &CUSTOM_KEYS);
            all.checks.extend(check.map(|check| (name.clone(), custom(&check))));
        }
    }
    (all != MachineChecks::default()).then_some(all)
}

fn expectations(health: &Section<'_>) -> Option<MachineExpectations> {
    let block = health.section("expect", &[&EXPECT_KEYS[..], &VERSIONS].concat())?;
    let ports = block.section("ports", &["count", "gbps"]);
    let mounts = block.texts("mounts").unwrap_or_default();
    if let Some(mount) = mounts.iter().find(|one| !one.starts_with('/')) {
        block.problem("mounts", format!("`{mount}` is not an absolute path; begin it with `/`"));
    }
    if mounts.len() > MAX_MOUNTS {
        block.problem(
            "mounts",
            format!("at most {MAX_MOUNTS} mount points can be listed; remove some"),
        );
    }
    let pattern =
        |key: &str| Some((key.to_owned(), block.text(key).filter(|one| !one.is_empty())?));
    Some(MachineExpectations {
        ports: ports.as_ref().and_then(|ports| ports.whole("count", 0..=1_024)),
        gbps: ports.as_ref().and_then(|ports| ports.whole("gbps", 0..=100_000)),
        nvme: block.whole("nvme", 0..=1_024),
        nvlinks: block.whole("nvlinks", 0..=10_000),
        mounts,
        versions: VERSIONS.into_iter().filter_map(pattern).collect(),
    })
}

fn common(check: &Section<'_>) -> MachineCheckSettings {
    MachineCheckSettings {
        action: check.choice("action", &Action::ALL.map(Action::name)).unwrap_or_default(),
        hold_for_ms: check.duration_ms("hold_for", Zero::Allowed),
        ..MachineCheckSettings::default()
    }
}

fn built_in(check: &Section<'_>, name: &str, default: Rule) -> MachineCheckSettings {
    let is_timed = name != "clock";
    for (key, applies) in [
        ("limit", default.limit.is_some()),
        ("window", default.window_ms > 0),
        ("after", is_timed),
        ("hold_for", is_timed),
    ] {
        if check.has(key) && !applies {
            check.problem(key, format!("check `{name}` has no such setting; remove this key"));
        }
    }
    let window_ms = check.duration_ms("window", Zero::Refused);
    if let Some(ms) = window_ms.filter(|ms| !WINDOWS_MS.contains(ms)) {
        check.problem("window", format!("`{}`: expected 1m to 168h", format_millis(ms)));
    }
    MachineCheckSettings {
        after_ms: check.duration_ms("after", Zero::Allowed),
        limit: check.whole("limit", 0..=if name == "disk-full" { 99 } else { u32::MAX }),
        window_ms,
        ..common(check)
    }
}

fn custom(check: &Section<'_>) -> MachineCheckSettings {
    MachineCheckSettings {
        interval_ms: check.duration_ms("interval", Zero::Refused),
        timeout_ms: check.duration_ms("timeout", Zero::Refused),
        idle_only: check.flag("idle_only").unwrap_or(false),
        nonzero_fails: check.flag("nonzero_fails").unwrap_or(false),
        ..common(check)
    }
}

/// Adds the machine check settings to a diff. `path` is the key path of the `health` block.
pub(super) fn add_leaves(leaves: &mut Leaves, path: &str, all: &MachineChecks) {
    let number = |value: Option<u32>| value.map(|one| one.to_string()).unwrap_or_default();
    let time = |ms: Option<u64>| ms.map(format_millis).unwrap_or_default();
    let flag = |is_set: bool| if is_set { "true" } else { "" }.to_owned();
    leaves.put(format!("{path}.release_after"), time(all.release_after_ms));
    if let Some(expect) = &all.expect {
        let counts = [
            ("ports.count", number(expect.ports)),
            ("ports.gbps", number(expect.gbps)),
            ("nvme", number(expect.nvme)),
            ("nvlinks", number(expect.nvlinks)),
            ("mounts", expect.mounts.join(", ")),
        ];
        let versions = expect.versions.iter().map(|(key, value)| (key.as_str(), value.clone()));
        for (key, value) in counts.into_iter().chain(versions) {
            leaves.put(format!("{path}.expect.{key}"), value);
        }
    }
    for (name, check) in &all.checks {
        let block = if check_custom_name(name).is_ok() { "custom_checks" } else { "checks" };
        for (key, value) in [
            ("action", check.action.clone()),
            ("after", time(check.after_ms)),
            ("hold_for", time(check.hold_for_ms)),
            ("limit", number(check.limit)),
            ("window", time(check.window_ms)),
            ("interval", time(check.interval_ms)),
            ("timeout", time(check.timeout_ms)),
            ("idle_only", flag(check.idle_only)),
            ("nonzero_fails", flag(check.nonzero_fails)),
        ] {
            leaves.put(format!("{path}.{block}.{name}.{key}"), value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_fleet;

    fn read(health: &str) -> Result<MachineChecks, String> {
        let text = format!(
            "providers: {{c: {{type: fake}}}}\n\
             pools: {{p: {{provider: c, instance_type: t, max_nodes: 1, health: {{{health}}}}}}}"
        );
        let mut fleet = parse_fleet(&text, "").map_err(|error| error.to_string())?;
        Ok(fleet.pools.remove(0).machine_checks.unwrap_or_default())
    }

    #[test]
    fn health_check_settings_that_a_pool_omits_keep_their_defaults() {
        let all = read(
            "expect: {ports: {count: 8, gbps: 400}, driver: '580.*'}, \
             checks: {port-down: {action: off}, port-flaps: {limit: 3}}, \
             custom_checks: {nhc: {action: reboot}}",
        )
        .unwrap();
        let expect = all.expect.clone().unwrap();
        assert_eq!((expect.ports, expect.gbps, expect.nvme), (Some(8), Some(400), None));
        assert_eq!(expect.versions["driver"], "580.*");
        let Rule { action, limit, window_ms, .. } = Rule::of("port-flaps", &all);
        assert_eq!((action, limit, window_ms), (Action::Replace, Some(3), 300_000));
        let actions = ["port-down", "nhc", "other"].map(|name| Rule::of(name, &all).action);
        assert_eq!(actions, [Action::Off, Action::Reboot, Action::Hold]);
    }

    #[test]
    fn invalid_machine_check_settings_get_descriptive_errors() {
        for (health, expected) in [
            ("checks: {port-dwon: {action: hold}}", "port-down"),
            ("checks: {port-down: {limit: 3}}", "has no such setting"),
            ("checks: {port-flaps: {window: 1s}}", "1m to 168h"),
            ("custom_checks: {disk-full: {}}", "built-in check"),
            ("expect: {mounts: [scratch]}", "absolute path"),
        ] {
            let error = read(health).unwrap_err();
            assert!(error.contains(expected), "{health}: {error}");
        }
    }
}
