use std::collections::BTreeMap;

use navarch_proto::fleet::{
    Autoscaling, Bootstrap, FleetSpec, PoolMetricsSpec, PoolSpec, ProviderSpec, Settings,
    autoscaling::Strategy,
};

use super::{
    budget, duration::format_millis, leaves::Leaves, notifications, notifier, schedulers,
    static_hosts,
};

/// Lists the differences between two fleet specifications, one line per change, sorted by key.
/// Examples are `pools.training.max_nodes: 8 -> 16` and `pools.batch: removed`.
///
/// HTTP header values are hidden. A pool or provider that is already being removed is not reported
/// again.
pub fn diff(old: &FleetSpec, new: &FleetSpec) -> Vec<String> {
    diff_with_removal_notes(old, new, |_, _| String::new())
}

/// Like `diff`, but appends a note to each removal. `left` receives the block and name of a removed
/// pool or provider, and describes what happens to its machines.
pub fn diff_with_removal_notes(
    old: &FleetSpec,
    new: &FleetSpec,
    left: impl Fn(&str, &str) -> String,
) -> Vec<String> {
    let mut lines = fleet_leaves(old).changes(&fleet_leaves(new));
    lines.extend(block_changes(&old.providers, &new.providers, &left));
    lines.extend(block_changes(&old.pools, &new.pools, &left));
    lines.sort_unstable();
    lines
}

/// Deprecated name of `diff_with_removal_notes`.
#[deprecated(since = "0.3.0", note = "renamed to `diff_with_removal_notes`")]
pub fn diff_telling(
    old: &FleetSpec,
    new: &FleetSpec,
    left: impl Fn(&str, &str) -> String,
) -> Vec<String> {
    diff_with_removal_notes(old, new, left)
}

/// A named entry of the `providers` or `pools` block.
trait Named {
    const BLOCK: &'static str;

    fn name(&self) -> &str;

    /// Returns whether the entry was removed and is waiting for its machines to terminate.
    fn retiring(&self) -> bool;

    fn leaves(&self, path: &str) -> Leaves;
}

impl Named for ProviderSpec {
    const BLOCK: &'static str = "providers";

    fn name(&self) -> &str {
        &self.name
    }

    fn retiring(&self) -> bool {
        self.retiring
    }

    fn leaves(&self, path: &str) -> Leaves {
        provider_leaves(path, self)
    }
}

impl Named for PoolSpec {
    const BLOCK: &'static str = "pools";

    fn name(&self) -> &str {
        &self.name
    }

    fn retiring(&self) -> bool {
        self.retiring
    }

    fn leaves(&self, path: &str) -> Leaves {
        pool_leaves(path, self)
    }
}

/// Lists the added, changed and removed entries of one block.
fn block_changes<T: Named>(
    old: &[T],
    new: &[T],
    left: &impl Fn(&str, &str) -> String,
) -> Vec<String> {
    fn by_name<T: Named>(specs: &[T]) -> BTreeMap<&str, &T> {
        specs.iter().map(|spec| (spec.name(), spec)).collect()
    }
    let (old, new) = (by_name(old), by_name(new));
    let mut lines = Vec::new();
    for (name, spec) in &new {
        let path = format!("{}.{name}", T::BLOCK);
        let Some(before) = old.get(name) else {
            lines.push(format!("{path}: added"));
            continue;
        };
        if before.retiring() && !spec.retiring() {
            lines.push(format!("{path}: kept (its pending removal is canceled)"));
        }
        lines.extend(before.leaves(&path).changes(&spec.leaves(&path)));
    }
    let gone = old.iter().filter(|(name, spec)| !new.contains_key(*name) && !spec.retiring());
    lines.extend(
        gone.map(|(name, _)| format!("{}.{name}: removed{}", T::BLOCK, left(T::BLOCK, name))),
    );
    lines
}

fn fleet_leaves(spec: &FleetSpec) -> Leaves {
    let mut leaves = Leaves::default();
    if let Some(settings) = &spec.settings {
        settings_leaves(&mut leaves, settings);
        super::identity::add_leaves(&mut leaves, &settings.issuers);
        if let Some(notifier) = &settings.notifier {
            notifier::add_leaves(&mut leaves, "server.notifier", notifier);
        }
        if let Some(spec) = &settings.notifications {
            notifications::add_leaves(&mut leaves, spec);
        }
    }
    let policy = match spec.policy_yaml.len() {
        0 => "built-in".to_owned(),
        bytes => format!("a policy of {bytes} bytes"),
    };
    leaves.put_shown_as("server.health_policy".to_owned(), &spec.policy_yaml, &policy);
    leaves
}

fn settings_leaves(leaves: &mut Leaves, settings: &Settings) {
    for (key, millis) in [
        ("server.heartbeat_interval", settings.heartbeat_interval_ms),
        ("server.heartbeat_timeout", settings.heartbeat_timeout_ms),
        ("server.health_check_interval", settings.health_check_interval_ms),
        ("server.autoscale_interval", settings.autoscale_interval_ms),
        ("server.breaker.window", settings.breaker_window_ms),
        ("instance_manager.registration_timeout", settings.registration_timeout_ms),
        ("instance_manager.stale_check_interval", settings.stale_check_interval_ms),
        ("instance_manager.retain_terminated", settings.retain_terminated_ms),
        ("instance_manager.launch_timeout", settings.launch_timeout_ms),
        ("instance_manager.orphan_sweep_interval", settings.orphan_sweep_interval_ms),
        ("instance_manager.orphan_min_age", settings.orphan_min_age_ms),
    ] {
        leaves.put(key.to_owned(), format_millis(millis));
    }
    for (key, millis) in [
        ("server.interruption_lead", settings.interruption_lead_ms),
        ("server.maintenance_limit", settings.maintenance_limit_ms),
        ("instance_manager.boot_timeout", settings.boot_timeout_ms),
        ("instance_manager.min_ready_time", settings.min_ready_ms),
        ("instance_manager.launch_backoff", settings.launch_backoff_ms),
    ] {
        leaves.put(key.to_owned(), if millis == 0 { String::new() } else { format_millis(millis) });
    }
    let checks = list(&settings.enabled_health_checks);
    leaves.put("server.enabled_health_checks".to_owned(), checks);
    leaves.put("server.standalone_repair".to_owned(), list(&settings.standalone_repairs));
    let orphans = if settings.orphans_report_only { "report" } else { "terminate" };
    leaves.put("instance_manager.orphans".to_owned(), orphans);
    // Treat the default of `shared_agent_token` as unset, as in earlier releases that lacked the
    // key, so that a file without the key produces no diff.
    let shared = if settings.shared_agent_token_refused { "refuse" } else { "" };
    leaves.put("server.shared_agent_token".to_owned(), shared);
    leaves.put("server.max_registered_nodes".to_owned(), settings.max_registered_nodes);
    leaves.put("server.max_heartbeats_per_second".to_owned(), settings.max_heartbeats_per_second);
    let registrations = settings.max_registrations_per_second;
    leaves.put("server.max_registrations_per_second".to_owned(), registrations);
    for (key, percent) in [
        ("server.breaker.open_above_percent", settings.breaker_open_percent),
        ("server.breaker.close_below_percent", settings.breaker_close_percent),
        ("server.breaker.losses_a_minute_percent", settings.losses_a_minute_percent),
    ] {
        leaves.put(key.to_owned(), percent);
    }
}

fn provider_leaves(path: &str, spec: &ProviderSpec) -> Leaves {
    let mut leaves = Leaves::default();
    for (key, value) in [
        ("type", &spec.r#type),
        ("api_key_env", &spec.api_key_env),
        ("token_env", &spec.token_env),
        ("project", &spec.project),
        ("zone", &spec.zone),
        ("region", &spec.region),
        ("url", &spec.url),
        ("ca_file", &spec.ca_file),
    ] {
        leaves.put(format!("{path}.{key}"), value);
    }
    leaves.put(format!("{path}.gpu_count"), spec.gpu_count);
    for (key, value) in
        spec.options.clone().into_iter().chain(static_hosts::diff_entries(&spec.hosts))
    {
        leaves.put(format!("{path}.{key}"), value);
    }
    for (key, calls) in [
        ("max_calls_per_second", spec.max_calls_per_second),
        ("max_concurrent_calls", spec.max_concurrent_calls),
    ] {
        leaves.put(format!("{path}.{key}"), set(calls));
    }
    leaves
}

fn pool_leaves(path: &str, spec: &PoolSpec) -> Leaves {
    let mut leaves = Leaves::default();
    for (key, value) in [
        ("strategy", spec.strategy.clone()),
        ("instance_type", spec.instance_type.clone()),
        ("region", spec.region.clone()),
        ("zones", list(&spec.zones)),
        ("ssh_keys", list(&spec.ssh_keys)),
        ("min_nodes", spec.min_nodes.to_string()),
        ("max_nodes", spec.max_nodes.to_string()),
        ("cooldown", format_millis(spec.cooldown_ms)),
        ("health.unhealthy_after", spec.unhealthy_after.to_string()),
        ("health.auto_replace", spec.auto_replace.to_string()),
        ("health.repair", list(&spec.repair)),
        ("health.preflight", spec.preflight.clone()),
        ("spares", set(spec.spares)),
        ("spares_from", spec.spares_from.clone()),
        ("health.replace_at_once_percent", set(spec.replace_at_once_percent)),
        ("health.replace_per_hour_percent", set(spec.replace_per_hour_percent)),
        ("max_repurchases_per_hour", set(spec.max_repurchases_per_hour)),
        ("user_data", spec.agent_delivery.clone()),
        ("agent_package", spec.agent_package.clone()),
    ] {
        leaves.put(format!("{path}.{key}"), value);
    }
    for (key, cooldown) in [
        ("scale_up_cooldown", spec.scale_up_cooldown_ms),
        ("scale_down_cooldown", spec.scale_down_cooldown_ms),
    ] {
        leaves.put(format!("{path}.{key}"), cooldown.map(format_millis).unwrap_or_default());
    }
    for (position, provider) in spec.providers.iter().enumerate() {
        let path = format!("{path}.providers[{position}]");
        leaves.put(format!("{path}.name"), &provider.name);
        leaves.put(format!("{path}.priority"), provider.priority);
        leaves.put(format!("{path}.weight"), provider.weight);
        leaves.put(format!("{path}.regions"), list(&provider.regions));
        leaves.put(format!("{path}.instance_type"), &provider.instance_type);
        leaves.put(format!("{path}.market"), &provider.market);
        leaves.put(format!("{path}.reservation"), &provider.reservation);
        leaves.put(format!("{path}.on_demand_base"), set(provider.on_demand_base));
    }
    if !spec.user_data.is_empty() {
        // Only the size is shown, because user data can be long and may contain secrets.
        let shown = format!("a text of {} bytes", spec.user_data.len());
        leaves.put_shown_as(format!("{path}.user_data_file"), &spec.user_data, &shown);
    }
    for (key, value) in &spec.labels {
        leaves.put(format!("{path}.labels.{key}"), format!("`{value}`"));
    }
    if spec.host_repair_timeout_ms > 0 {
        leaves.put(
            format!("{path}.health.host_repair_timeout"),
            format_millis(spec.host_repair_timeout_ms),
        );
    }
    block_leaves(&mut leaves, path, spec);
    super::drift::add_leaves(&mut leaves, path, spec);
    super::fabric::add_leaves(&mut leaves, path, spec);
    super::launch_options::add_leaves(&mut leaves, path, spec);
    leaves
}

/// Adds the values of a pool's optional blocks.
fn block_leaves(leaves: &mut Leaves, path: &str, spec: &PoolSpec) {
    if let Some(checks) = &spec.machine_checks {
        super::machine_checks::add_leaves(leaves, &format!("{path}.health"), checks);
    }
    if let Some(spec) = &spec.budget {
        budget::add_leaves(leaves, &format!("{path}.budget"), spec);
    }
    if let Some(notifier) = &spec.notifier {
        notifier::add_leaves(leaves, &format!("{path}.notifier"), notifier);
    }
    if let Some(workload) = &spec.workload {
        schedulers::add_workload_leaves(leaves, &format!("{path}.workload"), workload);
    }
    if let Some(autoscaling) = &spec.autoscaling {
        autoscaling_leaves(leaves, &format!("{path}.autoscaling"), autoscaling);
    }
    if let Some(metrics) = &spec.metrics {
        metrics_leaves(leaves, &format!("{path}.metrics"), metrics);
    }
    if let Some(bootstrap) = &spec.bootstrap {
        bootstrap_leaves(leaves, path, bootstrap);
    }
}

fn metrics_leaves(leaves: &mut Leaves, path: &str, metrics: &PoolMetricsSpec) {
    leaves.put(format!("{path}.order"), list(&metrics.order));
    let Some(prometheus) = &metrics.prometheus else { return };
    let path = format!("{path}.prometheus");
    for (key, value) in [
        ("url", &prometheus.url),
        ("queries.utilization", &prometheus.utilization_query),
        ("queries.pending_jobs", &prometheus.pending_jobs_query),
        ("queries.queue_depth", &prometheus.queue_depth_query),
        ("token_env", &prometheus.token_env),
        ("username", &prometheus.username),
        ("password_env", &prometheus.password_env),
    ] {
        leaves.put(format!("{path}.{key}"), value);
    }
    leaves.put(format!("{path}.timeout"), format_millis(prometheus.timeout_ms));
}

fn bootstrap_leaves(leaves: &mut Leaves, path: &str, bootstrap: &Bootstrap) {
    let commands = bootstrap.setup_commands.join("\n");
    let shown = format!("{} commands", bootstrap.setup_commands.len());
    leaves.put_shown_as(format!("{path}.setup_commands"), &commands, &shown);
    leaves.put(format!("{path}.ssh_user"), &bootstrap.ssh_user);
    leaves.put(format!("{path}.ssh_private_key_path"), &bootstrap.ssh_private_key_path);
    for (key, millis) in [
        ("ip_wait_timeout", bootstrap.ip_wait_timeout_ms),
        ("ssh_timeout", bootstrap.ssh_timeout_ms),
        ("ssh_connect_timeout", bootstrap.ssh_connect_timeout_ms),
        ("command_timeout", bootstrap.command_timeout_ms),
    ] {
        leaves.put(format!("{path}.{key}"), format_millis(millis));
    }
}

fn autoscaling_leaves(leaves: &mut Leaves, path: &str, autoscaling: &Autoscaling) {
    let Some(strategy) = &autoscaling.strategy else {
        return;
    };
    let mut fallback = None;
    let kind = match strategy {
        Strategy::Reactive(reactive) => {
            leaves.put(format!("{path}.scale_up_at"), reactive.scale_up_at);
            leaves.put(format!("{path}.scale_down_at"), reactive.scale_down_at);
            "reactive"
        }
        Strategy::Demand(_) => "demand",
        Strategy::Queue(queue) => {
            leaves.put(format!("{path}.jobs_per_node"), queue.jobs_per_node);
            "queue"
        }
        Strategy::Scheduled(scheduled) => {
            for (position, window) in scheduled.schedule.iter().enumerate() {
                let days = match window.days.is_empty() {
                    true => "every day".to_owned(),
                    false => list(&window.days),
                };
                let (start, end) = (window.start_hour, window.end_hour);
                let (min, max) = (window.min_nodes, window.max_nodes);
                let text = format!("{days} {start} to {end} h: {min} to {max} nodes");
                leaves.put(format!("{path}.schedule[{position}]"), text);
            }
            leaves.put(format!("{path}.time_zone"), &scheduled.time_zone);
            fallback = scheduled.fallback.as_deref();
            "scheduled"
        }
        Strategy::Predictive(predictive) => {
            leaves.put(format!("{path}.lookback_window"), predictive.lookback_window);
            leaves.put(format!("{path}.growth_factor"), predictive.growth_factor);
            fallback = predictive.fallback.as_deref();
            "predictive"
        }
        Strategy::Composite(composite) => {
            leaves.put(format!("{path}.mode"), &composite.mode);
            for (position, member) in composite.autoscalers.iter().enumerate() {
                autoscaling_leaves(leaves, &format!("{path}.autoscalers[{position}]"), member);
            }
            "composite"
        }
    };
    leaves.put(format!("{path}.type"), kind);
    if let Some(fallback) = fallback {
        autoscaling_leaves(leaves, &format!("{path}.fallback"), fallback);
    }
}

/// Formats a number for which 0 means unset.
fn set(number: u32) -> String {
    if number == 0 { String::new() } else { number.to_string() }
}

fn list(items: &[String]) -> String {
    match items.is_empty() {
        true => String::new(),
        false => format!("[{}]", items.join(", ")),
    }
}
