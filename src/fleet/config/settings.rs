use navarch_proto::fleet::{NotifierSpec, Settings};

/// Returns the documented default settings.
pub(crate) fn default_settings() -> Settings {
    Settings {
        heartbeat_interval_ms: 30_000,
        heartbeat_timeout_ms: 90_000,
        health_check_interval_ms: 60_000,
        autoscale_interval_ms: 30_000,
        enabled_health_checks: ["boot", "nvml", "xid"].map(str::to_owned).to_vec(),
        // An 8x H100 machine takes up to 25 minutes to boot at Lambda. Source:
        // github.com/dstackai/dstack, issue 2342.
        boot_timeout_ms: 2_700_000,
        registration_timeout_ms: 600_000,
        stale_check_interval_ms: 60_000,
        retain_terminated_ms: 86_400_000,
        launch_timeout_ms: 300_000,
        notifier: Some(NotifierSpec {
            r#type: "noop".to_owned(),
            timeout_ms: 30_000,
            ..NotifierSpec::default()
        }),
        max_registered_nodes: 200_000,
        max_heartbeats_per_second: 20_000,
        max_registrations_per_second: 1_000,
        orphan_sweep_interval_ms: 120_000,
        orphan_min_age_ms: 300_000,
        breaker_window_ms: 600_000,
        breaker_open_percent: 55,
        breaker_close_percent: 30,
        losses_a_minute_percent: 10,
        min_ready_ms: 300_000,
        launch_backoff_ms: 120_000,
        interruption_lead_ms: 86_400_000,
        maintenance_limit_ms: 259_200_000,
        ..Settings::default()
    }
}

/// Returns the effective settings, with defaults in place of zero or absent values.
pub(crate) fn effective(given: &Settings) -> Settings {
    let default = default_settings();
    let or = |given: u64, default: u64| if given == 0 { default } else { given };
    let count = |given: u32, default: u32| if given == 0 { default } else { given };
    let heartbeat_interval_ms = or(given.heartbeat_interval_ms, default.heartbeat_interval_ms);
    let registration_timeout_ms =
        or(given.registration_timeout_ms, default.registration_timeout_ms);
    Settings {
        heartbeat_interval_ms,
        heartbeat_timeout_ms: or(
            given.heartbeat_timeout_ms,
            heartbeat_interval_ms.saturating_mul(3),
        ),
        health_check_interval_ms: or(
            given.health_check_interval_ms,
            default.health_check_interval_ms,
        ),
        autoscale_interval_ms: or(given.autoscale_interval_ms, default.autoscale_interval_ms),
        // The default boot timeout is at least the registration timeout, which older configurations
        // raised to allow for slow boots.
        boot_timeout_ms: or(
            given.boot_timeout_ms,
            default.boot_timeout_ms.max(registration_timeout_ms),
        ),
        registration_timeout_ms,
        stale_check_interval_ms: or(given.stale_check_interval_ms, default.stale_check_interval_ms),
        retain_terminated_ms: or(given.retain_terminated_ms, default.retain_terminated_ms),
        launch_timeout_ms: or(given.launch_timeout_ms, default.launch_timeout_ms),
        notifier: given.notifier.clone().or(default.notifier),
        max_registered_nodes: count(given.max_registered_nodes, default.max_registered_nodes),
        max_heartbeats_per_second: count(
            given.max_heartbeats_per_second,
            default.max_heartbeats_per_second,
        ),
        max_registrations_per_second: count(
            given.max_registrations_per_second,
            default.max_registrations_per_second,
        ),
        orphan_sweep_interval_ms: or(
            given.orphan_sweep_interval_ms,
            default.orphan_sweep_interval_ms,
        ),
        orphan_min_age_ms: or(given.orphan_min_age_ms, default.orphan_min_age_ms),
        breaker_window_ms: or(given.breaker_window_ms, default.breaker_window_ms),
        breaker_open_percent: count(given.breaker_open_percent, default.breaker_open_percent),
        breaker_close_percent: count(given.breaker_close_percent, default.breaker_close_percent),
        losses_a_minute_percent: count(
            given.losses_a_minute_percent,
            default.losses_a_minute_percent,
        ),
        // The minimum ready time and the launch backoff default to one half and one fifth of the
        // registration timeout, respectively.
        min_ready_ms: or(given.min_ready_ms, registration_timeout_ms / 2),
        launch_backoff_ms: or(given.launch_backoff_ms, registration_timeout_ms / 5),
        interruption_lead_ms: or(given.interruption_lead_ms, default.interruption_lead_ms),
        maintenance_limit_ms: or(given.maintenance_limit_ms, default.maintenance_limit_ms),
        ..given.clone()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn zero_settings_fall_back_to_defaults() {
        let effective_zero =
            effective(&Settings { heartbeat_interval_ms: 10_000, ..Settings::default() });
        assert_eq!(effective_zero.heartbeat_timeout_ms, 30_000);
        assert_eq!(effective_zero.max_registered_nodes, 200_000);
        assert_eq!(effective_zero.breaker_open_percent, 55);
        assert_eq!(effective(&default_settings()), default_settings());
    }
}
