//! The `health` block of a pool or of `defaults`.

use navarch_fleet::RepairAction;
use navarch_proto::fleet::PoolSpec;

use crate::{
    check::machine::MACHINE_CHECKS,
    key::{
        block::keys,
        types::{duration, flag, text_or_empty, texts, whole},
    },
    syntax::section::Section,
};

keys! {
    /// When unhealthy nodes are repaired or replaced. A pool takes each key that it omits, at any
    /// depth, from `defaults.health`.
    pub(crate) static HEALTH: PoolSpec = "health".check(check) {
        /// Consecutive unhealthy reports before Navarch acts. Default: 2.
        unhealthy_after: whole(1..=1_000) => unhealthy_after;
        /// Whether unhealthy machines are repaired and replaced. Default: `true`.
        auto_replace: flag().keeps_zero() => auto_replace;
        /// The allowed repairs. The agents must allow resets and reboots. Default with
        /// `auto_replace`: `[reset-gpu, reboot, replace]`, and `restart` for physical machines.
        repair: texts().kind("list of reset-gpu,reboot,restart,repair-host,replace")
            .valid(check_repairs) => repair;
        /// How long `repair-host` may take. Default: `24h`.
        host_repair_timeout: duration() => host_repair_timeout_ms;
        /// A diagnostic that a new machine must pass before it accepts work, or `""` for none.
        /// Default: none.
        preflight: text_or_empty() => preflight;
        /// The share of the pool, but at least one machine, that is repaired or replaced at the
        /// same time. Default: 20.
        replace_at_once_percent: whole(1..=100) => replace_at_once_percent;
        /// The share of the pool, but at least one machine, that is replaced per hour. At this
        /// limit, automatic repairs wait too. Default: 10.
        replace_per_hour_percent: whole(1..=10_000) => replace_per_hour_percent;
        include: MACHINE_CHECKS.optional_keys() => machine_checks;
    }
}

/// Returns a pool with the values that apply if no `health` block sets them.
pub(crate) fn built_in() -> PoolSpec {
    PoolSpec { unhealthy_after: 2, auto_replace: true, ..PoolSpec::default() }
}

/// Reads a `health` block. For the keys that it omits, `pool` keeps the values that it inherited.
pub(crate) fn read(parent: &Section<'_>, key: &str, pool: &mut PoolSpec) {
    if let Some(block) = HEALTH.open(parent, key) {
        HEALTH.read_into(&block, pool);
    }
}

/// Reconciles `repair` and `auto_replace`, which overlap. The one that this block sets wins over the
/// one that it inherits.
fn check(block: &Section<'_>, pool: &mut PoolSpec) {
    let replace = RepairAction::Replace.name();
    let lists_replace = pool.repair.iter().any(|repair| repair == replace);
    match block.flag("auto_replace") {
        configured if block.has("repair") => {
            pool.auto_replace = lists_replace;
            if configured == Some(!lists_replace) {
                block.problem("auto_replace", "conflicts with `repair`; remove this key");
            }
        }
        Some(false) => pool.repair.clear(),
        Some(true) if !lists_replace && !pool.repair.is_empty() => {
            pool.repair.push(replace.to_owned());
        }
        Some(true) | None => {}
    }
}

fn check_repairs(repairs: &[String]) -> Result<(), String> {
    let known = RepairAction::ALL.map(RepairAction::name).join("`, `");
    match repairs.iter().find(|one| RepairAction::named(one).is_none()) {
        Some(unknown) => Err(format!("unknown repair `{unknown}`; valid repairs are `{known}`")),
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{export, parse};

    /// Returns the pool, and checks that it causes no warning and survives an export.
    fn pool(of_defaults: &str, of_pool: &str) -> PoolSpec {
        let text = format!(
            "providers: {{c: {{type: fake}}}}\ndefaults: {{health: {{{of_defaults}}}}}\n\
             pools: {{p: {{provider: c, instance_type: t, max_nodes: 1, health: {{{of_pool}}}}}}}"
        );
        let mut config = parse(&text, "fleet.yaml").unwrap();
        assert_eq!(config.warnings, [""; 0]);
        let again = parse(&export(&config.fleet).write(), "fleet.yaml").unwrap();
        assert_eq!(again.fleet.pools, config.fleet.pools);
        config.fleet.pools.remove(0)
    }

    #[test]
    fn only_auto_replace_or_a_repair_list_turns_repairs_off() {
        const ALL: &str = "reset-gpu reboot restart repair-host replace";
        for (of_defaults, of_pool, expected) in [
            ("", "preflight: check-gpus", ALL),
            ("unhealthy_after: 3", "checks: {clock: {action: off}}", ALL),
            ("auto_replace: false", "unhealthy_after: 3", ""),
            ("auto_replace: false", "auto_replace: true", ALL),
            ("auto_replace: false", "repair: [replace]", "replace"),
            ("auto_replace: true", "repair: [reboot]", "reboot"),
            ("auto_replace: true", "repair: []", ""),
            ("repair: [reboot]", "unhealthy_after: 3", "reboot"),
            ("repair: [reboot]", "auto_replace: true", "reboot replace"),
            ("repair: [reboot, replace]", "auto_replace: false", ""),
        ] {
            let pool = pool(of_defaults, of_pool);
            let made = RepairAction::ALL.into_iter().filter(|action| action.is_made_by(&pool));
            let made: Vec<_> = made.map(RepairAction::name).collect();
            assert_eq!(made.join(" "), expected, "{of_defaults}; {of_pool}");
            assert_eq!(pool.auto_replace, expected.ends_with("replace"));
        }
    }

    #[test]
    fn pool_inherits_each_health_key_that_it_omits() {
        let all = "unhealthy_after: 4, preflight: check-gpus, host_repair_timeout: 3h, \
                   replace_at_once_percent: 5, replace_per_hour_percent: 6, release_after: 1m, \
                   expect: {nvme: 8, ports: {count: 8, gbps: 400}, driver: '580.*', mounts: [/a]}, \
                   checks: {port-flaps: {action: hold, limit: 3}, clock: {action: off}}, \
                   custom_checks: {nhc: {interval: 1m, idle_only: true}}";
        for (own, old, new) in [
            ("", "", ""),
            ("unhealthy_after: 2", "after: 4", "after: 2"),
            ("preflight: ''", "preflight: check-gpus,", ""),
            ("expect: {ports: {count: 4}}", "count: 8", "count: 4"),
            ("expect: {mounts: []}", ", mounts: [/a]", ""),
            ("checks: {port-flaps: {limit: 9}}", "limit: 3", "limit: 9"),
            ("custom_checks: {nhc: {idle_only: false}}", ", idle_only: true", ""),
            ("custom_checks: {disks: {}}", "nhc:", "disks: {}, nhc:"),
        ] {
            assert_eq!(pool(all, own), pool("", &all.replace(old, new)), "{own}");
        }
    }
}
