use std::sync::Arc;

use serde_json::{Value, json};

use super::{gpu_clients::changed_labels, snapshot, volumes::Storage};
use crate::SchedulerNode;

const LABEL: &str = "nvidia.com/gpu.deploy.device-plugin";

fn describe(status: &Value, pods: Vec<Value>) -> SchedulerNode {
    let node = json!({ "metadata": { "name": "a" }, "status": status });
    let nodes = [Arc::new(serde_json::from_value(node).unwrap())];
    let pods: Vec<_> =
        pods.into_iter().map(|pod| Arc::new(serde_json::from_value(pod).unwrap())).collect();
    snapshot::build(
        &nodes,
        &pods,
        &Storage::default(),
        &super::queued::Queued::default(),
        None,
        600_000,
    )
    .nodes
    .remove(0)
}

fn pod(kind: &str, owner: &str, container: &str) -> Value {
    let owners = json!([{ "kind": kind, "name": owner, "controller": true }]);
    json!({
        "metadata": { "namespace": "gpu", "name": "p", "ownerReferences": owners },
        "spec": { "nodeName": "a", "nodeSelector": { LABEL: "true" }, "containers": [{ "name": container }] },
    })
}

#[test]
fn pausing_and_resuming_change_no_label_value_that_another_party_set() {
    for (old, paused, resumed) in [
        ("true", Some("paused-by-navarch-f1"), None),
        ("paused-by-navarch-f1", None, Some("true")),
        ("false", None, None),
        ("paused-for-driver-upgrade", None, None),
        ("paused-by-navarch-f1_paused-for-driver-upgrade", None, None),
    ] {
        let labels = json!({ LABEL: old, "nvidia.com/gpu.deploy.driver": "true" });
        let labels = serde_json::from_value(labels).unwrap();
        for (tag, new) in [(Some("f1"), paused), (None, resumed)] {
            assert_eq!(changed_labels(&labels, tag), new.map(|new| json!({ LABEL: new })), "{old}");
        }
    }
}

#[test]
fn device_plugin_is_distinguished_from_the_other_pods_of_its_chart() {
    for (kind, owner, container, is_plugin) in [
        ("DaemonSet", "nvidia-device-plugin-daemonset", "main", true),
        ("DaemonSet", "renamed", "nvidia-device-plugin-ctr", true),
        ("DaemonSet", "nvidia-gpu-device-plugin-large-cos", "nvidia-gpu-device-plugin", true),
        ("DaemonSet", "nvidia-device-plugin-mps-control-daemon", "mps-control-daemon-ctr", false),
        ("Job", "nvidia-device-plugin", "nvidia-device-plugin", false),
    ] {
        let node = describe(&json!({}), vec![pod(kind, owner, container)]);
        assert_eq!(node.gpu_clients.plugin.is_some(), is_plugin, "{owner}");
    }
}

#[test]
fn terminating_gpu_client_counts_as_running_until_a_minute_after_its_grace_period() {
    let ready = json!({ "conditions": [{ "type": "Ready", "status": "True" }] });
    for (deleted, running) in [("1970-01-01T00:09:30Z", 1), ("1970-01-01T00:08:30Z", 0)] {
        let mut pod = pod("DaemonSet", "nvidia-device-plugin", "main");
        pod["metadata"]["deletionTimestamp"] = deleted.into();
        let clients = describe(&ready, vec![pod]).gpu_clients;
        assert_eq!((clients.running.len(), clients.plugin), (running, None));
    }
}

#[test]
fn gpus_that_are_not_allocatable_are_counted_without_access_to_resource_slices() {
    for (name, capacity, allocatable, expected) in [
        ("nvidia.com/gpu", "8", "0", (8, Some(0))),
        ("nvidia.com/gpu", "32", "28", (4, Some(28))),
        ("nvidia.com/mig-1g.10gb", "56", "49", (7, None)),
    ] {
        let status =
            json!({ "capacity": { name: capacity }, "allocatable": { name: allocatable } });
        let node = describe(&status, Vec::new());
        assert_eq!((node.gpu_clients.withheld, node.gpus), expected);
    }
}

#[test]
fn dcgm_is_also_paused_in_a_cluster_with_dynamic_resource_allocation() {
    for key in ["nvidia.com/gpu.deploy.dcgm-dra", "nvidia.com/gpu.deploy.dcgm-exporter-dra"] {
        let labels = serde_json::from_value(json!({ key: "true" })).unwrap();
        let paused = json!({ key: "paused-by-navarch-f1" });
        assert_eq!(changed_labels(&labels, Some("f1")), Some(paused));
    }
}
