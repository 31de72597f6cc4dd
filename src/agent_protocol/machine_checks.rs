//! The names, default settings and results of the machine checks, which cover hardware such as
//! network ports, memory and disks. `docs/checks.md` gives the source of each threshold.

use navarch_proto::api::{HealthCheckResult, HealthStatus, MachineChecks};

use self::Origin::{Either, Hardware, Software};

/// The key in a check result's details that names the component. Every machine check sets it.
pub const COMPONENT: &str = "component";
/// The key that identifies the network card of a result, as `SLOT=GUID`.
pub const CARD: &str = "card";
/// The key in a check result's details that names the repair action.
pub const REPAIR: &str = "repair";
/// The key in a check result's details that keeps new work off the node without starting a repair.
pub const HOLD: &str = "hold";

/// The names of the driver, kernel and firmware versions that are reported for a machine.
pub const VERSIONS: [&str; 6] =
    ["driver", "kernel", "bios", "vbios", "card_firmware", "nvme_firmware"];
/// The custom check with which the default user data reports that a pool's join script failed.
pub const JOIN_SCRIPT: &str = "join-script";
/// The maximum number of custom checks of one node.
pub const MAX_CUSTOM_CHECKS: usize = 32;

const SECOND: u64 = 1_000;
const MINUTE: u64 = 60 * SECOND;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;
/// The default time that a node stays unschedulable after its problem has cleared.
pub const RELEASE_AFTER_MS: u64 = 10 * MINUTE;
/// The minimum time that a warning stays active after a counter exceeded its limit.
pub const WARNING_LASTS_MS: u64 = HOUR;
/// The longest that a counter has to be quiet after its first episode.
pub const QUIET_MS: u64 = 3_600_000;

/// What Navarch does about a problem, from least to most disruptive.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, strum::EnumString, strum::IntoStaticStr,
)]
#[strum(serialize_all = "kebab-case")]
pub enum Action {
    /// The problem is not reported.
    Off,
    /// The node is degraded, and keeps accepting work.
    Warn,
    /// The node accepts no new work, and nothing is repaired.
    Hold,
    /// The GPUs are reset.
    ResetGpu,
    /// The machine is rebooted.
    Reboot,
    /// The machine is replaced.
    Replace,
}

impl Action {
    /// Every action that can be configured for a failed check.
    pub const ALL: [Self; 6] =
        [Self::Off, Self::Warn, Self::Hold, Self::ResetGpu, Self::Reboot, Self::Replace];

    /// Returns the action's name as written in the configuration file.
    pub fn name(self) -> &'static str {
        self.into()
    }
}

/// The settings of one check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Rule {
    /// The action to take when the check finds a problem.
    pub action: Action,
    /// How long a problem must last before it is reported.
    pub after_ms: u64,
    /// How long the node stays unschedulable before a repair starts.
    pub hold_for_ms: u64,
    /// The threshold above which a value is a problem. `None` if the check has no threshold.
    pub limit: Option<u32>,
    /// The time over which a counter's increase is summed, or 0 if the check reads no counter.
    pub window_ms: u64,
}

const fn state(action: Action, after_ms: u64, hold_for_ms: u64) -> Rule {
    Rule { action, after_ms, hold_for_ms, limit: None, window_ms: 0 }
}

const fn counter(action: Action, limit: u32, window_ms: u64) -> Rule {
    Rule { limit: Some(limit), window_ms, ..state(action, 0, 0) }
}

/// The default settings of a custom check.
const CUSTOM: Rule = state(Action::Hold, 0, 0);

/// Where the problems that a check finds come from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Origin {
    /// The hardware, even if the check only holds the node.
    Hardware,
    /// The software, whichever action the check has.
    Software,
    /// The hardware if the problem calls for a repair, as with a custom check.
    Either,
}

/// A built-in check.
#[derive(Clone, Copy, Debug)]
pub struct BuiltIn {
    /// The name in the configuration and in results.
    pub name: &'static str,
    /// Decides the class of incidents in apply, so a change needs a new feature level.
    pub origin: Origin,
    /// The default settings.
    pub rule: Rule,
    is_reserved: bool,
}

/// Defines a check whose name no custom check may have. A new check cannot be reserved, because an
/// upgraded agent with such a custom check would not start.
const fn reserved(name: &'static str, origin: Origin, rule: Rule) -> BuiltIn {
    BuiltIn { name, origin, rule, is_reserved: true }
}

/// Defines a check that a custom check with the same name replaces.
const fn replaceable(name: &'static str, origin: Origin, rule: Rule) -> BuiltIn {
    BuiltIn { name, origin, rule, is_reserved: false }
}

/// The agent's checks of its GPUs, which have reserved names and no settings.
const GPU_CHECKS: [&str; 4] = ["boot", "nvml", "xid", "gpu-driver"];

/// The built-in checks.
pub const BUILT_IN: &[BuiltIn] = &[
    reserved("port-down", Either, state(Action::Reboot, 0, 4 * MINUTE)),
    reserved("port-missing", Either, state(Action::Reboot, 0, 10 * SECOND)),
    reserved("port-rate", Either, state(Action::Reboot, 0, MINUTE)),
    reserved("port-downed", Either, counter(Action::Warn, 0, DAY)),
    reserved("port-flaps", Either, counter(Action::Replace, 1, 5 * MINUTE)),
    reserved("port-flaps-daily", Either, counter(Action::Replace, 4, DAY)),
    reserved("port-symbol-errors", Either, counter(Action::Warn, 120, HOUR)),
    reserved("port-link-errors", Either, counter(Action::Warn, 0, DAY)),
    reserved("port-recoveries", Either, counter(Action::Warn, 5, MINUTE)),
    reserved("port-receive-errors", Either, counter(Action::Warn, 600, MINUTE)),
    replaceable("port-gid", Either, state(Action::Hold, 50 * SECOND, 0)),
    replaceable("port-ipoib", Either, state(Action::Warn, 50 * SECOND, 0)),
    reserved("efa-errors", Either, counter(Action::Warn, 160, MINUTE)),
    reserved("card-fault", Either, state(Action::Reboot, 0, MINUTE)),
    reserved("card-warning", Either, state(Action::Warn, 0, 0)),
    reserved("nvlink-down", Either, state(Action::ResetGpu, 0, MINUTE)),
    reserved("nvlink-fabric", Either, state(Action::Reboot, 0, MINUTE)),
    reserved("nvlink-degraded", Either, state(Action::Warn, 0, 0)),
    replaceable("nvlink-errors", Either, counter(Action::Warn, 600, MINUTE)),
    replaceable("nvlink-recoveries", Either, counter(Action::Warn, 0, HOUR)),
    replaceable("gpu-missing", Either, state(Action::Hold, 0, 0)),
    replaceable("gpu-sram", Hardware, state(Action::Hold, 0, 0)),
    reserved("gpu-slowdown", Either, counter(Action::Warn, 359, 10 * MINUTE)),
    reserved("pcie-width", Hardware, state(Action::Reboot, 50 * SECOND, 0)),
    reserved("pcie-speed", Either, state(Action::Warn, 50 * SECOND, 0)),
    reserved("pcie-fatal", Either, counter(Action::Reboot, 0, DAY)),
    replaceable("pcie-bridge-fatal", Hardware, counter(Action::Hold, 0, DAY)),
    reserved("pcie-errors", Either, counter(Action::Warn, 99, HOUR)),
    reserved("memory-uncorrectable", Either, counter(Action::Replace, 0, DAY)),
    reserved("memory-correctable", Either, counter(Action::Warn, 9, DAY)),
    reserved("memory-warning", Either, counter(Action::Warn, 0, DAY)),
    reserved("nvme-down", Either, state(Action::Reboot, 2 * MINUTE, 0)),
    reserved("nvme-missing", Either, state(Action::Reboot, 0, 10 * SECOND)),
    replaceable("kernel-log-error", Hardware, state(Action::Hold, 0, 0)),
    replaceable("kernel-log-warning", Either, state(Action::Warn, 0, 0)),
    reserved("read-only", Either, state(Action::Reboot, 0, MINUTE)),
    reserved("mount-missing", Software, state(Action::Hold, 0, 0)),
    reserved("mount-hung", Software, state(Action::Hold, 30 * SECOND, 0)),
    reserved("disk-full", Software, Rule { limit: Some(98), ..state(Action::Hold, 0, 0) }),
    replaceable("fan-fault", Hardware, state(Action::Warn, 0, 0)),
    replaceable("power-supply-fault", Hardware, state(Action::Warn, 0, 0)),
    replaceable("redundancy-lost", Hardware, state(Action::Warn, 0, 0)),
    reserved("version", Software, state(Action::Hold, 0, 0)),
    reserved("clock", Software, Rule { limit: Some(5), ..state(Action::Warn, 0, 0) }),
];

/// Returns the names of the built-in checks.
pub fn built_in_names() -> Vec<&'static str> {
    BUILT_IN.iter().map(|check| check.name).collect()
}

/// Returns the default settings of a built-in check.
pub fn built_in(name: &str) -> Option<Rule> {
    find(name).map(|check| check.rule)
}

/// Returns where the problems of a built-in or custom check come from.
pub fn origin(name: &str) -> Origin {
    find(name).map_or(Either, |check| check.origin)
}

/// Returns whether a check's fault is the increase of a counter, which no later reading takes back.
/// Apply uses this, so a change needs a new feature level.
pub fn is_latched(name: &str) -> bool {
    built_in(name).is_some_and(|rule| rule.window_ms > 0) && name != "gpu-slowdown"
}

fn find(name: &str) -> Option<&'static BuiltIn> {
    BUILT_IN.iter().find(|check| check.name == name)
}

/// Checks the name of a custom check.
///
/// # Errors
/// Returns what is wrong with the name, and the remedy.
pub fn check_custom_name(name: &str) -> Result<(), String> {
    let is_allowed = |one: char| one.is_ascii_alphanumeric() || "-_.".contains(one);
    if GPU_CHECKS.contains(&name) || find(name).is_some_and(|check| check.is_reserved) {
        return Err(format!("{name:?} is a built-in check; choose another name"));
    }
    match (1..=63).contains(&name.len()) && name.chars().all(is_allowed) {
        true => Ok(()),
        false => Err(format!(
            "{name:?} is not a valid check name; use 1 to 63 letters, digits, `-`, `_` and `.`"
        )),
    }
}

impl Rule {
    /// Returns the settings of a built-in or custom check in a pool.
    pub fn of(name: &str, pool: &MachineChecks) -> Self {
        Self::configured(built_in(name).unwrap_or(CUSTOM), name, pool)
    }

    /// Returns the settings of a custom check, even if a built-in check has its name.
    pub fn of_custom(name: &str, pool: &MachineChecks) -> Self {
        Self::configured(CUSTOM, name, pool)
    }

    fn configured(default: Self, name: &str, pool: &MachineChecks) -> Self {
        let Some(set) = pool.checks.get(name) else { return default };
        let action = set.action.parse::<Action>().ok();
        Self {
            action: action.unwrap_or(default.action),
            after_ms: set.after_ms.unwrap_or(default.after_ms),
            hold_for_ms: set.hold_for_ms.unwrap_or(default.hold_for_ms),
            limit: set.limit.or(default.limit),
            window_ms: set.window_ms.unwrap_or(default.window_ms),
        }
    }
}

/// Builds a machine check result that requests no action, such as a repair or making the node
/// unschedulable.
pub fn result(
    check: &str,
    component: &str,
    status: HealthStatus,
    message: &str,
) -> HealthCheckResult {
    HealthCheckResult {
        check_name: check.to_owned(),
        status: status.into(),
        message: message.to_owned(),
        timestamp: None,
        details: [(COMPONENT.to_owned(), component.to_owned())].into(),
    }
}

/// Returns the result of a check that found a problem. If `waits` is set and the action is a
/// repair, the node only becomes unschedulable and the repair does not start yet.
pub fn problem(
    (check, component): (&str, &str),
    message: &str,
    action: Action,
    waits: bool,
) -> HealthCheckResult {
    let status = match action {
        Action::Off => HealthStatus::Healthy,
        Action::Warn => HealthStatus::Degraded,
        _ => HealthStatus::Unhealthy,
    };
    let mut problem = result(check, component, status, message);
    if action > Action::Hold {
        problem.details.insert(REPAIR.to_owned(), action.name().to_owned());
    }
    if action == Action::Hold || (action > Action::Hold && waits) {
        problem.details.insert(HOLD.to_owned(), "true".to_owned());
    }
    problem
}
