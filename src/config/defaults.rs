use navarch_fleet::RepairAction;
use navarch_proto::api::MachineChecks;

use super::{machine_checks, section::Section, values::Zero};

pub(super) const KEYS: [&str; 11] = [
    "unhealthy_after",
    "auto_replace",
    "repair",
    "host_repair_timeout",
    "preflight",
    "replace_at_once_percent",
    "replace_per_hour_percent",
    "expect",
    "checks",
    "custom_checks",
    "release_after",
];
/// A pool's `health` block, which controls when unhealthy nodes are repaired or replaced.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct PoolHealth {
    /// Number of consecutive unhealthy reports after which the pool acts on a node.
    pub(crate) unhealthy_after: u32,
    pub(crate) auto_replace: bool,
    /// Names of the allowed repair actions. If empty, all are allowed when `auto_replace` is on.
    pub(crate) repair: Vec<String>,
    /// Timeout for a host repair. Zero selects the default.
    pub(crate) host_repair_timeout_ms: u64,
    /// The diagnostic that new machines must pass. Empty disables the check.
    pub(crate) preflight: String,
    /// Limit on concurrent replacements, as a percentage of the pool's target size. Zero selects
    /// the default.
    pub(crate) replace_at_once_percent: u32,
    /// Limit on replacements per hour, as a percentage of the pool's target size. Zero selects the
    /// default.
    pub(crate) replace_per_hour_percent: u32,
    pub(crate) machine_checks: Option<MachineChecks>,
}

impl PoolHealth {
    /// The settings used if neither the pool nor `defaults` has a `health` block.
    const DEFAULT: Self = Self {
        unhealthy_after: 2,
        auto_replace: true,
        repair: Vec::new(),
        host_repair_timeout_ms: 0,
        preflight: String::new(),
        replace_at_once_percent: 0,
        replace_per_hour_percent: 0,
        machine_checks: None,
    };

    /// Reads a `health` block. If the block is present, `auto_replace` defaults to off.
    pub(crate) fn read(section: &Section<'_>) -> Option<Self> {
        let block = section.section("health", &KEYS)?;
        let percent = |key, most| block.whole(key, 1..=most).unwrap_or(0);
        let repair = repair(&block);
        let replaces = repair.as_ref().map(|repairs| repairs.iter().any(|one| one == "replace"));
        let auto_replace = block.flag("auto_replace");
        if let (Some(configured), Some(replaces)) = (auto_replace, replaces)
            && configured != replaces
        {
            block.problem("auto_replace", "conflicts with `repair`; remove this key");
        }
        if block.has("preflight") && auto_replace.is_none() && replaces.is_none() {
            let message = "a machine that fails the preflight check is not replaced: a `health` block \
                 disables replacement unless it sets `auto_replace: true` or `repair`";
            block.warning("preflight", message);
        }
        let machine_checks = machine_checks::read(&block);
        if !block.has("preflight") && auto_replace.is_none() && replaces.is_none() {
            let message = "unhealthy machines are neither repaired nor replaced, because this block \
                 does not set `auto_replace` or `repair`; set one of them";
            section.warning("health", message);
        }
        Some(Self {
            machine_checks,
            unhealthy_after: block.whole("unhealthy_after", 1..=1_000).unwrap_or(2),
            auto_replace: replaces.or(auto_replace).unwrap_or(false),
            repair: repair.unwrap_or_default(),
            host_repair_timeout_ms: block
                .duration_ms("host_repair_timeout", Zero::Refused)
                .unwrap_or(0),
            preflight: block.text("preflight").unwrap_or_default(),
            replace_at_once_percent: percent("replace_at_once_percent", 100),
            replace_per_hour_percent: percent("replace_per_hour_percent", 10_000),
        })
    }
}

fn repair(block: &Section<'_>) -> Option<Vec<String>> {
    let repairs = block.texts("repair")?;
    if let Some(unknown) = repairs.iter().find(|one| RepairAction::named(one).is_none()) {
        let known = RepairAction::ALL.map(RepairAction::name).join("`, `");
        block.problem("repair", format!("unknown repair `{unknown}`; valid repairs are `{known}`"));
    }
    Some(repairs)
}

/// The `defaults` block: values for pools that do not set them.
pub(crate) struct Defaults {
    pub(crate) ssh_keys: Vec<String>,
    pub(crate) ssh_user: String,
    pub(crate) ssh_private_key_path: String,
    pub(crate) health: PoolHealth,
}

impl Defaults {
    pub(crate) fn read(file: &Section<'_>) -> Self {
        let mut defaults = Self {
            ssh_keys: Vec::new(),
            ssh_user: "ubuntu".to_owned(),
            ssh_private_key_path: String::new(),
            health: PoolHealth::DEFAULT,
        };
        let keys = ["ssh_keys", "ssh_user", "ssh_private_key_path", "health"];
        let Some(block) = file.section("defaults", &keys) else {
            return defaults;
        };
        defaults.ssh_keys = block.texts("ssh_keys").unwrap_or_default();
        let user = block.text("ssh_user").filter(|user| !user.is_empty());
        defaults.ssh_user = user.unwrap_or(defaults.ssh_user);
        defaults.ssh_private_key_path = block.text("ssh_private_key_path").unwrap_or_default();
        defaults.health = PoolHealth::read(&block).unwrap_or(defaults.health);
        defaults
    }
}
