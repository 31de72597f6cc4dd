use std::sync::Arc;

use serde::de::DeserializeOwned;
use serde_json::{Value, json};

use super::{devices::Devices, queued::Queued, snapshot::build, volumes::Storage};
use crate::{DriverUpgrade, Snapshot};

const NOW_MS: u64 = 1_795_773_600_000;

pub(super) fn read<T: DeserializeOwned>(objects: &[Value]) -> Vec<Arc<T>> {
    objects.iter().map(|one| Arc::new(serde_json::from_value(one.clone()).unwrap())).collect()
}

fn snapshot(nodes: &[Value], pods: &[Value]) -> Snapshot {
    build(
        &read(nodes),
        &read(pods),
        &Storage::default(),
        &Queued::default(),
        Some(&Devices::new(&[], &[], &[])),
        NOW_MS,
    )
}

pub(super) fn node(ready: &str, allocatable: Value) -> Value {
    let conditions = json!([{ "type": "Ready", "status": ready }]);
    json!({ "metadata": { "name": "a" }, "status": { "conditions": conditions, "allocatable": allocatable } })
}

fn pod(owner: &str, requests: Value) -> Value {
    json!({
        "metadata": { "namespace": "web", "name": "one",
            "ownerReferences": [{ "kind": owner, "name": "owner", "controller": true }] },
        "spec": { "containers": [{ "resources": { "limits": requests, "requests": requests } }] },
    })
}

pub(super) fn pending(owner: &str, reason: &str, message: &str) -> Value {
    let mut pod = pod(owner, json!({ "nvidia.com/gpu": "8" }));
    let condition =
        json!({ "type": "PodScheduled", "status": "False", "reason": reason, "message": message });
    pod["status"] = json!({ "conditions": [condition] });
    pod
}

#[test]
fn only_gpu_pods_that_are_pending_for_lack_of_nodes_count_as_autoscaling_demand() {
    let full = || pending("Job", "Unschedulable", "0/3 nodes are available. preemption: none");
    let waiting = snapshot(&[], &[full(), full()]).waiting;
    let [work] = &waiting[..] else { panic!("{waiting:?}") };
    assert_eq!((&*work.id, work.count, work.per_node["nvidia.com/gpu"]), ("Job web/owner", 2, 8));
    assert_eq!((&*work.reason, &work.not_for_machines), ("0/3 nodes are available.", &None));
    let volume =
        pending("Job", "Unschedulable", "pod has unbound immediate PersistentVolumeClaims.");
    for other in [volume, pending("Job", "SchedulingGated", "")] {
        assert!(snapshot(&[], &[other]).waiting[0].not_for_machines.is_some());
    }
    let mut small = full();
    small["spec"]["containers"] = json!([{}]);
    let new = pod("Job", json!({ "nvidia.com/gpu": "8" }));
    assert_eq!(snapshot(&[], &[small, new, pending("DaemonSet", "Unschedulable", "")]).waiting, []);
}

#[test]
fn node_selector_of_a_pod_is_added_to_each_of_its_required_node_affinity_terms() {
    let mut pod = pending("Job", "Unschedulable", "");
    pod["spec"]["nodeSelector"] = json!({ "pool": "a" });
    pod["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"] = json!({
        "nodeSelectorTerms": [
            { "matchExpressions": [{ "key": "spot", "operator": "DoesNotExist" }] },
            { "matchFields": [{ "key": "metadata.name", "operator": "In", "values": ["n"] }] },
        ],
    });
    let terms = snapshot(&[], &[pod]).waiting.remove(0).node_selector;
    let texts: Vec<Vec<String>> =
        terms.iter().map(|term| term.iter().map(ToString::to_string).collect()).collect();
    assert_eq!(texts, [["pool=a", "!spot"], ["pool=a", "metadata.name=n"]]);
}

#[test]
fn usable_node_capacity_is_reduced_by_daemonset_pods_but_not_by_replicaset_pods() {
    let on_node = |owner: &str| {
        let mut pod = pod(owner, json!({ "cpu": "1500m" }));
        pod["spec"]["nodeName"] = json!("a");
        pod
    };
    let node = node("True", json!({ "cpu": "8", "pods": "10" }));
    let seen = snapshot(&[node], &[on_node("DaemonSet"), on_node("ReplicaSet")]).nodes.remove(0);
    let shape = seen.shape.unwrap();
    assert_eq!((shape.resources["cpu"], shape.resources["pods"]), (6_500, 9));
    assert_eq!(seen.used_by_services["cpu"], 1_500);
}

#[test]
fn gpu_count_of_a_node_is_unknown_if_it_uses_mig_or_resource_slices_are_unreadable() {
    let gpus = |allocatable: Value| snapshot(&[node("True", allocatable)], &[]).nodes[0].gpus;
    assert_eq!(gpus(json!({ "nvidia.com/gpu": "7", "rdma/hca": "1k" })), Some(7));
    assert_eq!(gpus(json!({ "nvidia.com/gpu": "0" })), Some(0));
    assert_eq!(gpus(json!({ "nvidia.com/gpu": "4", "nvidia.com/mig-1g.10gb": "28" })), None);
    let unreadable = build(
        &read(&[node("True", json!({}))]),
        &[],
        &Storage::default(),
        &Queued::default(),
        None,
        NOW_MS,
    );
    assert_eq!(unreadable.nodes[0].gpus, None, "the GPUs may be in resource slices");
}

#[test]
fn pod_stuck_terminating_does_not_keep_its_node_busy_if_the_kubelet_is_unresponsive() {
    let mut pod = pod("Job", json!({ "nvidia.com/gpu": "8" }));
    pod["spec"]["nodeName"] = json!("a");
    let work = |ready: &str, pod: &Value| {
        snapshot(&[node(ready, json!({}))], std::slice::from_ref(pod)).nodes[0].work.len()
    };
    assert_eq!(work("Unknown", &pod), 1);
    pod["metadata"]["deletionTimestamp"] = json!("2026-11-27T09:00:00Z");
    assert_eq!((work("True", &pod), work("Unknown", &pod)), (1, 0));
}

#[test]
fn devices_in_resource_claims_and_resource_slices_are_counted_per_dra_driver() {
    let selector = json!({ "cel": { "expression": "device.driver == 'gpu.example.com' && true" } });
    let classes =
        read(&[json!({ "metadata": { "name": "gpu" }, "spec": { "selectors": [selector] } })]);
    let slices = read(&[
        json!({ "spec": { "driver": "gpu.example.com", "nodeName": "a", "devices": [{}, {}, {}],
            "pool": { "name": "a", "generation": 2 } } }),
        json!({ "spec": { "driver": "gpu.example.com", "nodeName": "a", "devices": [{}, {}],
            "pool": { "name": "a", "generation": 1 } } }),
    ]);
    let request = json!({ "exactly": { "deviceClassName": "gpu", "count": 2 } });
    let claims = read(&[json!({
        "metadata": { "namespace": "web", "name": "one-gpu" }, "spec": { "devices": { "requests": [request] } },
    })]);
    let mut pod = pending("Job", "Unschedulable", "");
    pod["spec"] =
        json!({ "resourceClaims": [{ "name": "gpu", "resourceClaimTemplateName": "t" }] });
    pod["status"]["resourceClaimStatuses"] =
        json!([{ "name": "gpu", "resourceClaimName": "one-gpu" }]);
    let (nodes, pods) = (read(&[node("True", json!({}))]), read(&[pod]));
    let found = build(
        &nodes,
        &pods,
        &Storage::default(),
        &Queued::default(),
        Some(&Devices::new(&claims, &slices, &classes)),
        NOW_MS,
    );
    let name = "devices of gpu.example.com";
    assert_eq!((found.waiting[0].per_node[name], found.nodes[0].gpus), (2, None));
    assert_eq!(found.nodes[0].shape.as_ref().unwrap().resources[name], 3);
    let unreadable = build(&nodes, &pods, &Storage::default(), &Queued::default(), None, NOW_MS)
        .waiting
        .remove(0)
        .not_for_machines;
    assert!(unreadable.unwrap().contains("cannot read"));
}

#[test]
fn pending_pod_adds_demand_if_its_nominated_node_is_deleted_or_unresponsive() {
    let mut pod = pending("Job", "Unschedulable", "");
    pod["status"]["nominatedNodeName"] = json!("a");
    let pods = [pod];
    let counts = |nodes: &[Value]| snapshot(nodes, &pods).waiting[0].not_for_machines.is_none();
    assert!(!counts(&[node("True", json!({}))]));
    assert!(counts(&[node("Unknown", json!({}))]));
    assert!(counts(&[]));
}

#[test]
fn driver_upgrade_needs_no_lifted_taint_once_the_new_drivers_validator_is_on_the_node() {
    for (state, daemon, expected) in [
        ("pod-restart-required", "operator-validator", DriverUpgrade::StartingDaemons),
        ("validation-required", "driver", DriverUpgrade::StartingDaemons),
        ("validation-required", "operator-validator", DriverUpgrade::Running),
    ] {
        let (mut node, mut pod) = (node("True", json!({})), pod("DaemonSet", json!({})));
        node["metadata"]["labels"] = json!({ "nvidia.com/gpu-driver-upgrade-state": state });
        node["spec"] = json!({ "unschedulable": true });
        pod["spec"]["nodeName"] = json!("a");
        pod["spec"]["nodeSelector"][format!("nvidia.com/gpu.deploy.{daemon}")] = json!("true");
        let phase = snapshot(&[node], &[pod]).nodes[0].ownership.driver_upgrade;
        assert_eq!(phase, Some(expected), "{state} {daemon}");
    }
}
