use serde_json::{Value, json};

use super::pod::*;

/// The current time in these tests: 2026-11-27T10:00:00Z.
const NOW_MS: u64 = 1_795_773_600_000;

fn pod(owner: &str, annotations: Value, spec: Value, status: Value) -> Pod {
    let owners = match owner {
        "" => json!([]),
        kind => json!([{ "kind": kind, "name": "owner", "uid": "o", "controller": true }]),
    };
    let metadata = json!({
        "namespace": "web", "name": "one", "uid": "u", "ownerReferences": owners, "annotations": annotations,
    });
    serde_json::from_value(json!({ "metadata": metadata, "spec": spec, "status": status })).unwrap()
}

fn container(gpus: u32) -> Value {
    json!({ "resources": { "limits": { "cpu": "500m", "nvidia.com/gpu": gpus.to_string() } } })
}

#[test]
fn only_gpu_pods_and_non_reschedulable_pods_make_a_node_busy() {
    let small = || json!({ "containers": [{ "resources": {} }] });
    let with_gpus = || json!({ "containers": [container(8)] });
    let part =
        json!({ "containers": [{ "resources": { "limits": { "nvidia.com/mig-1g.10gb": "1" } } }] });
    let claims = json!({ "containers": [{}], "resourceClaims": [{ "name": "gpu" }] });
    let everywhere = |mut spec: Value| {
        spec["tolerations"] = json!([{ "operator": "Exists" }]);
        spec
    };
    let fixed = |name: &str, value: &str| json!({ name: value });
    let safe = "cluster-autoscaler.kubernetes.io/safe-to-evict";
    for (owner, annotations, spec, role, is_work) in [
        ("DaemonSet", json!({}), with_gpus(), Role::NodeBound, false),
        ("Node", fixed("kubernetes.io/config.mirror", "h"), small(), Role::NodeBound, false),
        ("ReplicaSet", json!({}), small(), Role::Reschedulable, false),
        ("StatefulSet", json!({}), with_gpus(), Role::Reschedulable, true),
        ("ReplicaSet", json!({}), part, Role::Reschedulable, true),
        ("ReplicaSet", json!({}), claims, Role::Reschedulable, true),
        ("ReplicaSet", json!({}), everywhere(small()), Role::NodeBound, false),
        ("ReplicaSet", json!({}), everywhere(with_gpus()), Role::Reschedulable, true),
        ("ReplicaSet", fixed(safe, "false"), small(), Role::RunToCompletion, true),
        ("ReplicaSet", fixed(safe, "on-completion"), small(), Role::RunToCompletion, true),
        ("ReplicaSet", fixed(safe, "true"), small(), Role::Reschedulable, false),
        (
            "StatefulSet",
            fixed("karpenter.sh/do-not-disrupt", "true"),
            small(),
            Role::RunToCompletion,
            true,
        ),
        ("Job", json!({}), small(), Role::RunToCompletion, true),
        ("", json!({}), small(), Role::RunToCompletion, true),
    ] {
        let pod = pod(owner, annotations.clone(), spec.clone(), json!({}));
        let found = (pod.role(), pod.work(true, NOW_MS).is_some());
        assert_eq!(found, (role, is_work), "{owner} {annotations} {spec}");
    }
}

#[test]
fn pod_that_requests_any_extended_resource_makes_its_node_busy() {
    for (resource, amount, is_work) in [
        ("volcano.sh/vgpu-number", "2", true),
        ("habana.ai/gaudi", "8", true),
        ("aliyun.com/gpu-mem", "3", true),
        ("habana.ai/gaudi", "0", false),
        ("hugepages-2Mi", "1Gi", false),
        ("kubernetes.io/batch-cpu", "500", false),
    ] {
        let spec = json!({ "containers": [{ "resources": { "limits": { resource: amount } } }] });
        let pod = pod("ReplicaSet", json!({}), spec, json!({}));
        assert_eq!(pod.work(false, NOW_MS).is_some(), is_work, "{resource}: {amount}");
    }
}

#[test]
fn daemonset_pod_and_safe_to_evict_annotations_change_how_a_drain_treats_a_pod() {
    let daemon = json!({ "cluster-autoscaler.kubernetes.io/daemonset-pod": "true" });
    let safe = json!({ "cluster-autoscaler.kubernetes.io/safe-to-evict": "true" });
    let mut contradictory = safe.clone();
    contradictory["karpenter.sh/do-not-disrupt"] = json!("true");
    for (owner, annotations, gpus, role) in [
        ("ExtendedDaemonSetReplicaSet", &daemon, 0, Role::NodeBound),
        ("", &safe, 0, Role::Reschedulable),
        ("Job", &safe, 0, Role::Reschedulable),
        ("RayCluster", &safe, 8, Role::Reschedulable),
        ("", &safe, 8, Role::RunToCompletion),
        ("", &contradictory, 0, Role::RunToCompletion),
    ] {
        let spec = json!({ "containers": [container(gpus)] });
        let pod = pod(owner, annotations.clone(), spec, json!({}));
        assert_eq!(pod.role(), role, "{owner} {annotations} {gpus}");
    }
}

/// The machine must not be terminated while an evicted Pod is still saving its state.
#[test]
fn terminating_non_gpu_pod_makes_a_node_busy_only_if_the_node_is_cordoned() {
    let mut pod = json!({
        "metadata": { "namespace": "web", "name": "one", "deletionTimestamp": "2026-11-27T10:00:30Z",
            "ownerReferences": [{ "kind": "ReplicaSet", "controller": true }] },
        "spec": {},
    });
    let read = |pod: &Value| serde_json::from_value::<Pod>(pod.clone()).unwrap();
    let work = read(&pod).work(true, NOW_MS).unwrap();
    assert_eq!((work.id.as_str(), work.ends_by_ms), ("Pod web/one", Some(NOW_MS + 30_000)));
    assert_eq!(read(&pod).work(false, NOW_MS), None);
    pod["metadata"]["deletionTimestamp"] = json!("2026-11-27T09:00:00Z");
    assert_eq!(read(&pod).work(true, NOW_MS).unwrap().ends_by_ms, None);
}

#[test]
fn pod_end_time_is_start_time_plus_active_deadline() {
    let spec = json!({ "containers": [{}], "activeDeadlineSeconds": 3600 });
    let pod = pod("Job", json!({}), spec, json!({ "startTime": "2026-11-27T09:30:00Z" }));
    assert_eq!(pod.work(false, NOW_MS).unwrap().ends_by_ms, Some(NOW_MS + 1_800_000));
}

#[test]
fn pod_gpu_request_is_peak_of_init_and_main_containers() {
    let sidecar = |gpus: u32| {
        let mut container = container(gpus);
        container["restartPolicy"] = json!("Always");
        container
    };
    for (init, main, gpus) in [
        (json!([]), json!([container(1), container(2)]), 3),
        (json!([container(4), container(2)]), json!([container(1)]), 4),
        (json!([sidecar(1), container(4)]), json!([container(2)]), 5),
        (json!([sidecar(1)]), json!([container(7)]), 8),
        (json!([]), json!([{}]), 0),
    ] {
        let spec = json!({ "initContainers": init, "containers": main });
        assert_eq!(
            pod("Job", json!({}), spec, json!({}))
                .spec
                .requests()
                .get("nvidia.com/gpu")
                .copied()
                .unwrap_or(0),
            gpus,
            "{init} {main}"
        );
    }
}

#[test]
fn do_not_disrupt_annotation_with_a_duration_protects_a_pod_until_the_duration_elapses() {
    for (owner, value, minutes, expected) in [
        ("ReplicaSet", "1h30m", 89, true),
        ("ReplicaSet", "1.5h", 89, true),
        ("ReplicaSet", "1h30m", 90, false),
        ("ReplicaSet", "-5m", 0, false),
        ("ReplicaSet", "false", 0, false),
        ("DaemonSet", "1h", 0, false),
    ] {
        let annotations = json!({ "karpenter.sh/do-not-disrupt": value });
        let status = json!({ "startTime": "1970-01-01T00:00:00Z" });
        let pod = pod(owner, annotations, json!({}), status);
        assert_eq!(pod.work(false, minutes * 60_000).is_some(), expected, "{value} {minutes}");
    }
}

#[tokio::test]
async fn graceful_drain_does_not_evict_a_pod_before_its_do_not_disrupt_duration_elapses() {
    use crate::{Eviction, Scheduler as _, Spared};
    let metadata = json!({
        "namespace": "web", "name": "one", "annotations": { "karpenter.sh/do-not-disrupt": "1h" },
        "ownerReferences": [{ "kind": "ReplicaSet", "controller": true }],
    });
    let list = json!({ "metadata": {}, "items": [{ "metadata": metadata, "spec": {} }] });
    let answers = vec![(200, list), (201, json!({}))];
    let (cluster, script, _folder) = crate::kubernetes::mock_server::client(answers).await;
    cluster.evict("n1", Eviction::Graceful, &Spared::default()).await.unwrap();
    assert_eq!(script.lock().unwrap().requests.len(), 1);
}
