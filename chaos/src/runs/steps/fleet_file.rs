use super::crash_points::CrashPoints;
use crate::proc::{CloudApi, FleetFile, GroupOptions};

/// Configures two pools with short timeouts, so that every deadline expires during the run.
pub(super) fn prepared(
    group: GroupOptions,
    points: &CrashPoints,
    api: CloudApi,
    first: &str,
) -> GroupOptions {
    let server =
        // The circuit breaker is disabled, because dead instances in such small pools would keep it
        // open.
        ["heartbeat_interval: 500ms", "heartbeat_timeout: 2s", "autoscale_interval: 500ms",
         "health_check_interval: 3s",
         "breaker: {open_above_percent: 100, window: 60s}"];
    let sections = "
instance_manager: {registration_timeout: 10s, launch_timeout: 10s, stale_check_interval: 1s, retain_terminated: 20s, orphan_sweep_interval: 5s, orphan_min_age: 10s, min_ready_time: 1s, launch_backoff: 100ms}
providers:
  cloud: {API, launches_per_minute: 60000}
pools:
  by-hand:
    provider: cloud
    instance_type: h100-8x
    labels: {repairs: \"reset-gpu,reboot\"}
    min_nodes: 2
    max_nodes: 8
    max_repurchases_per_hour: 100000
    health: {unhealthy_after: 2, auto_replace: true, replace_at_once_percent: 100, replace_per_hour_percent: 10000}
  busy:
    provider: cloud
    instance_type: h100-8x
    labels: {repairs: \"reset-gpu,reboot\"}
    min_nodes: 1
    max_nodes: 5
    max_repurchases_per_hour: 100000
    cooldown: 1s
    autoscaling: {type: reactive, scale_up_at: 40, scale_down_at: 10}
    health: {unhealthy_after: 2, auto_replace: true, replace_at_once_percent: 100, replace_per_hour_percent: 10000}
";
    let cloud = ["--boot-delay", "200ms", "--shutdown-delay", "200ms"].map(str::to_owned);
    let environment = group.environment.into_iter().chain(api.environment());
    GroupOptions {
        fleet: FleetFile {
            server: server.map(str::to_owned).into(),
            sections: format!("{first}{}", sections.replace("API", api.provider())),
        },
        cloud: Some(cloud.into_iter().chain(api.arguments()).collect()),
        environment: environment.chain([points.environment()]).collect(),
        ..group
    }
}
