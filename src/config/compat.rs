//! The order of keys in exported files.
//!
//! Exports are kept under version control, so they keep the order of earlier releases where it
//! differs from the order of declaration. Other keys go to the `*`, or else to the end, so a new
//! key needs no entry.

const EXPORT_ORDER: [(&str, &str); 12] = [
    ("file", "server instance_manager"),
    (
        "server",
        "heartbeat_interval heartbeat_timeout health_check_interval autoscale_interval \
         enabled_health_checks max_registered_nodes max_heartbeats_per_second \
         max_registrations_per_second interruption_lead maintenance_limit standalone_repair \
         shared_agent_token breaker notifier notifications",
    ),
    (
        "instance-manager",
        "boot_timeout registration_timeout stale_check_interval launch_timeout \
         orphan_sweep_interval orphan_min_age min_ready_time launch_backoff",
    ),
    ("webhook", "cordon_url uncordon_url drain_url drain_status_url health_url headers"),
    (
        "provider",
        "type url api_key_env token_env ca_file project region zone gpu_count \
         max_calls_per_second max_concurrent_calls * hosts",
    ),
    ("host", "* out_of_service"),
    (
        "pool",
        "external mode \
         providers strategy instance_type region zones single_zone ssh_keys labels image disk_gb \
         disk_type launch_template efa placement_group instance_template extra_nics \
         placement_policy tags external_ip max_run_duration user_data user_data_text \
         agent_package setup_commands ssh_user ssh_private_key_path ip_wait_timeout ssh_timeout \
         ssh_connect_timeout command_timeout min_nodes max_nodes spares spares_from \
         max_repurchases_per_hour cooldown scale_up_cooldown scale_down_cooldown autoscaling \
         metrics budget health active_checks topology notifier workload drift",
    ),
    ("autoscaling", "type time_zone"),
    ("prometheus", "* timeout queries"),
    ("expect", "* bios card_firmware driver kernel nvme_firmware vbios"),
    ("check", "* limit"),
    ("active-check", "diagnostic nodes port"),
];

/// Returns the sort key of `key` in an exported block.
pub(crate) fn export_position(block: &str, key: &str) -> usize {
    let order = EXPORT_ORDER.iter().find(|(name, _)| *name == block).map_or("", |(_, keys)| keys);
    let position = |key: &str| order.split(' ').position(|listed| listed == key);
    position(key).or_else(|| position("*")).unwrap_or(usize::MAX)
}
