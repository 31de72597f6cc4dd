use serde_json::{Value, json};

use super::mock_server::client;
use crate::{
    Ending,
    Eviction::{self, Everything, Graceful},
    Scheduler as _, Spared, Work,
};

/// Returns a list response with one Pod owned by a `ReplicaSet`.
fn pods(gpus: u32, is_terminating: bool) -> (u16, Value) {
    let owner = json!({ "kind": "ReplicaSet", "name": "owner", "controller": true });
    let limits = if gpus > 0 { json!({ "nvidia.com/gpu": gpus.to_string() }) } else { json!({}) };
    let mut metadata =
        json!({ "namespace": "web", "name": "a", "uid": "u", "ownerReferences": [owner] });
    if is_terminating {
        metadata["deletionTimestamp"] = json!("2999-01-01T00:00:00Z");
    }
    let spec = json!({ "nodeName": "n", "containers": [{ "resources": { "limits": limits } }] });
    (200, json!({ "items": [{ "metadata": metadata, "spec": spec }] }))
}

fn refusal(code: u16, cause: &str, message: &str) -> (u16, Value) {
    let causes = json!([{ "reason": cause, "message": message }]);
    (code, json!({ "code": code, "message": message, "details": { "causes": causes } }))
}

/// Runs an eviction and returns its error message, if any, and the HTTP methods that it used.
async fn evict(eviction: Eviction, answers: &[(u16, Value)]) -> (String, Vec<String>) {
    let (scheduler, script, _folder) = client(answers.to_vec()).await;
    let error_text = scheduler
        .evict("n", eviction, &Spared::default())
        .await
        .err()
        .map(|error| error.to_string());
    let requests = &script.lock().unwrap().requests;
    let methods = requests.iter().map(|request| request.split(' ').next().unwrap().to_owned());
    (error_text.unwrap_or_default(), methods.collect())
}

#[tokio::test]
async fn eviction_waits_for_terminating_non_gpu_pods_until_the_deadline() {
    let terminating = "these Pods are still terminating: Pod web/a";
    let done = || (201, json!({}));
    for (eviction, answers, error_text) in [
        (Graceful, vec![pods(0, false), done()], terminating),
        (Graceful, vec![pods(0, true)], terminating),
        (Everything, vec![pods(0, false), done()], terminating),
        (Everything, vec![pods(0, true)], ""),
        // Eviction succeeds without waiting for a GPU Pod to exit, because the drain separately
        // waits until the node has no GPU Pods.
        (Graceful, vec![pods(8, false), done()], ""),
        (Graceful, vec![(200, json!({ "items": [] }))], ""),
    ] {
        assert_eq!(evict(eviction, &answers).await.0, error_text, "{eviction:?} {answers:?}");
    }
}

#[tokio::test]
async fn pod_disruption_budget_blocks_eviction_until_the_deadline() {
    let budget = || refusal(429, "DisruptionBudget", "The disruption budget b needs 1");
    let (error_text, methods) = evict(Graceful, &[pods(8, false), budget()]).await;
    assert_eq!(error_text, "Pod web/a: The disruption budget b needs 1");
    assert_eq!(methods, ["GET", "POST"]);
    let (error_text, methods) =
        evict(Everything, &[pods(8, false), budget(), (200, json!({})), (200, json!({}))]).await;
    assert_eq!(
        (error_text.as_str(), &methods[..]),
        ("", &["GET", "POST", "PATCH", "DELETE"].map(String::from)[..])
    );
    let forbidden = refusal(403, "", "User \"navarch\" cannot delete resource \"pods\"");
    let (error_text, _) =
        evict(Everything, &[pods(8, false), budget(), forbidden.clone(), forbidden]).await;
    assert!(
        error_text.contains("budget b") && error_text.contains("scheduler.yaml"),
        "{error_text}"
    );
}

#[tokio::test]
async fn eviction_stops_waiting_for_a_pod_stuck_terminating_if_the_kubelet_is_unresponsive() {
    let mut overdue = pods(0, true);
    overdue.1["items"][0]["metadata"]["deletionTimestamp"] = json!("2001-01-01T00:00:00Z");
    for (ready, is_done) in [("True", false), ("False", false), ("Unknown", true)] {
        let status = json!({ "conditions": [{ "type": "Ready", "status": ready }] });
        let node = json!({ "metadata": { "name": "n" }, "status": status });
        let (error_text, _) = evict(Graceful, &[overdue.clone(), (200, node)]).await;
        assert_eq!(error_text.is_empty(), is_done, "{ready}: {error_text}");
    }
}

#[tokio::test]
async fn pod_disruption_budget_protects_a_dead_pod_only_while_it_is_ready() {
    for (ready, is_deleted) in [("True", false), ("Unknown", false), ("False", true)] {
        let mut listed = pods(8, false);
        listed.1["items"][0]["status"] =
            json!({ "conditions": [{ "type": "Ready", "status": ready }] });
        let answers = vec![
            listed,
            refusal(429, "DisruptionBudget", "no"),
            (200, json!({})),
            (200, json!({})),
        ];
        let (scheduler, _script, _folder) = client(answers).await;
        let pod = Work { handle: "web/a".to_owned(), attempt: "u".to_owned(), ..Work::default() };
        assert_eq!(scheduler.end("n", &pod, Ending::Dead).await.is_ok(), is_deleted, "{ready}");
    }
}
