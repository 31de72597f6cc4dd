use navarch_proto::fleet::{
    Autoscaling, BootDisk, Bootstrap, Budget, PoolMetricsSpec, PoolProvider, PoolSpec,
    PoolTopology, Window, autoscaling::Strategy,
};

use super::{Block, health, notifier};
use crate::{Yaml, cloud_options};

pub(super) fn pool(pool: &PoolSpec) -> Block {
    let spares = match pool.spares_per_nvlink_domain {
        true => Block::default().block(
            "spares",
            Block::default().plain("count", pool.spares).text("per", "nvlink-domain"),
        ),
        false => Block::default().nonzero("spares", pool.spares),
    };
    let workload = pool.workload.as_ref().map(|one| {
        Block::default()
            .text("partition", &one.partition)
            .text_map("node_labels", &one.node_labels)
            .duration("drain_deadline", one.drain_deadline_ms)
            .text("fatal_deadline", &crate::schedulers::fatal_deadline(one))
            .nonzero("ignore_gpu_processes", one.ignores_gpu_processes)
            .duration("join_timeout", one.join_timeout_ms)
    });
    let drift = pool.drift.as_ref().map(|one| {
        Block::default()
            .text("action", "replace")
            .text("max_unavailable", &one.max_unavailable)
            .text("max_surge", &one.max_surge)
    });
    let windows = pool.maintenance_windows.iter().map(|one| {
        Block::default()
            .texts("days", &one.days)
            .plain("start", one.start_hour)
            .plain("end", one.end_hour)
            .text("time_zone", &one.time_zone)
    });
    machines(pool)
        .plain("min_nodes", pool.min_nodes)
        .plain("max_nodes", pool.max_nodes)
        .merge(spares)
        .text("spares_from", &pool.spares_from)
        .nonzero("max_repurchases_per_hour", pool.max_repurchases_per_hour)
        .maybe_duration("cooldown", Some(pool.cooldown_ms))
        .maybe_duration("scale_up_cooldown", pool.scale_up_cooldown_ms)
        .maybe_duration("scale_down_cooldown", pool.scale_down_cooldown_ms)
        .maybe("autoscaling", pool.autoscaling.as_ref().map(autoscaling))
        .maybe("metrics", pool.metrics.as_ref().map(metrics))
        .maybe("budget", pool.budget.as_ref().map(budget))
        .block("health", health::health(pool))
        .named(
            "active_checks",
            pool.active_checks.iter().map(|one| (&one.name, health::active_check(one))),
        )
        .maybe("topology", pool.topology.as_ref().map(topology))
        .maybe("notifier", pool.notifier.as_ref().map(notifier))
        .maybe("workload", workload)
        .maybe("drift", drift)
        .list("maintenance_windows", windows)
}

/// Returns the keys that decide where machines are launched, and how they are set up.
fn machines(pool: &PoolSpec) -> Block {
    Block::default()
        .list("providers", pool.providers.iter().map(provider))
        .text("strategy", &pool.strategy)
        .text("instance_type", &pool.instance_type)
        .text("region", &pool.region)
        .texts("zones", &pool.zones)
        .plain("single_zone", pool.single_zone)
        .texts("ssh_keys", &pool.ssh_keys)
        .text_map("labels", &pool.labels)
        .merge(pool.boot_disk.as_ref().map(boot_disk).unwrap_or_default())
        .merge(cloud_options::write(&pool.launch_options))
        .text("user_data", &pool.agent_delivery)
        .text("user_data_text", &pool.user_data)
        .text("agent_package", &pool.agent_package)
        .merge(pool.bootstrap.as_ref().map(bootstrap).unwrap_or_default())
}

fn provider(entry: &PoolProvider) -> Block {
    Block::default()
        .text("name", &entry.name)
        .nonzero("priority", entry.priority)
        .maybe_plain("weight", (entry.weight > 1).then_some(entry.weight))
        .texts("regions", &entry.regions)
        .text("instance_type", &entry.instance_type)
        .text("market", &entry.market)
        .text("reservation", &entry.reservation)
        .nonzero("on_demand_base", entry.on_demand_base)
        .merge(entry.boot_disk.as_ref().map(boot_disk).unwrap_or_default())
        .merge(cloud_options::write(&entry.launch_options))
}

fn boot_disk(disk: &BootDisk) -> Block {
    Block::default()
        .text("image", &disk.image)
        .nonzero("disk_gb", disk.size_gb)
        .text("disk_type", &disk.r#type)
}

fn bootstrap(ssh: &Bootstrap) -> Block {
    Block::default()
        .texts("setup_commands", &ssh.setup_commands)
        .text("ssh_user", &ssh.ssh_user)
        .text("ssh_private_key_path", &ssh.ssh_private_key_path)
        .duration("ip_wait_timeout", ssh.ip_wait_timeout_ms)
        .duration("ssh_timeout", ssh.ssh_timeout_ms)
        .duration("ssh_connect_timeout", ssh.ssh_connect_timeout_ms)
        .duration("command_timeout", ssh.command_timeout_ms)
}

fn budget(budget: &Budget) -> Block {
    Block::default()
        .plain("dollars_a_month", budget.dollars_a_month)
        .list("at", budget.at_percent.iter().map(|percent| Yaml::Scalar(percent.to_string())))
        .maybe_plain("then", budget.hold.then_some("hold"))
}

fn topology(topology: &PoolTopology) -> Block {
    Block::default()
        .plain("from_provider", !topology.ignores_provider)
        .nonzero("node_labels", !topology.label_prefix.is_empty())
        .text("label_prefix", &topology.label_prefix)
}

fn metrics(metrics: &PoolMetricsSpec) -> Block {
    let prometheus = metrics.prometheus.as_ref().map(|one| {
        let queries = Block::default()
            .text("utilization", &one.utilization_query)
            .text("pending_jobs", &one.pending_jobs_query)
            .text("queue_depth", &one.queue_depth_query);
        Block::default()
            .text("url", &one.url)
            .text("token_env", &one.token_env)
            .text("username", &one.username)
            .text("password_env", &one.password_env)
            .duration("timeout", one.timeout_ms)
            .block("queries", queries)
    });
    Block::default().texts("order", &metrics.order).maybe("prometheus", prometheus)
}

fn autoscaling(spec: &Autoscaling) -> Block {
    let of_type = |name| Block::default().text("type", name);
    let window = |one: &Window| {
        Block::default()
            .texts("days", &one.days)
            .plain("start", one.start_hour)
            .plain("end", one.end_hour)
            .plain("min_nodes", one.min_nodes)
            .plain("max_nodes", one.max_nodes)
    };
    match &spec.strategy {
        None => Block::default(),
        Some(Strategy::Demand(_)) => of_type("demand"),
        Some(Strategy::Queue(one)) => of_type("queue").plain("jobs_per_node", one.jobs_per_node),
        Some(Strategy::Reactive(one)) => of_type("reactive")
            .plain("scale_up_at", one.scale_up_at)
            .plain("scale_down_at", one.scale_down_at),
        Some(Strategy::Scheduled(one)) => of_type("scheduled")
            .text("time_zone", &one.time_zone)
            .list("schedule", one.schedule.iter().map(window))
            .maybe("fallback", one.fallback.as_deref().map(autoscaling)),
        Some(Strategy::Predictive(one)) => of_type("predictive")
            .plain("lookback_window", one.lookback_window)
            .plain("growth_factor", one.growth_factor)
            .maybe("fallback", one.fallback.as_deref().map(autoscaling)),
        Some(Strategy::Composite(one)) => of_type("composite")
            .text("mode", &one.mode)
            .list("strategies", one.autoscalers.iter().map(autoscaling)),
    }
}
