use navarch_fleet::RepairAction;
use navarch_proto::fleet::Settings;

use super::{
    breaker::BreakerSettings,
    duration::format_millis,
    notifications, notifier,
    section::{Section, shown},
    values::Zero,
};

pub(crate) const SERVER_KEYS: [&str; 24] = [
    "address",
    "external_address",
    "tls",
    "heartbeat_interval",
    "heartbeat_timeout",
    "health_check_interval",
    "autoscale_interval",
    "enabled_health_checks",
    "health_policy",
    "health_policy_text",
    "notifier",
    "notifications",
    "max_registered_nodes",
    "max_heartbeats_per_second",
    "max_registrations_per_second",
    "interruption_lead",
    "maintenance_limit",
    "standalone_repair",
    "breaker",
    "backup",
    "require_token",
    "shared_agent_token",
    "metrics",
    "secrets",
];

pub(crate) const MANAGER_KEYS: [&str; 10] = [
    "boot_timeout",
    "registration_timeout",
    "stale_check_interval",
    "retain_terminated",
    "launch_timeout",
    "orphan_sweep_interval",
    "orphan_min_age",
    "orphans",
    "min_ready_time",
    "launch_backoff",
];

const SECOND_MS: u64 = 1_000;
const MINUTE_MS: u64 = 60 * SECOND_MS;
const HOUR_MS: u64 = 60 * MINUTE_MS;

/// Upper bound for the node count and rate limits in `server`.
const MAX_NODES: u32 = 10_000_000;

/// Minimum `interruption_lead`, which is how long before an announced interruption a node is
/// cordoned. The drain starts this long before the interruption, and the cordon must not come
/// later.
const MIN_INTERRUPTION_LEAD_MS: u64 = 65 * MINUTE_MS;

/// The repairs that are allowed on a standalone node, which no provider manages.
const STANDALONE_REPAIRS: [RepairAction; 2] = [RepairAction::ResetGpu, RepairAction::Reboot];

/// Reads the fleet settings from the `server` and `instance_manager` blocks.
pub(crate) fn read(server: Option<&Section<'_>>, manager: Option<&Section<'_>>) -> Settings {
    let period = |section: Option<&Section<'_>>, key| section?.duration_ms(key, Zero::Refused);
    let count = |key| server?.whole(key, 1..=MAX_NODES);
    let heartbeat_interval_ms = period(server, "heartbeat_interval").unwrap_or(30 * SECOND_MS);
    let heartbeat_timeout_ms = period(server, "heartbeat_timeout");
    if let (Some(server), Some(timeout)) = (server, heartbeat_timeout_ms)
        && timeout <= heartbeat_interval_ms
    {
        let message = "must be longer than `heartbeat_interval`; three times as long is usual";
        server.problem("heartbeat_timeout", message);
    }
    let heartbeat_timeout_ms = heartbeat_timeout_ms.unwrap_or(3 * heartbeat_interval_ms);
    let breaker = BreakerSettings::read(server, heartbeat_timeout_ms);
    Settings {
        heartbeat_interval_ms,
        heartbeat_timeout_ms,
        health_check_interval_ms: period(server, "health_check_interval").unwrap_or(MINUTE_MS),
        autoscale_interval_ms: period(server, "autoscale_interval").unwrap_or(30 * SECOND_MS),
        enabled_health_checks: health_checks(server),
        // An omitted `boot_timeout` is stored as 0, so that the file stays compatible with replicas
        // below feature level 2.
        boot_timeout_ms: period(manager, "boot_timeout").unwrap_or(0),
        registration_timeout_ms: period(manager, "registration_timeout").unwrap_or(10 * MINUTE_MS),
        stale_check_interval_ms: period(manager, "stale_check_interval").unwrap_or(MINUTE_MS),
        retain_terminated_ms: manager
            .and_then(|manager| manager.duration_ms("retain_terminated", Zero::Allowed))
            .unwrap_or(24 * HOUR_MS),
        launch_timeout_ms: period(manager, "launch_timeout").unwrap_or(5 * MINUTE_MS),
        notifier: Some(notifier::read(server)),
        notifications: notifications::read(server),
        max_registered_nodes: count("max_registered_nodes").unwrap_or(200_000),
        max_heartbeats_per_second: count("max_heartbeats_per_second").unwrap_or(20_000),
        max_registrations_per_second: count("max_registrations_per_second").unwrap_or(1_000),
        orphan_sweep_interval_ms: period(manager, "orphan_sweep_interval").unwrap_or(2 * MINUTE_MS),
        orphan_min_age_ms: period(manager, "orphan_min_age").unwrap_or(5 * MINUTE_MS),
        orphans_report_only: manager
            .and_then(|manager| manager.choice("orphans", &["terminate", "report"]))
            .is_some_and(|choice| choice == "report"),
        breaker_window_ms: breaker.window_ms,
        breaker_open_percent: breaker.open_percent,
        breaker_close_percent: breaker.close_percent,
        losses_a_minute_percent: breaker.losses_a_minute_percent,
        // Release 0.1.0 does not support the following settings. If omitted, they are stored as 0,
        // so that the file does not require feature level 1.
        min_ready_ms: period(manager, "min_ready_time").unwrap_or(0),
        launch_backoff_ms: period(manager, "launch_backoff").unwrap_or(0),
        shared_agent_token_refused: server
            .and_then(|server| server.choice("shared_agent_token", &["accept", "refuse"]))
            .is_some_and(|choice| choice == "refuse"),
        // If omitted, the following settings are stored as 0 or empty, so that the file stays
        // compatible with replicas below feature level 2.
        interruption_lead_ms: server.and_then(interruption_lead_ms).unwrap_or(0),
        maintenance_limit_ms: period(server, "maintenance_limit").unwrap_or(0),
        issuers: Vec::new(),
        standalone_repairs: server.and_then(standalone_repairs).unwrap_or_default(),
    }
}

fn interruption_lead_ms(server: &Section<'_>) -> Option<u64> {
    const KEY: &str = "interruption_lead";
    let lead_ms = server.duration_ms(KEY, Zero::Allowed)?;
    if lead_ms < MIN_INTERRUPTION_LEAD_MS {
        let (lead, min) = (format_millis(lead_ms), format_millis(MIN_INTERRUPTION_LEAD_MS));
        let message = format!(
            "`{lead}` is too short, because the drain starts {min} before an interruption; use at \
             least `{min}`, or omit the key to use the default"
        );
        server.problem(KEY, message);
    }
    Some(lead_ms)
}

fn standalone_repairs(server: &Section<'_>) -> Option<Vec<String>> {
    const KEY: &str = "standalone_repair";
    let repairs = server.texts(KEY)?;
    let valid = STANDALONE_REPAIRS.map(RepairAction::name).join("` and `");
    for (position, repair) in repairs.iter().enumerate() {
        let message = match RepairAction::named(repair) {
            None => format!("unknown repair `{}`; valid repairs are `{valid}`", shown(repair)),
            Some(action) if !STANDALONE_REPAIRS.contains(&action) => format!(
                "`{repair}` needs a provider, and no provider manages a standalone node; valid \
                 repairs are `{valid}`"
            ),
            Some(_) if repairs[..position].contains(repair) => {
                format!("`{repair}` is named twice; keep one")
            }
            Some(_) => continue,
        };
        server.problem(KEY, message);
    }
    Some(repairs)
}

fn health_checks(server: Option<&Section<'_>>) -> Vec<String> {
    const KEY: &str = "enabled_health_checks";
    let given = server.and_then(|server| server.texts(KEY));
    let Some((server, checks)) = server.zip(given) else {
        return ["boot", "nvml", "xid"].map(str::to_owned).to_vec();
    };
    for (position, check) in checks.iter().enumerate() {
        if check.is_empty() {
            server.problem(KEY, "a check name must not be empty; use a name such as `nvml`");
        }
        if checks[..position].contains(check) {
            server.problem(KEY, format!("`{check}` is named twice"));
        }
    }
    checks
}
