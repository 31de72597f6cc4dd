//! The keys of a `health` block that configure the machine checks, such as those of network ports,
//! PCIe links, memory and disks.

use std::collections::BTreeMap;

use navarch_agent_protocol::machine_checks::{
    Action, BUILT_IN, BuiltIn, MAX_CUSTOM_CHECKS, Rule, built_in, built_in_names, check_custom_name,
};
use navarch_proto::api::{MachineCheckSettings, MachineChecks, MachineExpectations};

use crate::{
    key::{
        block::{Block, keys},
        declaration::Key,
        field::Field,
        types::{choice, duration, duration_or_zero, flag, require, text, texts, whole},
    },
    syntax::{duration::format_millis, section::Section},
};

const MAX_MOUNTS: usize = 32;
/// Allowed range of a check's `window`. It is bounded because counters are read every 30 seconds
/// and every increase within the window is stored.
const WINDOWS_MS: std::ops::RangeInclusive<u64> = 60_000..=7 * 86_400_000;

type Checks = BTreeMap<String, MachineCheckSettings>;

keys! {
    /// The keys of `health` that agents receive.
    pub(crate) static MACHINE_CHECKS: MachineChecks = "health" {
        /// The expected hardware and versions. Default: what has worked in this boot, or what most
        /// nodes of the pool have.
        expect: EXPECT.optional() => expect;
        /// Settings of the built-in machine checks, by name.
        checks: checks("CHECKS", &CHECK).read(read_built_in) => checks;
        /// Settings of the agents' `--check` programs, by name.
        custom_checks: checks("map of custom-check", &CUSTOM_CHECK).read(read_custom) => checks;
        /// How long a hold outlasts its cause. Default: `10m`.
        release_after: duration_or_zero().optional() => release_after_ms;
    }

    /// Versions are patterns, such as `580.*`.
    pub(crate) static EXPECT: MachineExpectations = "expect"
        .summary(|expect, path, leaves| leaves.put_all(path, &expect.versions))
    {
        /// The fabric ports.
        ports: PORTS.nested();
        /// The number of NVMe drives.
        nvme: whole(0..=1_024).optional() => nvme;
        /// The number of links of all GPUs together.
        nvlinks: whole(0..=10_000).optional() => nvlinks;
        /// Mount points.
        mounts: texts().parsed(read_mounts).shown(|all| all.join(", ")) => mounts;
        /// The GPU driver's version.
        driver: text().option() => versions;
        /// The kernel's version.
        kernel: text().option() => versions;
        /// The BIOS version.
        bios: text().option() => versions;
        /// The GPUs' VBIOS version.
        vbios: text().option() => versions;
        /// The network cards' firmware.
        card_firmware: text().option() => versions;
        /// The drives' firmware.
        nvme_firmware: text().option() => versions;
    }

    /// The expected fabric ports.
    pub(crate) static PORTS: MachineExpectations = "ports" {
        /// The number of active ports.
        count: whole(0..=1_024).optional() => ports;
        /// The rate of each.
        gbps: whole(0..=100_000).optional() => gbps;
    }

    /// A built-in machine check. Each has its own defaults.
    pub(crate) static CHECK: MachineCheckSettings = "check" {
        /// What a failure causes.
        action: choice(Action::ALL.map(Action::name)) => action;
        /// How long a problem must last before it counts.
        after: duration_or_zero().optional() => after_ms;
        /// How long the node is only held before a repair.
        hold_for: duration_or_zero().optional() => hold_for_ms;
        /// The largest value that passes.
        limit: Field::new("integer", read_limit, u32::to_string).optional() => limit;
        /// The period in which a counter's increases are added up.
        window: duration().valid(check_window).optional() => window_ms;
    }

    /// One of an agent's `--check` programs.
    pub(crate) static CUSTOM_CHECK: MachineCheckSettings = "custom-check" {
        /// What a failure causes. Default: `hold`.
        action: choice(Action::ALL.map(Action::name)) => action;
        /// How long the node is only held before a repair. Default: `0s`.
        hold_for: duration_or_zero().optional() => hold_for_ms;
        /// The time between runs. Default: `5m`.
        interval: duration().optional() => interval_ms;
        /// The timeout of one run. Default: `30s`.
        timeout: duration().optional() => timeout_ms;
        /// Whether it runs only on an idle machine. Default: `false`.
        idle_only: flag() => idle_only;
        /// Whether any exit status but 0, 126 and 127 is a failure. Default: `false`.
        nonzero_fails: flag() => nonzero_fails;
    }
}

/// Returns the key of the built-in or of the custom checks, which are stored in one map.
fn checks(kind: &str, block: &'static Block<MachineCheckSettings>) -> Key<Checks> {
    let is_custom = block.name == CUSTOM_CHECK.name;
    let belongs =
        move |name: &str, check: &MachineCheckSettings| is_program(name, check) == is_custom;
    Key::<Checks>::new(kind)
        .write(move |all| {
            block.write_named(all.iter().filter(|(name, check)| belongs(name, check)))
        })
        .diff(move |all, path, leaves| {
            for (name, check) in all.iter().filter(|(name, check)| belongs(name, check)) {
                block.diff(check, &format!("{path}.{name}"), leaves);
            }
        })
}

/// Returns whether the settings are those of a custom check, which may have a built-in one's name.
fn is_program(name: &str, check: &MachineCheckSettings) -> bool {
    check.interval_ms.or(check.timeout_ms).is_some()
        || check.idle_only
        || check.nonzero_fails
        || built_in(name).is_none()
}

fn read_built_in(health: &Section<'_>, key: &str, all: &mut Checks) {
    let Some(block) = health.section(key, &built_in_names()) else { return };
    for &BuiltIn { name, rule, .. } in BUILT_IN {
        let Some(check) = CHECK.open(&block, name) else { continue };
        reject_unused(&check, name, rule);
        let inherited = all.remove(name).filter(|settings| !is_program(name, settings));
        all.insert(name.to_owned(), CHECK.read_over(&check, inherited.unwrap_or_default()));
    }
}

fn reject_unused(check: &Section<'_>, name: &str, default: Rule) {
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
}

fn read_custom(health: &Section<'_>, key: &str, all: &mut Checks) {
    let Some(block) = health.free_section(key) else { return };
    let of_built_in = health.free_section("checks");
    for name in block.entries().map(|entry| &entry.key) {
        if let Err(message) = check_custom_name(name) {
            block.problem(name, message);
        } else if of_built_in.as_ref().is_some_and(|checks| checks.has(name)) {
            block.problem(name, format!("`{name}` is also in `checks`; remove one of them"));
        }
        let Some(check) = CUSTOM_CHECK.open(&block, name) else { continue };
        let inherited = all.remove(name).filter(|settings| is_program(name, settings));
        all.insert(name.clone(), CUSTOM_CHECK.read_over(&check, inherited.unwrap_or_default()));
    }
    if all.iter().filter(|(name, check)| is_program(name, check)).count() > MAX_CUSTOM_CHECKS {
        let message = format!("a node has at most {MAX_CUSTOM_CHECKS} custom checks; remove some");
        health.problem(key, message);
    }
}

fn read_mounts(block: &Section<'_>, key: &str) -> Option<Vec<String>> {
    let mounts = block.texts(key)?;
    if let Some(mount) = mounts.iter().find(|one| !one.starts_with('/')) {
        block.problem(key, format!("`{mount}` is not an absolute path; begin it with `/`"));
    }
    if mounts.len() > MAX_MOUNTS {
        block.problem(key, format!("at most {MAX_MOUNTS} mount points can be listed; remove some"));
    }
    Some(mounts)
}

fn read_limit(check: &Section<'_>, key: &str) -> Option<u32> {
    check.whole(key, 0..=if check.path.ends_with(".disk-full") { 99 } else { u32::MAX })
}

fn check_window(ms: &u64) -> Result<(), String> {
    require(WINDOWS_MS.contains(ms), format!("`{}`: expected 1m to 168h", format_millis(*ms)))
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
