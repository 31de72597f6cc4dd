use std::sync::Arc;

use navarch_host::{SharedRng, SystemSpawner};
use navarch_proto::{
    api::{
        ApplyFleetRequest, GpuMetrics, GpuProcesses, NodeMetadata, NodeMetrics, RegisterNodeRequest,
    },
    fleet::{CordonNode, RegisterNode, proposal::Kind},
};
use navarch_store::{FleetStore, liveness::Liveness};
use tonic::Status;

use crate::{
    auth::principal::Principal,
    local::LocalApi,
    operator::{
        apply_fleet,
        instance::held_machines_test::{accept, fleet_with},
    },
};

const TWO: &str = "min_nodes: 2, max_nodes: 2";
const ONE: &str = "max_nodes: 1";

fn file(keys: &str) -> String {
    format!(
        "providers: {{cloud: {{type: http, url: 'https://cloud.invalid', region: eu}}}}\n\
         pools: {{a: {{provider: cloud, instance_type: h100-8x, {keys}}}}}"
    )
}

/// A pool with the nodes `m1` and `m2`.
struct Fixture {
    store: FleetStore,
    liveness: Arc<Liveness>,
}

impl Fixture {
    fn new(keys: &str, utilizations: [Option<f64>; 2]) -> Self {
        let store = fleet_with(navarch_config::parse_fleet(&file(keys), "").unwrap());
        let (fleet, liveness) = (store.view().fleet, Arc::<Liveness>::default());
        for (node, utilization) in fleet.nodes().zip(utilizations) {
            let metrics = utilization.map(|utilization_percent| NodeMetrics {
                gpu_metrics: vec![GpuMetrics { utilization_percent, ..Default::default() }],
                ..Default::default()
            });
            liveness.record_heartbeat(
                node.number,
                store.log_time_ms() + 1,
                metrics.as_ref(),
                10_000,
            );
        }
        Self { store, liveness }
    }

    /// Returns the notes of an `apply`.
    async fn apply(&self, keys: &str, dry_run: bool, force: bool) -> Result<String, Status> {
        let (spawner, rng) = (SystemSpawner::current(), SharedRng::seeded(1));
        let api = LocalApi::new(self.store.clone(), Arc::clone(&self.liveness), spawner, rng);
        let request = ApplyFleetRequest { yaml: file(keys), dry_run, force, ..Default::default() };
        Ok(apply_fleet(api.call(Principal::Operator), request).await?.message.notes.concat())
    }

    async fn needs_force(&self, keys: &str) -> bool {
        self.apply(keys, true, false).await.unwrap().contains("(needs --force)")
    }
}

#[tokio::test(flavor = "current_thread")]
async fn lower_max_nodes_that_removes_a_busy_machine_is_applied_only_with_force() {
    let pool = Fixture::new(TWO, [Some(90.0), Some(50.0)]);
    let refusal = pool.apply(ONE, false, false).await.unwrap_err();
    let expected = "from 2 to 1, which removes nodes that may have work: m2; apply with --force";
    assert!(refusal.message().contains(expected), "{refusal}");
    assert_eq!(pool.store.view().fleet.pool("a").unwrap().target, 2);
    assert!(pool.apply(ONE, false, true).await.unwrap().ends_with("m2"));
    assert_eq!(pool.store.view().fleet.pool("a").unwrap().target, 1);
    assert!(!pool.needs_force("max_nodes: 1, cooldown: 1m").await, "the scale-down has begun");
}

#[tokio::test(flavor = "current_thread")]
async fn change_needs_force_only_if_it_removes_a_machine_that_is_not_known_to_be_idle() {
    let (busy, idle) = (Some(90.0), Some(0.0));
    let window = "max_nodes: 2, autoscaling: {type: scheduled, fallback: {type: queue}, \
                  schedule: [{start: 0, end: 24, max_nodes: 1}]}";
    let spare = "min_nodes: 1, max_nodes: 2, spares: 1";
    for (before, utilizations, after, expected) in [
        (TWO, [busy, busy], ONE, true),
        (TWO, [None, None], ONE, true),
        (TWO, [busy, idle], ONE, false),
        (TWO, [busy, busy], window, true),
        (TWO, [busy, busy], "max_nodes: 2", false),
        (TWO, [busy, busy], "max_nodes: 2, autoscaling: {type: reactive}", false),
        ("min_nodes: 2, max_nodes: 9", [busy, busy], TWO, false),
        (spare, [busy, busy], "min_nodes: 1, max_nodes: 2", true),
        (spare, [busy, idle], "min_nodes: 1, max_nodes: 2", false),
    ] {
        let needs_force = Fixture::new(before, utilizations).needs_force(after).await;
        assert_eq!(needs_force, expected, "{before} to {after} at {utilizations:?}");
    }
}

#[tokio::test(flavor = "current_thread")]
async fn idle_node_in_maintenance_does_not_stand_in_for_the_busy_one_that_is_removed() {
    let pool = Fixture::new(TWO, [Some(0.0), Some(90.0)]);
    accept(
        &pool.store,
        Kind::CordonNode(CordonNode { node_id: "m1".into(), ..Default::default() }),
    );
    assert!(pool.needs_force(ONE).await);
}

#[tokio::test(flavor = "current_thread")]
async fn machine_with_a_process_on_idle_gpus_counts_as_busy() {
    let pool = Fixture::new(TWO, [Some(0.0), Some(0.0)]);
    for node in pool.store.view().fleet.nodes() {
        let labels = [(navarch_fleet::GPU_PROCESSES_LABEL.to_owned(), "true".to_owned())].into();
        let request = Some(RegisterNodeRequest {
            node_id: node.id.to_string(),
            provider: "cloud".to_owned(),
            metadata: Some(NodeMetadata { labels, ..Default::default() }),
            ..Default::default()
        });
        accept(&pool.store, Kind::RegisterNode(RegisterNode { request, ..Default::default() }));
        let processes = GpuProcesses { in_use: true, ..Default::default() };
        pool.liveness.witnesses().record_processes(node.number, processes, pool.store.log_time());
    }
    assert!(pool.needs_force(ONE).await);
    pool.apply(ONE, false, true).await.unwrap();
    let keys = "max_nodes: 1, scheduler: {ignore_gpu_processes: true}";
    let notes = pool.apply(keys, true, false).await.unwrap();
    assert!(notes.ends_with("now removes surplus nodes whose GPUs are in use: m1"), "{notes}");
}
