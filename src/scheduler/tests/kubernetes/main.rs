//! Tests the Kubernetes client against a real API server, with only the permissions from
//! `deploy/kubernetes/scheduler.yaml`.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod cluster;
mod kubeconfigs;
mod proxy;
mod settled;
mod watches;

use std::time::Duration;

use navarch_host::Clock;
use navarch_scheduler::{
    Eviction, Scheduler as _, SchedulerError, SchedulerNode, Snapshot, Spared,
};
use serde_json::{Value, json};

use self::{
    cluster::{Binaries, Cluster},
    settled::Kubernetes,
};

const PODS: &str = "/api/v1/namespaces/default/pods";
const BUDGETS: &str = "/apis/policy/v1/namespaces/default/poddisruptionbudgets";

#[tokio::test]
async fn kubernetes_client_works_against_a_real_api_server_with_the_bundled_rbac_rules() {
    let binaries = match Binaries::find() {
        Ok(binaries) => binaries,
        Err(why) => {
            navarch_testing::skip(&why);
            return;
        }
    };
    let cluster = Cluster::start(&binaries).await;
    cluster.apply_manifest().await;
    let scheduler = cluster.scheduler(&cluster.token().await);
    pods_wait_for_machines(&cluster, &scheduler).await;
    cordons_keep_other_taints(&cluster, &scheduler).await;
    removed_taint_leaves_a_stale_mark(&cluster, &scheduler).await;
    slinky_drains_without_taking_an_operators_cordon(&cluster, &scheduler).await;
    evictions_respect_budgets(&cluster, &scheduler).await;
    eviction_waits_for_small_pods(&cluster, &scheduler).await;
    terminating_namespace_is_not_an_error(&cluster, &scheduler).await;
    health_is_a_condition(&cluster, &scheduler).await;
    listings_have_several_pages(&cluster, &scheduler).await;
    auth_errors_include_remedy(&cluster).await;
}

/// Creates a node with 8 GPUs.
async fn add_node(cluster: &Cluster, name: &str) {
    let spec = json!({ "providerID": format!("aws:///eu/i-{name}") });
    let node = json!({ "metadata": { "name": name }, "spec": spec });
    cluster.admin_request("POST", "/api/v1/nodes", node).await;
    let room = json!({ "cpu": "8", "memory": "8Gi", "pods": "99", "nvidia.com/gpu": "8" });
    let status = json!({ "status": { "capacity": room, "allocatable": room } });
    cluster.admin_request("PATCH", &format!("/api/v1/nodes/{name}/status"), status).await;
}

/// Returns a Pod manifest with an owner of the given kind, or without an owner if the kind is
/// empty.
fn pod(name: &str, owner: &str, gpus: u32) -> Value {
    let limits = if gpus > 0 { json!({ "nvidia.com/gpu": gpus }) } else { json!({}) };
    let container = json!({ "name": "it", "image": "it", "resources": { "limits": limits } });
    // A later Pod with the same owner UID would count as an evicted Pod that has returned.
    let uid = format!("owner-of-{name}");
    let owner = json!({ "apiVersion": "apps/v1", "kind": owner, "name": "owner", "uid": uid, "controller": true });
    let owners = if owner["kind"] == "" { json!([]) } else { json!([owner]) };
    json!({
        "metadata": { "name": name, "labels": { "app": name }, "ownerReferences": owners },
        "spec": { "containers": [container] },
    })
}

/// Creates a Pod on `node` and marks it as running, as a kubelet would.
async fn run_pod(cluster: &Cluster, node: &str, mut pod: Value) {
    pod["spec"]["nodeName"] = json!(node);
    let created = cluster.admin_request("POST", PODS, pod).await;
    let ready = json!({ "type": "Ready", "status": "True" });
    let status = json!({ "status": { "phase": "Running", "conditions": [ready] } });
    let name = created["metadata"]["name"].as_str().unwrap();
    cluster.admin_request("PATCH", &format!("{PODS}/{name}/status"), status).await;
}

/// Completes the deletion of Pods, as a kubelet does once their containers have stopped.
async fn finish_pods(cluster: &Cluster, pods: &[&str]) {
    for pod in pods {
        cluster
            .admin_request("DELETE", &format!("{PODS}/{pod}?gracePeriodSeconds=0"), Value::Null)
            .await;
    }
}

/// Creates a disruption budget that allows no evictions, including the status that its controller
/// would write.
async fn add_budget(cluster: &Cluster, name: &str, app: &str) {
    let selector = json!({ "matchLabels": { "app": app } });
    let budget = json!({ "metadata": { "name": name }, "spec": { "minAvailable": 1, "selector": selector } });
    cluster.admin_request("POST", BUDGETS, budget).await;
    let status = json!({
        "observedGeneration": 1, "disruptionsAllowed": 0, "currentHealthy": 1, "desiredHealthy": 1, "expectedPods": 1,
    });
    cluster
        .admin_request("PATCH", &format!("{BUDGETS}/{name}/status"), json!({ "status": status }))
        .await;
}

fn node<'a>(snapshot: &'a Snapshot, name: &str) -> &'a SchedulerNode {
    snapshot.nodes.iter().find(|node| node.name == name).unwrap()
}

/// Returns the IDs of the work on a node.
async fn work(scheduler: &Kubernetes, name: &str) -> Vec<String> {
    let snapshot = scheduler.snapshot().await.unwrap();
    node(&snapshot, name).work.iter().map(|work| work.id.clone()).collect()
}

/// Polls for up to a minute until a snapshot satisfies the condition.
async fn wait_for(scheduler: &Kubernetes, predicate: impl Fn(&Snapshot) -> bool) -> Snapshot {
    let clock = Clock::system();
    let mut snapshot = Snapshot::default();
    for _ in 0..300 {
        snapshot = scheduler.snapshot().await.unwrap();
        if predicate(&snapshot) {
            return snapshot;
        }
        clock.sleep(Duration::from_millis(200)).await;
    }
    panic!("timed out waiting for the expected snapshot: {snapshot:?}");
}

/// Checks that unschedulable GPU Pods are reported as demand, and are scheduled only after the node
/// is uncordoned.
async fn pods_wait_for_machines(cluster: &Cluster, scheduler: &Kubernetes) {
    add_node(cluster, "gpus").await;
    scheduler.hold("gpus", "XID 79").await.unwrap();
    cluster.admin_request("POST", PODS, pod("train", "Job", 8)).await;
    let mut claims = pod("claims", "", 1);
    claims["spec"]["volumes"] =
        json!([{ "name": "data", "persistentVolumeClaim": { "claimName": "absent" } }]);
    claims["spec"]["nodeSelector"] = json!({ "pool": "training" });
    cluster.admin_request("POST", PODS, claims).await;
    cluster.admin_request("POST", PODS, pod("small", "", 0)).await;
    let snapshot = wait_for(scheduler, |snapshot| snapshot.waiting.len() == 2).await;
    let [train, claims] = &snapshot.waiting[..] else { unreachable!() };
    assert_eq!(
        (train.id.as_str(), train.count, train.per_node["nvidia.com/gpu"]),
        ("Job default/owner", 1, 8)
    );
    assert_eq!(train.not_for_machines, None);
    assert_eq!(claims.node_selector[0][0].to_string(), "pool=training");
    assert_eq!(claims.not_for_machines.as_deref(), Some("a volume that does not exist"));

    scheduler.release("gpus").await.unwrap();
    let is_placed = |snapshot: &Snapshot| node(snapshot, "gpus").work.len() == 2;
    let snapshot = wait_for(scheduler, is_placed).await;
    assert_eq!(snapshot.waiting.len(), 1);
    finish_pods(cluster, &["train", "claims", "small"]).await;
    scheduler.remove("gpus").await.unwrap();
}

/// Checks that cordoning preserves taints that another client adds concurrently.
async fn cordons_keep_other_taints(cluster: &Cluster, scheduler: &Kubernetes) {
    add_node(cluster, "held").await;
    let path = "/api/v1/nodes/held";
    let taint = |key: &str| json!({ "key": key, "value": "h100", "effect": "NoSchedule" });
    let spec = json!({ "spec": { "taints": [taint("gpu")], "unschedulable": true } });
    cluster.admin_request("PATCH", path, spec).await;
    let others = async {
        for number in 0..3 {
            let taint = taint(&format!("other-{number}"));
            let add = json!([{ "op": "add", "path": "/spec/taints/-", "value": taint }]);
            cluster.admin_request("PATCH", path, add).await;
        }
    };
    let (held, ()) = tokio::join!(scheduler.hold("held", "XID 79"), others);
    held.unwrap();
    scheduler.hold("held", "XID 79").await.unwrap();
    let snapshot = scheduler.snapshot().await.unwrap();
    let seen = node(&snapshot, "held");
    assert_eq!(seen.cordoned_by_us.as_deref(), Some("XID 79"));
    assert!(seen.cordoned_by_others.is_some());
    assert!(seen.machine_ids.contains(&"i-held".to_owned()), "{seen:?}");
    let spec = async || cluster.admin_request("GET", path, Value::Null).await["spec"].clone();
    // The node has four other taints plus Navarch's.
    assert_eq!(spec().await["taints"].as_array().unwrap().len(), 5);
    for _ in 0..2 {
        scheduler.release("held").await.unwrap();
    }
    let spec = spec().await;
    assert_eq!(
        (spec["taints"].as_array().unwrap().len(), &spec["unschedulable"]),
        (4, &json!(true))
    );
    let snapshot = scheduler.snapshot().await.unwrap();
    assert_eq!(node(&snapshot, "held").cordoned_by_us, None);
    for _ in 0..2 {
        scheduler.remove("held").await.unwrap();
    }
    // Cordoning a removed node succeeds and does nothing.
    scheduler.hold("held", "XID 79").await.unwrap();
    assert!(scheduler.snapshot().await.unwrap().nodes.is_empty());
}

async fn removed_taint_leaves_a_stale_mark(cluster: &Cluster, scheduler: &Kubernetes) {
    let path = "/api/v1/nodes/again";
    let state = async || {
        let snapshot = scheduler.snapshot().await.unwrap();
        let seen = node(&snapshot, "again");
        (seen.cordoned_by_us.is_some(), seen.has_stale_mark)
    };
    add_node(cluster, "again").await;
    scheduler.hold("again", "XID 79").await.unwrap();
    assert_eq!(state().await, (true, false));
    cluster.admin_request("PATCH", path, json!({ "spec": { "taints": null } })).await;
    assert_eq!(state().await, (false, true));
    scheduler.release("again").await.unwrap();
    assert_eq!(state().await, (false, false));
    scheduler.remove("again").await.unwrap();
}

async fn slinky_drains_without_taking_an_operators_cordon(
    cluster: &Cluster,
    scheduler: &Kubernetes,
) {
    const REQUEST: &str = "nodeset.slinky.slurm.net/pod-cordon-requested";
    let (path, pod_path) = ("/api/v1/nodes/slurm", "/api/v1/namespaces/default/pods/worker");
    let get = async |path| cluster.admin_request("GET", path, Value::Null).await;
    let confirm = async |value: Value| {
        let annotations = json!({ "nodeset.slinky.slurm.net/pod-cordon": value });
        let patch = json!({ "metadata": { "annotations": annotations } });
        cluster.admin_request("PATCH", pod_path, patch).await;
    };
    let is_outdated = |snapshot: &Snapshot| node(snapshot, "slurm").ownership.has_outdated_cordon;
    add_node(cluster, "slurm").await;
    let mut worker = pod("worker", "NodeSet", 8);
    worker["metadata"]["ownerReferences"][0]["apiVersion"] = json!("slinky.slurm.net/v1beta1");
    run_pod(cluster, "slurm", worker).await;
    wait_for(scheduler, |snapshot: &Snapshot| !node(snapshot, "slurm").work.is_empty()).await;

    scheduler.hold("slurm", "XID 79").await.unwrap();
    assert_eq!(get(pod_path).await["metadata"]["annotations"][REQUEST], "true");
    assert_eq!(get(path).await["spec"]["unschedulable"], Value::Null);
    confirm(json!("true")).await;
    cluster.admin_request("PATCH", path, json!({ "spec": { "unschedulable": true } })).await;
    scheduler.release("slurm").await.unwrap();
    wait_for(scheduler, |snapshot: &Snapshot| {
        let seen = node(snapshot, "slurm");
        seen.cordoned_by_others.is_some() && seen.cordoned_by_us.is_none()
    })
    .await;

    // A release before 1.3 does not confirm the request.
    confirm(Value::Null).await;
    cluster.admin_request("PATCH", path, json!({ "spec": { "unschedulable": null } })).await;
    scheduler.hold("slurm", "XID 79").await.unwrap();
    for _ in 0..50 {
        if get(path).await["spec"]["unschedulable"] == true {
            break;
        }
        wait_for(scheduler, is_outdated).await;
        scheduler.hold("slurm", "XID 79").await.unwrap();
    }
    assert_eq!(get(path).await["spec"]["unschedulable"], true);
    scheduler.release("slurm").await.unwrap();
    assert_eq!(get(pod_path).await["metadata"]["annotations"][REQUEST], Value::Null);
    assert_eq!(get(path).await["spec"]["unschedulable"], Value::Null);
    finish_pods(cluster, &["worker"]).await;
    scheduler.remove("slurm").await.unwrap();
}

/// Checks that eviction respects disruption budgets and Jobs until the deadline, and then empties
/// the node.
async fn evictions_respect_budgets(cluster: &Cluster, scheduler: &Kubernetes) {
    add_node(cluster, "busy").await;
    for (name, owner, gpus) in [
        ("daemon", "DaemonSet", 0),
        ("kept", "ReplicaSet", 0),
        ("twice", "StatefulSet", 1),
        ("serving", "ReplicaSet", 1),
        ("job", "Job", 6),
        ("bare", "", 0),
    ] {
        run_pod(cluster, "busy", pod(name, owner, gpus)).await;
    }
    for (budget, app) in [("one", "kept"), ("two", "twice"), ("three", "twice")] {
        add_budget(cluster, budget, app).await;
    }
    let all = ["bare", "job", "serving", "twice"].map(|name| format!("Pod default/{name}"));
    assert_eq!(work(scheduler, "busy").await, all);
    scheduler.hold("busy", "XID 79").await.unwrap();
    let why = scheduler
        .evict("busy", Eviction::Graceful, &Spared::default())
        .await
        .unwrap_err()
        .to_string();
    assert!(why.contains("Pod default/kept: The disruption budget one needs 1"), "{why}");
    assert!(why.contains("more than one PodDisruptionBudget"), "{why}");
    let snapshot = scheduler.snapshot().await.unwrap();
    let ending = node(&snapshot, "busy").work.iter().filter(|work| work.ends_by_ms.is_some());
    assert_eq!(ending.map(|work| work.id.as_str()).collect::<Vec<_>>(), ["Pod default/serving"]);

    let why = scheduler
        .evict("busy", Eviction::Everything, &Spared::default())
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(why, "these Pods are still terminating: Pod default/kept");
    let snapshot = scheduler.snapshot().await.unwrap();
    let work_left = &node(&snapshot, "busy").work;
    assert!(work_left.len() == 5 && work_left.iter().all(|work| work.ends_by_ms.is_some()));
    // Only terminating Pods remain, and they must not block a drain after its deadline.
    scheduler.evict("busy", Eviction::Everything, &Spared::default()).await.unwrap();
    finish_pods(cluster, &["kept", "twice", "serving", "job", "bare"]).await;
    for eviction in [Eviction::Graceful, Eviction::Everything] {
        scheduler.evict("busy", eviction, &Spared::default()).await.unwrap();
    }
    assert!(work(scheduler, "busy").await.is_empty());
    cluster.admin_request("GET", &format!("{PODS}/daemon"), Value::Null).await;
}

/// Checks that eviction does not succeed while a reschedulable Pod without GPUs is still
/// terminating.
async fn eviction_waits_for_small_pods(cluster: &Cluster, scheduler: &Kubernetes) {
    run_pod(cluster, "busy", pod("small", "ReplicaSet", 0)).await;
    assert!(work(scheduler, "busy").await.is_empty());
    for _ in 0..2 {
        let why = scheduler
            .evict("busy", Eviction::Graceful, &Spared::default())
            .await
            .unwrap_err()
            .to_string();
        assert_eq!(why, "these Pods are still terminating: Pod default/small");
        assert_eq!(work(scheduler, "busy").await, ["Pod default/small"]);
    }
    // A terminating Pod also keeps a node busy when an operator cordoned it instead of Navarch.
    scheduler.release("busy").await.unwrap();
    let cordon = |is: bool| json!({ "spec": { "unschedulable": is } });
    cluster.admin_request("PATCH", "/api/v1/nodes/busy", cordon(true)).await;
    assert_eq!(work(scheduler, "busy").await, ["Pod default/small"]);
    cluster.admin_request("PATCH", "/api/v1/nodes/busy", cordon(false)).await;
    finish_pods(cluster, &["small"]).await;
    scheduler.evict("busy", Eviction::Graceful, &Spared::default()).await.unwrap();
}

/// Checks that the 403 for an eviction in a terminating namespace is not reported as a missing
/// permission.
async fn terminating_namespace_is_not_an_error(cluster: &Cluster, scheduler: &Kubernetes) {
    let namespaces = "/api/v1/namespaces";
    cluster.admin_request("POST", namespaces, json!({ "metadata": { "name": "old" } })).await;
    let mut pod = pod("last", "ReplicaSet", 0);
    pod["spec"]["nodeName"] = json!("busy");
    cluster.admin_request("POST", &format!("{namespaces}/old/pods"), pod).await;
    cluster.admin_request("DELETE", &format!("{namespaces}/old"), Value::Null).await;
    let why = scheduler
        .evict("busy", Eviction::Graceful, &Spared::default())
        .await
        .unwrap_err()
        .to_string();
    assert_eq!(why, "these Pods are still terminating: Pod old/last");
    let path = format!("{namespaces}/old/pods/last?gracePeriodSeconds=0");
    cluster.admin_request("DELETE", &path, Value::Null).await;
}

/// Checks that health is written as a node condition, and that an unchanged verdict causes no
/// write.
async fn health_is_a_condition(cluster: &Cluster, scheduler: &Kubernetes) {
    let read = async || cluster.admin_request("GET", "/api/v1/nodes/busy", Value::Null).await;
    for (why, status) in [(Some("XID 79"), Some("False")), (Some(""), Some("True")), (None, None)] {
        scheduler.report_health("busy", why).await.unwrap();
        let node = read().await;
        let mut conditions = node["status"]["conditions"].as_array().into_iter().flatten();
        let condition =
            conditions.find(|one| one["type"] == "NavarchHealthy").unwrap_or(&Value::Null);
        assert_eq!(condition["status"].as_str(), status);
        assert_eq!(condition["message"].as_str().unwrap_or_default(), why.unwrap_or_default());
        scheduler.report_health("busy", why).await.unwrap();
        assert_eq!(
            node["metadata"]["resourceVersion"],
            read().await["metadata"]["resourceVersion"]
        );
    }
}

/// Checks that nodes beyond the first page are listed.
async fn listings_have_several_pages(cluster: &Cluster, scheduler: &Kubernetes) {
    for number in 0..250 {
        add_node(cluster, &format!("n{number}")).await;
    }
    let snapshot = scheduler.snapshot().await.unwrap();
    // The cluster has 251 nodes, one more than fits in a page of a list response.
    assert_eq!(snapshot.nodes.len(), 251);
}

/// Checks that authentication and authorization errors include the remedy.
async fn auth_errors_include_remedy(cluster: &Cluster) {
    let refused = cluster.scheduler("nobodys-token").snapshot().await.unwrap_err();
    let has_remedy = |error: &SchedulerError, remedy: &str| matches!(error, SchedulerError::Refused(why) if why.contains(remedy));
    assert!(has_remedy(&refused, "kubectl create token"), "{refused}");
    let scheduler = cluster.scheduler(&cluster.token().await);
    cluster.revoke_permissions().await;
    let refused = scheduler.snapshot().await.unwrap_err();
    assert!(
        has_remedy(&refused, "deploy/kubernetes/scheduler.yaml and apply that file")
            && has_remedy(&refused, "the Helm chart's `mode`"),
        "{refused}"
    );
}
