use navarch_outbound::{Reply, quote};
use reqwest::StatusCode;
use serde_json::json;

use super::{
    api::{Api, Status, decode, refused},
    node::Node,
    pod::{NOT_TERMINATED, Pod, Role},
};
use crate::{Eviction, SchedulerError};

/// The maximum number of Pods listed in an error message.
const MAX_LISTED_PODS: usize = 3;

/// The result of a request to evict or delete a Pod.
enum Outcome {
    Gone,
    Terminating,
    Refused(String),
}

/// Evicts Pods from a node.
///
/// The caller completes a drain when this call succeeds and the last snapshot shows no work on the
/// node. A snapshot lists a reschedulable Pod without GPUs only while that Pod is terminating, and
/// the last snapshot may predate the eviction. This call therefore fails while such a Pod is
/// terminating.
pub(super) async fn evict(api: &Api, node: &str, eviction: Eviction) -> Result<(), SchedulerError> {
    let now_ms = api.transport().clock.wall_ms();
    let has_to_leave = |pod: Pod| {
        let leaves = match (eviction, pod.role()) {
            (Eviction::Graceful, _) if pod.is_still_protected(now_ms) => false,
            (_, Role::NodeBound) | (Eviction::Graceful, Role::RunToCompletion) => false,
            (_, Role::Reschedulable) | (Eviction::Everything, Role::RunToCompletion) => true,
        };
        leaves.then_some(pod)
    };
    let selector = format!("spec.nodeName={node},{NOT_TERMINATED}");
    let pods = api.list("pods", &selector, has_to_leave).await?;
    let (mut refusals, mut terminating) = (Vec::new(), Vec::new());
    for pod in &pods {
        let was_terminating = pod.is_terminating();
        let outcome = if was_terminating {
            Outcome::Terminating
        } else {
            evict_pod(api, pod, eviction).await?
        };
        match outcome {
            Outcome::Gone => {}
            Outcome::Refused(why) => refusals.push(format!("{}: {why}", pod.id())),
            // There is no need to wait for this Pod here: it counts as a running workload until it
            // exits, which keeps the drain from completing.
            Outcome::Terminating if pod.is_always_work() => {}
            // A Pod that is stuck terminating must not block a drain whose deadline has passed.
            Outcome::Terminating if was_terminating && eviction == Eviction::Everything => {}
            Outcome::Terminating => terminating.push(pod),
        }
    }
    if !refusals.is_empty() {
        return Err(SchedulerError::Failed(first_of(&refusals, "; ")));
    }
    // If the kubelet is down, Pods past their grace period are ignored, because only the kubelet
    // can confirm that a Pod has stopped. Source: aws/karpenter-provider-aws#1166.
    if terminating.iter().any(|pod| pod.is_overdue(now_ms)) {
        let node: Node = decode(&api.get(&["api", "v1", "nodes", node]).await?)?;
        let is_responding = node.describe(None).is_responding;
        terminating.retain(|pod| is_responding || !pod.is_overdue(now_ms));
    }
    if !terminating.is_empty() {
        let terminating: Vec<String> = terminating.into_iter().map(Pod::id).collect();
        return Err(SchedulerError::Failed(format!(
            "these Pods are still terminating: {}",
            first_of(&terminating, ", ")
        )));
    }
    Ok(())
}

/// Evicts one Pod, and deletes it if the eviction is refused after the deadline. Source:
/// "API-initiated Eviction", Kubernetes documentation.
async fn evict_pod(api: &Api, pod: &Pod, eviction: Eviction) -> Result<Outcome, SchedulerError> {
    let (namespace, name) = (&pod.metadata.namespace, &pod.metadata.name);
    let path = ["api", "v1", "namespaces", namespace, "pods", name];
    // The UID precondition protects a StatefulSet's replacement Pod, which has the same name.
    let this_pod = json!({ "preconditions": { "uid": pod.metadata.uid } });
    let body = json!({
        "apiVersion": "policy/v1",
        "kind": "Eviction",
        "metadata": { "namespace": namespace, "name": name },
        "deleteOptions": this_pod,
    });
    let reply = api.post(&[&path[..], &["eviction"]].concat(), &body).await?;
    let why = match outcome(&reply)? {
        Outcome::Refused(why) if eviction == Eviction::Everything => why,
        outcome => return Ok(outcome),
    };
    // The machine will be terminated anyway, and a deleted Pod at least gets its grace period. The
    // Kubernetes documentation recommends deleting Pods that cannot be evicted, as
    // `kubectl drain --disable-eviction` does.
    let reply = api.delete(&path, &this_pod).await?;
    Ok(match outcome(&reply)? {
        Outcome::Refused(delete) => {
            Outcome::Refused(format!("{why}; deleting the Pod also failed: {delete}"))
        }
        outcome => outcome,
    })
}

/// Interprets the response to an eviction or a deletion.
fn outcome(reply: &Reply) -> Result<Outcome, SchedulerError> {
    let status = Status::read(&reply.body);
    Ok(match reply.status {
        code if code.is_success() => Outcome::Terminating,
        StatusCode::UNAUTHORIZED => return Err(refused(reply)),
        StatusCode::NOT_FOUND if status.is_missing("pods") => Outcome::Gone,
        // A different Pod has taken this name. The next Pod listing shows whether the new Pod is on
        // this node.
        StatusCode::CONFLICT => Outcome::Terminating,
        // The namespace is being deleted along with its Pods. `kubectl drain` also waits for them.
        StatusCode::FORBIDDEN if status.cause("NamespaceTerminating").is_some() => {
            Outcome::Terminating
        }
        _ => Outcome::Refused(match status.cause("DisruptionBudget") {
            Some(budget) => quote(budget.as_bytes()),
            None => refused(reply).to_string(),
        }),
    })
}

/// Joins the first few texts and appends the number omitted.
fn first_of(texts: &[String], separator: &str) -> String {
    let named = texts[..texts.len().min(MAX_LISTED_PODS)].join(separator);
    match texts.len().saturating_sub(MAX_LISTED_PODS) {
        0 => named,
        more => format!("{named}{separator}and {more} more"),
    }
}
