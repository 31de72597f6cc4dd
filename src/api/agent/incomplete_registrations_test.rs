use std::sync::Arc;

use navarch_proto::{
    api::{GpuInfo, GpuMetrics, NodeCommandType, NodeMetadata, RegisterNodeRequest},
    fleet::{QueueCommand, RegisterNode, proposal::Kind},
};
use navarch_store::{
    Author, FleetStore,
    testing::{START_MS, TestGroup, propose},
};

use super::*;

const LINUX: &str = "6.8.0";
const DAY_MS: u64 = 86_400_000;

/// A group, and its leader's record.
struct Leader {
    _group: TestGroup,
    store: FleetStore,
    incomplete: IncompleteRegistrations,
}

impl Leader {
    fn new() -> Self {
        let group = TestGroup::new();
        let (store, _) = group.leading(1);
        Self { _group: group, store, incomplete: IncompleteRegistrations::default() }
    }

    fn propose(&self, kind: Kind) {
        propose(&self.store, kind, &Author::caller("test")).unwrap();
    }

    fn fleet(&self) -> Arc<FleetState> {
        self.store.view().fleet
    }

    /// Stores a node with one GPU, as another leader would.
    fn store_node(&self, id: &str, kernel: &str, boot_id: &str) {
        let (kernel_version, boot_id) = (kernel.to_owned(), boot_id.to_owned());
        let request = RegisterNodeRequest {
            node_id: id.to_owned(),
            gpus: vec![GpuInfo { uuid: format!("GPU-{id}"), ..GpuInfo::default() }],
            metadata: Some(NodeMetadata { kernel_version, boot_id, ..NodeMetadata::default() }),
            ..RegisterNodeRequest::default()
        };
        self.propose(Kind::RegisterNode(RegisterNode {
            request: Some(request),
            ..RegisterNode::default()
        }));
    }

    /// Registers a node with this leader, and stores no boot ID.
    fn register(&self, id: &str, kernel: &str) {
        self.store_node(id, kernel, "");
        let fleet = self.fleet();
        self.incomplete.record(&fleet, fleet.node(id).unwrap());
    }

    fn heartbeat(&self, id: &str, gpus: usize, after_ms: u64) -> Option<Duration> {
        let gpu_metrics = vec![GpuMetrics::default(); gpus];
        let (fleet, metrics) = (self.fleet(), NodeMetrics { gpu_metrics, ..Default::default() });
        let node = fleet.node(id).unwrap();
        self.incomplete.request(&fleet, node, Some(&metrics), START_MS + after_ms)
    }

    fn asks(&self, id: &str, after_ms: u64) -> bool {
        self.heartbeat(id, 1, after_ms).is_some()
    }
}

#[tokio::test]
async fn node_without_a_boot_id_is_asked_until_it_has_registered_again() {
    let leader = Leader::new();
    leader.store_node("early", LINUX, "");
    assert_eq!([leader.asks("early", 0), leader.asks("early", 30_000)], [true, false]);
    leader.store_node("early", LINUX, "boot-1");
    assert!(!leader.asks("early", DAY_MS));
}

#[tokio::test]
async fn node_that_an_earlier_leader_stored_without_a_boot_id_is_asked_if_it_runs_on_linux() {
    let leader = Leader::new();
    for (id, kernel, boot_id, is_asked) in [
        ("agent", LINUX, "", true),
        ("complete", LINUX, "boot-1", false),
        ("simulated", "simulated", "", false),
        ("load", "", "", false),
    ] {
        leader.store_node(id, kernel, boot_id);
        assert_eq!(leader.asks(id, 0), is_asked, "{id}");
    }
}

#[tokio::test]
async fn agent_that_has_no_boot_id_or_ignores_the_request_is_not_asked_forever() {
    let leader = Leader::new();
    leader.store_node("no-boot-id", LINUX, "");
    leader.store_node("ignores", LINUX, "");
    assert!(leader.asks("no-boot-id", 0));
    leader.register("no-boot-id", LINUX);
    let requests = |id: &str| (1..10_u64).filter(|day| leader.asks(id, day * DAY_MS)).count();
    assert_eq!([requests("no-boot-id"), requests("ignores")], [0, usize::from(MAX_REQUESTS)]);
}

#[tokio::test]
async fn node_is_not_asked_to_register_while_a_gpu_is_missing_or_a_repair_is_pending() {
    let leader = Leader::new();
    leader.store_node("missing", LINUX, "");
    leader.store_node("repaired", LINUX, "");
    leader.propose(Kind::QueueCommand(QueueCommand {
        command_id: "reboot-1".to_owned(),
        node_id: "repaired".to_owned(),
        r#type: NodeCommandType::RunDiagnostic.into(),
        parameters: [("boot_id".to_owned(), String::new())].into_iter().collect(),
        deadline_ms: START_MS + DAY_MS,
    }));
    assert!(!leader.asks("repaired", 0));
    assert_eq!(leader.heartbeat("missing", 0, 0), None);
    assert!(leader.asks("missing", 30_000));
}

#[test]
fn requests_to_register_again_stay_within_the_registration_rate() {
    let mut records = Records::default();
    for now_ms in [START_MS, START_MS + 1_000] {
        let delays: Vec<_> = (0..10_000).filter_map(|_| records.take_turn(now_ms, 100)).collect();
        assert_eq!((delays.len(), delays[99]), (100, Duration::from_millis(990)));
    }
}

#[tokio::test]
async fn gpu_identity_is_requested_only_while_the_node_has_all_its_gpus() {
    let leader = Leader::new();
    leader.store_node("n", LINUX, "");
    let fleet = leader.fleet();
    let node = fleet.node("n").unwrap();
    let asks = |metrics| leader.incomplete.request_gpu_identity(&fleet, node, metrics, START_MS);
    let no_gpus = NodeMetrics::default();
    assert!(asks(None).is_some() && asks(Some(&no_gpus)).is_none());
}
