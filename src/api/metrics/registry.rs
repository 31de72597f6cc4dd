//! The metrics served at `/metrics`. Only the leader exports fleet gauges, so that a sum over all
//! replicas is correct. Every replica exports metrics about itself.

use std::{collections::BTreeMap, sync::atomic::AtomicU64};

use navarch_analysis::pool_info;
use navarch_fleet::LogTime;
use navarch_proto::api::{HealthStatus, NodeStatus, PoolInfo};
use navarch_store::{LeadershipState, View};
use prometheus_client::{
    encoding::{EncodeLabelSet, text::encode},
    metrics::{counter::Counter, family::Family, gauge::Gauge},
    registry::Registry,
};

use super::{backup_series, fleet_series};
use crate::call::Api;
use crate::redundancy::Redundancy;

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeStatusLabels {
    status: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct NodeHealthLabels {
    node_id: String,
    status: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ProviderLabels {
    provider: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct PoolLabels {
    pool: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BreakerLabels {
    scope: String,
    name: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct ControllerLabels {
    controller: String,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct BuildLabels {
    version: String,
    replica: String,
}

type Real = Gauge<f64, AtomicU64>;

/// The name, help text and value function of a per-pool gauge.
type PoolSeries = (&'static str, &'static str, fn(&PoolInfo) -> u32);

/// Renders all metrics of this replica in the OpenMetrics text format.
pub(crate) fn expose(api: &Api) -> String {
    let mut registry = Registry::with_prefix("navarch");
    let view = api.store.view();
    replica_series(&mut registry, api, &view);
    voter_series(&mut registry, api);
    connection_series(&mut registry, api);
    api.metrics.calls.register(&mut registry);
    api.metrics.health.register(&mut registry);
    backup_series::register(&mut registry, &api.metrics.backups, &view);
    fleet_series::of_replica(&mut registry, api);
    let usable = u64::from(api.health_evaluator.problem(&view.fleet).is_none());
    let help = "1 if the health policy compiles on this replica; if 0, health events are treated as \
         degraded";
    gauge(&mut registry, "health_policy_usable", help, usable);
    if let LeadershipState::Leading { .. } = api.store.leadership_state() {
        let is_anonymous =
            api.auth.settings.get().is_some_and(|security| {
                security.metrics() == navarch_config::MetricsAccess::Anonymous
            });
        fleet_series(&mut registry, &view, !is_anonymous);
        if !is_anonymous {
            super::lifecycle_series::register_faulty_gpus(&mut registry, &view.fleet);
        }
        pool_series(&mut registry, &view);
        breaker_series(&mut registry, &view, api.store.log_time());
        controller_series(&mut registry, api);
        fleet_series::of_fleet(&mut registry, api, &view, api.store.log_time());
    }
    let mut text = String::new();
    // Writing to a string cannot fail.
    let _ = encode(&mut text, &registry);
    text
}

fn gauge(registry: &mut Registry, name: &str, help: &str, value: u64) {
    let gauge = Gauge::<i64>::default();
    gauge.set(i64::try_from(value).unwrap_or(i64::MAX));
    registry.register(name, help, gauge);
}

fn real(registry: &mut Registry, name: &str, help: &str, value: f64) {
    let gauge = Real::default();
    gauge.set(value);
    registry.register(name, help, gauge);
}

fn counter(registry: &mut Registry, name: &str, help: &str, value: u64) {
    let counter = Counter::<u64>::default();
    counter.inc_by(value);
    registry.register(name, help, counter);
}

fn replica_series(registry: &mut Registry, api: &Api, view: &View) {
    let status = api.replica().status();
    let leads = u64::from(api.store.leadership_state().session().is_some());
    gauge(
        registry,
        "leader",
        "1 if this replica is the Raft leader and has committed the entry that starts its \
         leadership, otherwise 0",
        leads,
    );
    gauge(registry, "raft_term", "Current Raft term of this replica", status.term);
    let help = "Index of the last log entry applied by this replica";
    gauge(registry, "raft_applied_index", help, view.index);
    let help = "Index of the last log entry stored by this replica";
    gauge(registry, "raft_last_log_index", help, status.last_log);
    let help = "Index of the last log entry that this replica knows is committed";
    gauge(registry, "raft_committed_index", help, status.committed);
    let help = "Number of replicas in the group";
    gauge(registry, "raft_replicas", help, status.replicas.len() as u64);
    let help = "Index of the last log entry in the latest snapshot";
    gauge(registry, "raft_snapshot_index", help, status.snapshot);
    let help = "Health reports that this replica proposed to the Raft log; excludes reports that \
        were skipped because they changed nothing";
    counter(registry, "health_reports_logged", help, api.metrics.logged_reports.get());
    let differs = api.replica().has_diverged() || status.state_mismatch.is_some();
    let help = "1 if this replica's state differs from that of a majority, or if the states differ \
        and no majority is equal, otherwise 0";
    gauge(registry, "raft_state_mismatch", help, u64::from(differs));
    let syncs = status.log_syncs;
    let help = "Batches written to the Raft log and synced since this replica started";
    counter(registry, "log_syncs", help, syncs.count);
    real(
        registry,
        "log_sync_seconds",
        "Total time spent writing and syncing Raft log batches, in seconds",
        syncs.total.as_secs_f64(),
    );
    let help = "Longest time spent writing and syncing one Raft log batch, in seconds";
    real(registry, "log_longest_sync_seconds", help, syncs.longest.as_secs_f64());
    let help = "Log index of the entry with which the latest leader started its leadership";
    gauge(registry, "session", help, view.fleet.session().id.0);
    let help = "Feature level of the group, which determines the features that are enabled";
    gauge(registry, "level", help, u64::from(view.fleet.level()));
    let builds = Family::<BuildLabels, Gauge>::default();
    let version = env!("CARGO_PKG_VERSION").to_owned();
    builds.get_or_create(&BuildLabels { version, replica: status.name }).set(1);
    registry.register(
        "build_info",
        "Always 1, labeled with this replica's name and version",
        builds,
    );
}

/// Registers the metrics of the other replicas. Only the leader counts voters, because a follower
/// does not know which are live.
fn voter_series(registry: &mut Registry, api: &Api) {
    let group = api.replica_list();
    let round_trips = Family::<[(&str, String); 1], Real>::default();
    for peer in &group.replicas {
        if let Some(us) = peer.round_trip_us {
            round_trips.get_or_create(&[("peer", peer.name.clone())]).set(f64::from(us) / 1e6);
        }
    }
    let help = "Round-trip time from this replica to another, in seconds";
    registry.register("peer_round_trip_seconds", help, round_trips);
    let redundancy = Redundancy::of(&group);
    if let Some(live) = redundancy.live() {
        gauge(registry, "raft_voters", "Number of voting replicas", redundancy.voters() as u64);
        let help = "Voters that respond to the leader, are healthy and are up to date, including the leader";
        gauge(registry, "raft_live_voters", help, live as u64);
    }
}

fn connection_series(registry: &mut Registry, api: &Api) {
    let connections = &api.metrics.connections;
    let open = "Open client connections";
    gauge(registry, "connections_open", open, connections.open() as u64);
    let accepted = "Client connections accepted since this replica started";
    counter(registry, "connections_accepted", accepted, connections.accepted());
    let refused =
        "Client connections refused because of the connection limit or a backlog of TLS handshakes";
    counter(registry, "connections_refused", refused, connections.refused());
    let help = "Registrations that this replica asked agents to retry later, because of overload";
    counter(
        registry,
        "registrations_deferred",
        help,
        api.liveness.refused_connections().deferrals(),
    );
}

/// Registers the aggregate node metrics, and also per-node metrics if `names_nodes` is set.
fn fleet_series(registry: &mut Registry, view: &View, names_nodes: bool) {
    let statuses = Family::<NodeStatusLabels, Gauge>::default();
    let health = Family::<NodeHealthLabels, Real>::default();
    let mut gpus = BTreeMap::<&str, i64>::new();
    for status in [
        NodeStatus::Active,
        NodeStatus::Cordoned,
        NodeStatus::Draining,
        NodeStatus::Unhealthy,
        NodeStatus::Terminated,
    ] {
        statuses.get_or_create(&NodeStatusLabels { status: word(status.as_str_name()) }).set(0);
    }
    for node in view.fleet.nodes() {
        let status = word(node.status().as_str_name());
        statuses.get_or_create(&NodeStatusLabels { status }).inc();
        let value = match node.health_status() {
            HealthStatus::Healthy => 1.0,
            HealthStatus::Degraded => 0.5,
            HealthStatus::Unhealthy | HealthStatus::Unknown => 0.0,
        };
        let labels = NodeHealthLabels {
            node_id: node.id.as_str().to_owned(),
            status: word(node.health_status().as_str_name()),
        };
        health.get_or_create(&labels).set(value);
        let gpu_count = if node.is_gone() { 0 } else { i64::from(node.gpu_count) };
        *gpus.entry(&node.provider).or_default() += gpu_count;
    }
    let totals = Family::<ProviderLabels, Gauge>::default();
    for (provider, count) in gpus {
        totals.get_or_create(&ProviderLabels { provider: provider.to_owned() }).set(count);
    }
    registry.register("nodes", "Nodes by status", statuses.clone());
    registry.register("nodes_total", "Nodes by status (old name of navarch_nodes)", statuses);
    let help = "1 healthy, 0.5 degraded, 0 unhealthy or unknown";
    if names_nodes {
        registry.register("node_health_status", help, health);
    }
    registry.register("gpus", "GPUs of registered nodes by provider", totals.clone());
    registry.register(
        "gpus_total",
        "GPUs of registered nodes by provider (old name of navarch_gpus)",
        totals,
    );
    let help = "Health events retained across all nodes for rules with time windows";
    gauge(registry, "health_history_events", help, view.fleet.remembered_events() as u64);
    let help = "Health events dropped or evicted because the health event history was full";
    counter(registry, "health_history_displaced", help, view.fleet.displaced_events());
}

fn pool_series(registry: &mut Registry, view: &View) {
    let failed = "Consecutive instances launched for a pool that never became ready";
    let families: [PoolSeries; 6] = [
        ("pool_target", "Desired number of instances in a pool", |pool| pool.target),
        ("pool_size", "Number of running, pending and provisioning instances in a pool", |pool| {
            pool.size
        }),
        (
            "pool_occupancy",
            "Number of instances in a pool that are not confirmed terminated",
            |pool| pool.occupancy,
        ),
        ("pool_min_nodes", "Minimum number of instances in a pool", |pool| pool.min_nodes),
        ("pool_max_nodes", "Maximum number of instances in a pool", |pool| pool.max_nodes),
        ("pool_failed_launches", failed, |pool| pool.failed_launches),
    ];
    let pools: Vec<_> = view.fleet.pools().map(|pool| pool_info(&view.fleet, pool)).collect();
    for (name, help, value) in families {
        let family = Family::<PoolLabels, Gauge>::default();
        let is_limit = matches!(name, "pool_min_nodes" | "pool_max_nodes");
        for pool in pools.iter().filter(|pool| !(is_limit && pool.external)) {
            let labels = PoolLabels { pool: pool.name.clone() };
            family.get_or_create(&labels).set(i64::from(value(pool)));
        }
        registry.register(name, help, family);
    }
}

fn breaker_series(registry: &mut Registry, view: &View, now: LogTime) {
    let family = Family::<BreakerLabels, Gauge>::default();
    for key in view.fleet.all_breakers() {
        let open = view.fleet.breaker(&key).is_some_and(|breaker| breaker.is_open(now));
        let labels =
            BreakerLabels { scope: key.scope.as_str().to_owned(), name: key.name.to_string() };
        family.get_or_create(&labels).set(i64::from(open));
    }
    let help = "1 while a pool, zone or fleet circuit breaker is open, which stops nodes from being \
         replaced or marked as lost";
    registry.register("breaker_open", help, family);
}

fn controller_series(registry: &mut Registry, api: &Api) {
    let failed = Family::<ControllerLabels, Gauge>::default();
    let duration = Family::<ControllerLabels, Real>::default();
    for report in (api.reports)() {
        let labels = ControllerLabels { controller: report.controller.clone() };
        failed.get_or_create(&labels).set(i64::from(report.failed));
        duration.get_or_create(&labels).set(report.duration_us as f64 / 1e6);
    }
    let help = "Number of steps that failed in a controller's most recent run";
    registry.register("controller_failed_steps", help, failed);
    let help = "Duration of a controller's most recent run, in seconds";
    registry.register("controller_pass_seconds", help, duration);
}

/// Converts a status enum name to its label value, such as `NODE_STATUS_ACTIVE` to `active`.
fn word(name: &str) -> String {
    let word = name.strip_prefix("NODE_STATUS_").or_else(|| name.strip_prefix("HEALTH_STATUS_"));
    word.unwrap_or(name).to_ascii_lowercase()
}

#[cfg(test)]
mod tests {
    use navarch_proto::{
        api::{GpuInfo, RegisterNodeRequest},
        fleet::{RegisterNode, proposal::Kind},
    };
    use navarch_store::{
        Author,
        testing::{TestGroup, propose},
    };

    use super::*;

    #[tokio::test(flavor = "current_thread")]
    async fn gpu_count_metric_counts_each_node_once_and_node_id_labels_can_be_disabled() {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        for node_id in ["n1", "n2", "n2"] {
            let request = RegisterNodeRequest {
                node_id: node_id.to_owned(),
                provider: "rack".to_owned(),
                gpus: vec![GpuInfo::default(); 8],
                ..RegisterNodeRequest::default()
            };
            let register = RegisterNode { request: Some(request), ..RegisterNode::default() };
            propose(&store, Kind::RegisterNode(register), &Author::caller("agent")).unwrap();
        }
        let mut registry = Registry::default();
        fleet_series(&mut registry, &store.view(), true);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        assert!(text.contains("gpus_total{provider=\"rack\"} 16"), "{text}");
        assert!(text.contains("node_id=\"n1\""), "{text}");

        let (mut registry, mut text) = (Registry::default(), String::new());
        fleet_series(&mut registry, &store.view(), false);
        encode(&mut text, &registry).unwrap();
        assert!(text.contains("nodes_total") && !text.contains("n1"), "{text}");
    }
}
