//! Fills generated proposals with realistic optional fields: locations, prices, parameters,
//! metrics.

use std::collections::BTreeMap;

use navarch_proto::{
    api::{DecidingEvent, HealthEventType},
    fleet::{
        Autoscaling, Bootstrap, DecisionInputs, FleetSpec, NotifierSpec, PoolMetricsSpec, PoolSpec,
        PrometheusSpec, ProviderSpec, Queue, Reactive, Scheduled, Settings, UtilizationSample,
        Window, autoscaling::Strategy, proposal::Kind,
    },
};
use prost_types::Timestamp;

use crate::harness::{pool_spec, provider_spec};

/// Returns a configuration of up to three pools, which is occasionally invalid.
pub(crate) fn spec([one, two, three]: [u8; 3]) -> FleetSpec {
    let maximum = 1 + u32::from(three % 4);
    let mut pools = vec![pool_spec("a", u32::from(one % 3), maximum)];
    if one > 1 {
        pools.push(pool_spec("b", 0, 2));
    }
    if two > 3 {
        pools.push(pool_spec("c", 1, maximum));
    }
    let mut providers = vec![provider_spec("cloud")];
    if one != 5 {
        providers.push(provider_spec("spare"));
    }
    FleetSpec {
        providers,
        pools,
        policy_yaml: format!("policy {}", two % 2),
        ..FleetSpec::default()
    }
}

/// Fills in the optional fields that the random proposal generator leaves empty. `new_id` must be
/// an unused ID.
pub(crate) fn fill(kind: &mut Kind, new_id: &str) {
    match kind {
        Kind::RecordVerdict(verdict) => {
            verdict.deciding_event.iter_mut().for_each(fill_event);
            for finding in &mut verdict.also_found {
                finding.reason = "GPU 1, xid".to_owned();
                finding.event.iter_mut().for_each(fill_event);
            }
        }
        Kind::CordonNode(cordon) => cordon.parameters = parameters(),
        Kind::UncordonNode(uncordon) => {
            uncordon.command_id = new_id.to_owned();
            uncordon.parameters = parameters();
        }
        Kind::DrainNode(drain) => {
            drain.command_id = new_id.to_owned();
            drain.parameters = parameters();
        }
        Kind::QueueCommand(command) => command.parameters = parameters(),
        Kind::AcknowledgeCommand(result) => {
            result.output = "all tests passed".to_owned();
            result.error = "and a warning".to_owned();
        }
        Kind::RequestInstance(order) => {
            order.zone = "eu-1".to_owned();
            order.instance_type = "h100-8x".to_owned();
            order.reason = "2 of 3".to_owned();
        }
        Kind::RecordPurchase(launch) => {
            launch.region = "eu".to_owned();
            launch.zone = "eu-2".to_owned();
            launch.price_per_hour = 2.5;
        }
        Kind::AdoptMachine(machine) => {
            machine.region = "eu".to_owned();
            machine.zone = "eu-1".to_owned();
            machine.instance_type = "h100-8x".to_owned();
            machine.price_per_hour = 2.5;
        }
        Kind::RecordOrphan(orphan) => {
            orphan.region = "eu".to_owned();
            orphan.zone = "eu-1".to_owned();
            orphan.instance_type = "h100-8x".to_owned();
        }
        Kind::SetPoolTarget(decision) => decision.inputs = Some(inputs()),
        Kind::ApplyFleetSpec(apply) => fill_spec(apply.spec.get_or_insert_default()),
        _ => {}
    }
}

fn fill_event(event: &mut DecidingEvent) {
    let time = Timestamp { seconds: 1_700_000_000, nanos: 5 };
    *event = DecidingEvent {
        event_type: HealthEventType::Xid.into(),
        code: 79,
        gpu_index: 1,
        gpu_uuid: "GPU-1".to_owned(),
        message: "GPU has fallen off the bus".to_owned(),
        timestamp: Some(time),
        reported_at: Some(time),
        action: "reset-gpu".to_owned(),
        requested_by: "operator".to_owned(),
        leaves_at: Some(time),
        is_earlier: true,
    };
}

fn texts<const N: usize>(texts: [&str; N]) -> Vec<String> {
    texts.map(str::to_owned).into()
}

fn parameters() -> BTreeMap<String, String> {
    BTreeMap::from([("name".to_owned(), "dcgm".to_owned())])
}

fn inputs() -> DecisionInputs {
    DecisionInputs {
        target: 2,
        size: 2,
        healthy: 2,
        booting: 1,
        replacing: 1,
        min_nodes: 1,
        max_nodes: 3,
        utilization: Some(81.5),
        history: vec![UtilizationSample { at_ms: 5, utilization: 79.0 }],
        pending_jobs: Some(0),
        queue_depth: Some(12),
        provisioning_delay_ms: 90_000,
        now_ms: 9,
        cooldown_until_ms: 8,
        hold_until_ms: 7,
        utilization_origin: "agents".to_owned(),
        pending_jobs_origin: "pushed 2 s ago".to_owned(),
        queue_depth_origin: "prometheus".to_owned(),
        scale_up_after_ms: Some(6),
        scale_down_after_ms: Some(8),
        demand: None,
        floor: None,
    }
}

fn fill_spec(spec: &mut FleetSpec) {
    spec.settings = Some(settings());
    spec.providers.iter_mut().for_each(fill_provider);
    spec.pools.iter_mut().for_each(fill_pool);
}

fn settings() -> Settings {
    Settings {
        heartbeat_interval_ms: 10_000,
        heartbeat_timeout_ms: 60_000,
        enabled_health_checks: texts(["nvml"]),
        retain_terminated_ms: 3_600_000,
        notifier: Some(NotifierSpec {
            r#type: "webhook".to_owned(),
            drain_url: "http://slurm.example/drain".to_owned(),
            headers: parameters(),
            ..NotifierSpec::default()
        }),
        breaker_window_ms: 600_000,
        breaker_open_percent: 60,
        ..Settings::default()
    }
}

fn fill_provider(provider: &mut ProviderSpec) {
    provider.token_env = "CLOUD_TOKEN".to_owned();
    provider.region = "eu".to_owned();
    provider.url = "https://cloud.example".to_owned();
    provider.max_calls_per_second = 5;
}

fn fill_pool(pool: &mut PoolSpec) {
    for provider in &mut pool.providers {
        provider.priority = 1;
        provider.weight = 2;
        provider.regions = texts(["eu"]);
    }
    pool.strategy = "cost".to_owned();
    pool.zones = texts(["eu-1", "eu-2"]);
    pool.ssh_keys = texts(["ops"]);
    pool.unhealthy_after = 2;
    pool.auto_replace = true;
    pool.replace_at_once_percent = 30;
    pool.scale_up_cooldown_ms = Some(30_000);
    pool.bootstrap = Some(Bootstrap {
        setup_commands: texts(["echo one"]),
        ssh_user: "root".to_owned(),
        ..Bootstrap::default()
    });
    pool.metrics = Some(PoolMetricsSpec {
        order: texts(["prometheus", "pushed"]),
        prometheus: Some(PrometheusSpec {
            url: "https://prometheus.example".to_owned(),
            queue_depth_query: "sum(jobs)".to_owned(),
            ..PrometheusSpec::default()
        }),
    });
    let reactive = Reactive { scale_up_at: 80.0, scale_down_at: 20.0 };
    let queue = Autoscaling { strategy: Some(Strategy::Queue(Queue { jobs_per_node: 10 })) };
    let nights = Window { days: texts(["sunday"]), end_hour: 6, max_nodes: 2, ..Window::default() };
    let scheduled = Scheduled {
        schedule: vec![nights],
        fallback: Some(Box::new(queue)),
        time_zone: "Europe/Berlin".to_owned(),
    };
    let by_name = pool.name == "a";
    let strategy = if by_name {
        Strategy::Reactive(reactive)
    } else {
        Strategy::Scheduled(Box::new(scheduled))
    };
    pool.autoscaling = Some(Autoscaling { strategy: Some(strategy) });
}
