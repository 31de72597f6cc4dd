//! Writes a fleet specification as a configuration file that reads back as the same specification.

mod block;
#[cfg(test)]
mod export_test;
mod health;
mod pool;

use navarch_fleet::role_word;
use navarch_proto::fleet::{
    AccessRule, FleetSpec, Issuer, NotificationsSpec, NotifierSpec, ProviderSpec, Settings,
    StaticHost,
};

pub(crate) use self::block::{Block, text};
use crate::{Yaml, cloud_options};

/// Returns a specification as it was configured, without the pools and providers that are being
/// removed.
pub fn configured(spec: &FleetSpec) -> FleetSpec {
    let mut spec = spec.clone();
    spec.pools.retain(|pool| !pool.retiring);
    spec.providers.retain(|provider| !provider.retiring);
    spec
}

/// Converts a [`configured`] specification to a self-contained configuration file.
pub fn export(spec: &FleetSpec) -> Yaml {
    let settings = spec.settings.as_ref();
    let issuers = settings.iter().flat_map(|one| &one.issuers).map(|one| (&one.name, issuer(one)));
    Block::default()
        .maybe(
            "server",
            settings.map(|one| server(one).text("health_policy_text", &spec.policy_yaml)),
        )
        .maybe("instance_manager", settings.map(instance_manager))
        .block("identity", Block::default().named("issuers", issuers))
        .named("providers", spec.providers.iter().map(|one| (&one.name, provider(one))))
        .named("pools", spec.pools.iter().map(|one| (&one.name, pool::pool(one))))
        .into()
}

fn server(all: &Settings) -> Block {
    let breaker = Block::default()
        .duration("window", all.breaker_window_ms)
        .nonzero("open_above_percent", all.breaker_open_percent)
        .nonzero("close_below_percent", all.breaker_close_percent)
        .nonzero("losses_a_minute_percent", all.losses_a_minute_percent);
    let checks = all.enabled_health_checks.iter().map(|name| text(name));
    Block::default()
        .duration("heartbeat_interval", all.heartbeat_interval_ms)
        .duration("heartbeat_timeout", all.heartbeat_timeout_ms)
        .duration("health_check_interval", all.health_check_interval_ms)
        .duration("autoscale_interval", all.autoscale_interval_ms)
        .maybe("enabled_health_checks", Some(Yaml::List(checks.collect())))
        .nonzero("max_registered_nodes", all.max_registered_nodes)
        .nonzero("max_heartbeats_per_second", all.max_heartbeats_per_second)
        .nonzero("max_registrations_per_second", all.max_registrations_per_second)
        .duration("interruption_lead", all.interruption_lead_ms)
        .duration("maintenance_limit", all.maintenance_limit_ms)
        .texts("standalone_repair", &all.standalone_repairs)
        .maybe_plain("shared_agent_token", all.shared_agent_token_refused.then_some("refuse"))
        .block("breaker", breaker)
        .maybe("notifier", all.notifier.as_ref().map(notifier))
        .maybe("notifications", all.notifications.as_ref().map(notifications))
}

fn instance_manager(all: &Settings) -> Block {
    Block::default()
        .duration("boot_timeout", all.boot_timeout_ms)
        .duration("registration_timeout", all.registration_timeout_ms)
        .duration("stale_check_interval", all.stale_check_interval_ms)
        .duration("launch_timeout", all.launch_timeout_ms)
        .duration("orphan_sweep_interval", all.orphan_sweep_interval_ms)
        .duration("orphan_min_age", all.orphan_min_age_ms)
        .duration("min_ready_time", all.min_ready_ms)
        .duration("launch_backoff", all.launch_backoff_ms)
        .maybe_duration("retain_terminated", Some(all.retain_terminated_ms))
        .text("orphans", if all.orphans_report_only { "report" } else { "terminate" })
}

fn notifier(spec: &NotifierSpec) -> Block {
    let has_timeout = spec.r#type == "webhook" || spec.timeout_ms != crate::notifier::TIMEOUT_MS;
    let webhook = Block::default()
        .text("cordon_url", &spec.cordon_url)
        .text("uncordon_url", &spec.uncordon_url)
        .text("drain_url", &spec.drain_url)
        .text("drain_status_url", &spec.drain_status_url)
        .text("health_url", &spec.health_url)
        .text_map("headers", &spec.headers)
        .duration("timeout", if has_timeout { spec.timeout_ms } else { 0 });
    let slurm = spec.slurm.as_ref().map(|one| {
        Block::default()
            .text("url", &one.url)
            .text("user", &one.user)
            .text("jwt_key_file", &one.jwt_key_file)
            .text("token_env", &one.token_env)
    });
    let kubernetes = spec.kubernetes.as_ref().map(|one| {
        Block::default().text("kubeconfig", &one.kubeconfig).text("context", &one.context)
    });
    Block::default()
        .text("type", &spec.r#type)
        .block("webhook", webhook)
        .maybe("slurm", slurm)
        .maybe("kubernetes", kubernetes)
}

fn notifications(spec: &NotificationsSpec) -> Block {
    Block::default()
        .text("url", &spec.url)
        .text("url_env", &spec.url_env)
        .text("template", &spec.template)
        .text_map("headers", &spec.headers)
        .duration("timeout", spec.timeout_ms)
}

fn issuer(issuer: &Issuer) -> Block {
    let rule = |rule: &AccessRule| {
        Block::default()
            .text("claim", &rule.claim)
            .text("has", &rule.has)
            .text("role", role_word(rule.role()))
            .texts("pools", &rule.pools)
    };
    Block::default()
        .text("url", &issuer.url)
        .text("audience", &issuer.audience)
        .text("client_secret_env", &issuer.client_secret_env)
        .text("ca_file", &issuer.ca_file)
        .text("name", &issuer.name_claim)
        .texts("scopes", &issuer.scopes)
        .list("rules", issuer.rules.iter().map(rule))
}

fn provider(spec: &ProviderSpec) -> Block {
    Block::default()
        .text("type", &spec.r#type)
        .text("url", &spec.url)
        .text("api_key_env", &spec.api_key_env)
        .text("token_env", &spec.token_env)
        .text("ca_file", &spec.ca_file)
        .text("project", &spec.project)
        .text("region", &spec.region)
        .text("zone", &spec.zone)
        .nonzero("gpu_count", spec.gpu_count)
        .nonzero("max_calls_per_second", spec.max_calls_per_second)
        .nonzero("max_concurrent_calls", spec.max_concurrent_calls)
        .merge(cloud_options::write(&spec.options))
        .list("hosts", spec.hosts.iter().map(host))
}

fn host(host: &StaticHost) -> Block {
    Block::default()
        .text("address", &host.address)
        .nonzero("ssh_port", host.ssh_port)
        .text("instance_type", &host.instance_type)
        .text("zone", &host.zone)
        .nonzero("gpu_count", host.gpu_count)
        .nonzero("price_per_hour", host.price_per_hour)
        .text("bmc_url", &host.bmc_url)
        .text("bmc_user", &host.bmc_user)
        .text("bmc_password_env", &host.bmc_password_env)
        .text("bmc_fingerprint", &host.bmc_fingerprint)
        .text("topology", &host.topology)
        .text("nvlink_domain", &host.nvlink_domain)
        .nonzero("out_of_service", host.out_of_service)
}
