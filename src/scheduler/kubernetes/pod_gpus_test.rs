use serde_json::{Value, json};

use super::{
    devices::Devices,
    queued::Queued,
    snapshot::build,
    snapshot_test::{node, read},
    volumes::Storage,
};
use crate::{GpuName, GpuSet, Room, SchedulerNode};

fn pod(name: &str, owner: &str, limits: Value) -> Value {
    json!({
        "metadata": { "namespace": "web", "name": name, "uid": name,
            "ownerReferences": [{ "kind": owner, "name": "owner", "controller": true }] },
        "spec": { "nodeName": "a", "containers": [{ "resources": { "limits": limits } }] },
    })
}

fn nodes(
    nodes: &[Value],
    pods: &[Value],
    claims: &[Value],
    slices: &[Value],
) -> Vec<SchedulerNode> {
    let (claims, slices) = (read(claims), read(slices));
    let devices = Devices::new(&claims, &slices, &[]);
    build(
        &read(nodes),
        &read(pods),
        &Storage::default(),
        &Queued::default(),
        Some(&devices),
        1_795_773_600_000,
    )
    .nodes
}

fn ids(all: &[&str]) -> GpuSet {
    GpuSet::These(all.iter().map(|id| GpuName::Id((*id).to_owned())).collect())
}

#[test]
fn gpus_of_a_pod_are_known_only_if_its_status_lists_all_that_it_has_requested() {
    let set = |limits: Value, listed: &[&str], change: fn(&mut Value)| {
        let mut pod = pod("one", "Job", limits);
        let resources: Vec<_> = listed.iter().map(|id| json!({ "resourceID": id })).collect();
        let status = json!([{ "name": "nvidia.com/gpu", "resources": resources }]);
        pod["status"] = json!({ "containerStatuses": [{ "allocatedResourcesStatus": status }] });
        change(&mut pod);
        nodes(&[node("True", json!({}))], &[pod], &[], &[])[0].work[0].gpu_set.clone()
    };
    let two = || json!({ "nvidia.com/gpu": "2", "rdma/hca": "1" });
    assert_eq!(set(two(), &["GPU-a::3", "GPU-b"], |_| ()), ids(&["GPU-a", "GPU-b"]));
    assert_eq!(set(two(), &["GPU-a"], |_| ()), GpuSet::Unknown);
    assert_eq!(set(json!({ "rdma/hca": "1", "example.com/fuse": "1" }), &[], |_| ()), ids(&[]));
    assert_eq!(set(json!({ "nvidia.com/mig-1g.10gb": "1" }), &[], |_| ()), GpuSet::Unknown);
    let hints: [fn(&mut Value); 3] = [
        |pod| pod["metadata"]["annotations"] = json!({ "gpu-fraction": "0.5" }),
        |pod| pod["spec"]["runtimeClassName"] = json!("nvidia"),
        |pod| {
            pod["spec"]["containers"][0]["env"] =
                json!([{ "name": "NVIDIA_VISIBLE_DEVICES", "value": "all" }])
        },
    ];
    for hint in hints {
        assert_eq!(set(json!({}), &[], hint), GpuSet::Unknown);
    }
}

#[test]
fn claim_names_its_gpus_and_a_tainted_gpu_is_not_offered() {
    let gpu = |name: &str, uuid: &str, effect: &str| {
        let attributes = json!({ "type": { "string": "gpu" }, "uuid": { "string": uuid } });
        json!({ "name": name, "attributes": attributes, "taints": [{ "effect": effect }] })
    };
    let slice = |driver: &str, devices: Value| json!({ "spec": { "driver": driver, "nodeName": "a", "pool": { "name": "a" }, "devices": devices } });
    let slices = [
        slice(
            "gpu.nvidia.com",
            json!([gpu("gpu-0", "GPU-a", "NoSchedule"), gpu("gpu-1", "GPU-b", "None")]),
        ),
        slice("compute-domain.nvidia.com", json!([{ "name": "channel-0" }])),
    ];
    let result =
        |driver: &str, device: &str| json!({ "driver": driver, "pool": "a", "device": device });
    let results = [
        result("gpu.nvidia.com", "gpu-0"),
        result("gpu.nvidia.com", "gpu-2"),
        result("compute-domain.nvidia.com", "channel-0"),
    ];
    let claim = json!({ "metadata": { "namespace": "web", "name": "c" },
        "status": { "allocation": { "devices": { "results": results } } } });
    let mut pod = pod("one", "Job", json!({}));
    pod["spec"]["resourceClaims"] = json!([{ "name": "gpus", "resourceClaimName": "c" }]);
    let (node, pods) = ([node("True", json!({}))], [pod]);
    let seen = nodes(&node, &pods, &[claim], &slices).remove(0);
    let names = vec![GpuName::Id("GPU-a".to_owned()), GpuName::Number(2)];
    assert_eq!((seen.work[0].gpus, &seen.work[0].gpu_set), (2, &GpuSet::These(names)));
    assert_eq!((seen.gpus, seen.gpu_capacity, seen.gpu_clients.withheld), (Some(1), Some(2), 1));
    assert_eq!(nodes(&node, &pods, &[], &slices)[0].work[0].gpu_set, GpuSet::Unknown);
}

#[test]
fn other_devices_do_not_hide_the_number_of_gpus_but_partitions_do() {
    let capacity = |other: &str| {
        let resources = json!({ "nvidia.com/gpu": "8", other: "1" });
        let mut node = node("True", resources.clone());
        node["status"]["capacity"] = resources;
        nodes(&[node], &[], &[], &[])[0].gpu_capacity
    };
    assert_eq!(
        (capacity("devices.kubevirt.io/kvm"), capacity("nvidia.com/mig-1g.10gb")),
        (Some(8), None)
    );
}

#[test]
fn each_free_gpu_is_a_place_for_only_one_replica_and_pending_pods_go_first() {
    let mut cordoned = node("True", json!({ "nvidia.com/gpu": "8", "pods": "9" }));
    cordoned["spec"] =
        json!({ "taints": [{ "key": "navarch.dev/cordoned", "effect": "NoSchedule" }] });
    let mut open = node("True", json!({ "nvidia.com/gpu": "3", "pods": "9" }));
    open["metadata"]["name"] = json!("b");
    let replica = |name: &str, node: &str| {
        let mut pod = pod(name, "ReplicaSet", json!({ "nvidia.com/gpu": "1" }));
        pod["spec"]["nodeName"] = json!(node);
        pod
    };
    let mut choosy = replica("choosy", "a");
    choosy["spec"]["nodeSelector"] = json!({ "pool": "other" });
    let pods = [
        choosy,
        replica("first", "a"),
        replica("second", "a"),
        replica("there", "b"),
        replica("pending", ""),
    ];
    assert_eq!(places(&[cordoned, open], &pods), [false, true, false]);
}

/// Returns whether each replica of the first node has a place on another.
fn places(nodes: &[Value], pods: &[Value]) -> Vec<bool> {
    let snapshot =
        build(&read(nodes), &read(pods), &Storage::default(), &Queued::default(), None, 0);
    let mut room = Room::new(&snapshot, &std::collections::HashSet::new());
    snapshot.nodes[0].work.iter().map(|one| room.take(one)).collect()
}

#[test]
fn job_between_two_attempts_expects_its_missing_pods() {
    let missing = |status: Value| {
        let running = pod("one", "Job", json!({ "nvidia.com/gpu": "8" }));
        let spec =
            json!({ "parallelism": 3, "completions": 4, "template": { "spec": running["spec"] } });
        let job = json!({ "metadata": { "namespace": "web", "name": "owner" }, "spec": spec, "status": status });
        let queued = Queued { jobs: read(&[job]), ..Queued::default() };
        build(&[], &read(&[running]), &Storage::default(), &queued, None, 0)
            .arriving
            .iter()
            .map(|one| one.count)
            .sum::<u32>()
    };
    assert_eq!(missing(json!({})), 0);
    assert_eq!(missing(json!({ "failed": 2 })), 2);
    assert_eq!(missing(json!({ "failed": 2, "succeeded": 2 })), 1);
    assert_eq!(
        missing(json!({ "failed": 7, "conditions": [{ "type": "Failed", "status": "True" }] })),
        0
    );
}

#[test]
fn deleted_pod_on_a_dead_node_is_stranded_if_its_owner_waits_for_it() {
    let pods = ["Job", "StatefulSet", "ReplicaSet", "DaemonSet"].map(|owner| {
        let mut pod = pod(owner, owner, json!({}));
        pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
        pod
    });
    let stranded = |ready| nodes(&[node(ready, json!({}))], &pods, &[], &[]).remove(0).stranded;
    assert_eq!(stranded("Unknown"), ["Pod web/Job", "Pod web/StatefulSet"]);
    assert_eq!(stranded("True"), [""; 0]);
}
